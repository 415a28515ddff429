// Converts the CLI's connection config to the client library's options.
//
// This file does not import the client itself. Each command loads only the part that it needs, so admin
// commands do not load the producer or the consumer.

import type { ConnectOptions } from '@moldau/client';
import type { ConnectionConfig, SaslConfig } from './connection-options.ts';

/** Upper bound for the connect timeout, in ms. */
const CONNECT_TIMEOUT_MS = 10_000;

export function toConnectOptions(config: ConnectionConfig): ConnectOptions {
  const { brokers, clientId, timeout, tls, sasl } = config;
  return {
    brokers: [...brokers],
    clientId,
    requestTimeout: timeout,
    connectTimeout: Math.min(timeout, CONNECT_TIMEOUT_MS),
    ...(tls === undefined ? {} : { tls }),
    ...(sasl === undefined ? {} : { sasl: toSaslOptions(sasl) }),
  };
}

function toSaslOptions({ mechanism, username, secret }: SaslConfig): NonNullable<ConnectOptions['sasl']> {
  if (mechanism === 'OAUTHBEARER') return { mechanism, token: () => ({ value: secret() }) };
  return { mechanism, username, password: secret() };
}
