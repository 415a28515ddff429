// Derives the credentials for a schema registry from those of a Kafka client. The serdes, the connectors and
// the CLI use it, each only if the user has asked for it together with the registry's URL.
//
// Invariants:
// - Credentials that travel to the brokers over TLS never travel to a registry without TLS.
// - The registry's certificate is verified, even if the brokers' certificates are not.

import { MoldauError } from '@moldau/primitives';
import type { NodeTlsOptions } from '@moldau/runtime/node/tls-options';
import { type RegistryClientOptions, splitUrls } from './registry-connection.ts';

/** The `tls` and `sasl` options of `connect()`. */
export interface KafkaCredentials {
  readonly tls?: boolean | NodeTlsOptions | undefined;
  readonly sasl?: KafkaSasl | undefined;
}

interface KafkaSasl {
  readonly mechanism: string;
  readonly username?: string;
  readonly password?: string;
  readonly delegationToken?: boolean;
  token?(): Promise<{ readonly value: string }> | { readonly value: string };
}

/** The TLS options that describe the client and whom it trusts. The others describe the brokers. */
const INHERITED_TLS_OPTIONS: readonly string[] = [
  'ca',
  'crl',
  'allowPartialTrustChain',
  'cert',
  'key',
  'pfx',
  'passphrase',
  'secureContext',
  'ciphers',
  'minVersion',
] satisfies (keyof NodeTlsOptions)[];

/**
 * Returns `options` with the password or token, the CAs and the client certificate of a Kafka client. The
 * fields of `options.tls` take precedence. With `options.transport`, TLS is left to that function.
 *
 * @throws MoldauError INVALID_ARGUMENT if the credentials cannot be used, or would be sent unencrypted
 */
export function withKafkaCredentials(
  options: RegistryClientOptions,
  kafka: KafkaCredentials,
): RegistryClientOptions {
  const { tls = false, sasl } = kafka;
  if (options.auth !== undefined)
    throw invalid('The schema registry can have its own credentials or those of Kafka, but not both.');
  const auth = sasl && toAuth(sasl);
  if (tls !== false && auth !== undefined) requireHttps(options.url);
  if (typeof tls !== 'object' || options.transport !== undefined) return { ...options, auth };
  const inherited = Object.entries(tls).filter(([name]) => INHERITED_TLS_OPTIONS.includes(name));
  return { ...options, auth, tls: { ...Object.fromEntries(inherited), ...options.tls } };
}

function toAuth(sasl: KafkaSasl): NonNullable<RegistryClientOptions['auth']> {
  const { mechanism, username, password, delegationToken = false } = sasl;
  if (sasl.token !== undefined) return { token: async () => (await sasl.token!()).value };
  if (username !== undefined && password !== undefined && !delegationToken) return { username, password };
  const kind = delegationToken ? 'a delegation token' : `the SASL mechanism ${mechanism}`;
  throw invalid(`A schema registry does not accept ${kind}. Give the registry its own credentials.`);
}

function requireHttps(urls: RegistryClientOptions['url']): void {
  const plain = splitUrls(urls)
    .map((text) => URL.parse(text))
    .find((url) => url?.protocol === 'http:');
  if (plain === undefined || plain === null) return;
  throw invalid(
    `The connection to Kafka is encrypted, but ${plain.origin} would receive its credentials in clear text. ` +
      'Use an https:// URL for the schema registry.',
  );
}

function invalid(message: string): MoldauError {
  return new MoldauError('INVALID_ARGUMENT', message);
}
