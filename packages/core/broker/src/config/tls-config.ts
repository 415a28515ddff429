// The TLS configs of a listener: its keystore and its truststore. PEM support follows KIP-651. The format of
// a file is detected from its content.
//
// - PEM keystore: `ssl.keystore.location` (a file with the key and the certificates), or the PEM text itself
//   in `ssl.keystore.key` and `ssl.keystore.certificate.chain`. The key can also be in a file of its own,
//   `moldau.ssl.keystore.key.location`, as in a Kubernetes TLS Secret.
// - PKCS12 or JKS keystore: `ssl.keystore.location` and `ssl.keystore.password`.
// - Truststore: `ssl.truststore.location` or `ssl.truststore.certificates`. If neither is set, the system's
//   CAs are used.
import type { ConfigOf } from './config-definition.ts';
import type { ConfigValues } from './config-lookup.ts';
import { TLS_CONFIGS } from './definitions/security-configs.ts';

export type TlsConfig = ConfigOf<typeof TLS_CONFIGS>;

const PROTOCOLS: readonly string[] = ['TLSv1.2', 'TLSv1.3'];
/**
 * Many Kafka configs still list these protocols. Like Java, Moldau accepts the names but never negotiates the
 * protocols.
 */
const OBSOLETE_PROTOCOLS: readonly string[] = ['SSLv2Hello', 'SSLv3', 'TLSv1', 'TLSv1.1'];

/**
 * Parses the TLS configs of a listener.
 *
 * @param usesSasl true for a SASL_SSL listener. As in Kafka, such a listener ignores the broker-wide
 *   `ssl.client.auth` and uses only `listener.name.<name>.ssl.client.auth`.
 */
export function parseTlsConfig(listener: string, usesSasl: boolean, brokerValues: ConfigValues): TlsConfig {
  const values = brokerValues.forListener(listener);
  const config = values.getAll(TLS_CONFIGS);
  const { keys, protocols: listed } = config;
  const protocols = listed.filter((protocol) => !OBSOLETE_PROTOCOLS.includes(protocol));
  values.require(
    TLS_CONFIGS.keys.location,
    keys.location !== undefined || (keys.key !== undefined && keys.chain !== undefined),
    `The listener ${listener} uses TLS but has no certificate. Set ssl.keystore.location to a PEM, ` +
      'PKCS12 or JKS file with its key and certificates.',
  );
  values.require(
    TLS_CONFIGS.keys.keyLocation,
    keys.keyLocation === undefined || keys.location !== undefined,
    `The listener ${listener} has moldau.ssl.keystore.key.location but no certificate file. Set ` +
      'ssl.keystore.location to the PEM file with the certificate chain.',
  );
  values.require(
    TLS_CONFIGS.protocols,
    protocols.length > 0 && protocols.every((protocol) => PROTOCOLS.includes(protocol)),
    `ssl.enabled.protocols of the listener ${listener} is ${listed.join(',') || 'empty'}. The ` +
      `supported protocols are ${PROTOCOLS.join(', ')}.`,
  );
  const clientAuth =
    usesSasl && !values.isSetForListener(TLS_CONFIGS.clientAuth) ? 'none' : config.clientAuth;
  return { ...config, clientAuth, protocols };
}
