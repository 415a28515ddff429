// Converts the CLI's connection config to the client library's options.
//
// This file does not import the client itself. Each command loads only the part that it needs, so admin
// commands do not load the producer or the consumer.

import type { ConnectOptions } from '@moldau/client/kafka.ts';
import type { ConnectionSettings, SaslSettings } from './connection-options.ts';

/** Upper bound for the connect timeout, in ms. */
const CONNECT_TIMEOUT_MS = 10_000;

export function connectOptions(settings: ConnectionSettings): ConnectOptions {
  const { brokers, clientId, timeout, tls, sasl } = settings;
  return {
    brokers: [...brokers],
    clientId,
    requestTimeout: timeout,
    connectTimeout: Math.min(timeout, CONNECT_TIMEOUT_MS),
    ...(tls === undefined ? {} : { tls }),
    ...(sasl === undefined ? {} : { sasl: saslOptions(sasl) }),
  };
}

function saslOptions({ mechanism, username, secret }: SaslSettings): NonNullable<ConnectOptions['sasl']> {
  if (mechanism === 'OAUTHBEARER') return { mechanism, token: () => ({ value: secret() }) };
  return { mechanism, username, password: secret() };
}
