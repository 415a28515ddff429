// The TLS configs of a listener: its keystore and its truststore. PEM support follows KIP-651.
//
//     ssl.keystore.type=PEM     ssl.keystore.location (a file with the key and the certificates), or inline
//                               in
//                               ssl.keystore.key and ssl.keystore.certificate.chain
//     PKCS12, JKS               ssl.keystore.location, ssl.keystore.password
//     ssl.truststore.type=PEM   ssl.truststore.location or ssl.truststore.certificates. Default: the system's
//                               CAs
import type { ConfigValues } from './config-lookup.ts';

export interface KeyStoreConfig {
  /** The store type, as configured. */
  readonly type: string;
  readonly location: string | undefined;
  readonly password: string | undefined;
}

export interface TlsConfig {
  readonly clientAuth: 'none' | 'requested' | 'required';
  readonly keys: KeyStoreConfig & {
    /** The inline certificate chain, in PEM format. */
    readonly chain: string | undefined;
    readonly key: string | undefined;
    /** The password of the key, if it is encrypted. */
    readonly keyPassword: string | undefined;
  };
  readonly trusted: KeyStoreConfig & { readonly certificates: string | undefined };
  readonly protocols: readonly string[];
  /** An empty list selects the platform's defaults. */
  readonly cipherSuites: readonly string[];
  readonly principalMappingRules: string;
}

const PROTOCOLS: readonly string[] = ['TLSv1.2', 'TLSv1.3'];
/**
 * Many Kafka configs still list these. Java accepts the names but never negotiates them, and neither do we.
 */
const OBSOLETE_PROTOCOLS: readonly string[] = ['SSLv2Hello', 'SSLv3', 'TLSv1', 'TLSv1.1'];

/**
 * Parses the TLS configs of a listener.
 *
 * @param usesSasl as in Kafka, a SASL_SSL listener requests client certificates only if `ssl.client.auth` is
 *   set with its prefix
 */
export function parseTlsConfig(listener: string, usesSasl: boolean, brokerValues: ConfigValues): TlsConfig {
  const values = brokerValues.forListener(listener);
  const text = (name: string): string | undefined => values.text(name) ?? undefined;
  const store = (name: string): KeyStoreConfig => ({
    type: values.text(`ssl.${name}.type`) as string,
    location: text(`ssl.${name}.location`),
    password: text(`ssl.${name}.password`),
  });
  const keys = {
    ...store('keystore'),
    chain: text('ssl.keystore.certificate.chain'),
    key: text('ssl.keystore.key'),
    keyPassword: text('ssl.key.password'),
  };
  const listed = values.list('ssl.enabled.protocols');
  const protocols = listed.filter((protocol) => !OBSOLETE_PROTOCOLS.includes(protocol));
  values.require(
    keys.location !== undefined || (keys.key !== undefined && keys.chain !== undefined),
    `The listener ${listener} uses TLS but has no certificate. Set ssl.keystore.type=PEM, and set ` +
      'ssl.keystore.location to a file with its key and certificates.',
  );
  values.require(
    protocols.length > 0 && protocols.every((protocol) => PROTOCOLS.includes(protocol)),
    `ssl.enabled.protocols of the listener ${listener} is ${listed.join(',') || 'empty'}. The ` +
      `supported protocols are ${PROTOCOLS.join(', ')}.`,
  );
  const clientAuth =
    usesSasl && !values.isSetForListener('ssl.client.auth') ? 'none' : text('ssl.client.auth');
  return {
    clientAuth: clientAuth as TlsConfig['clientAuth'],
    keys,
    trusted: { ...store('truststore'), certificates: text('ssl.truststore.certificates') },
    protocols,
    cipherSuites: values.list('ssl.cipher.suites'),
    principalMappingRules: values.text('ssl.principal.mapping.rules') ?? 'DEFAULT',
  };
}
