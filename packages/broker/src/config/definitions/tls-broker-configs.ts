// Kafka's broker configs for TLS. Each can be set for one listener with the prefix `listener.name.NAME.`.
import type { ConfigDefinition } from '../config-definition.ts';

export const TLS_BROKER_CONFIGS: readonly ConfigDefinition[] = [
  {
    name: 'ssl.cipher.suites',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'The cipher suites of a listener, by their standard names and in order of preference. If it is ' +
      "empty, AES-128 is preferred, followed by the platform's other suites.",
  },
  {
    name: 'ssl.client.auth',
    type: 'STRING',
    default: 'none',
    valid: '[required, requested, none]',
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'Whether a listener requests or requires client certificates. As in Kafka, a SASL_SSL listener ' +
      "uses this config only if it is set with the listener's prefix.",
  },
  {
    name: 'ssl.enabled.protocols',
    type: 'LIST',
    default: 'TLSv1.2,TLSv1.3',
    supported: true,
    dynamic: 'per-broker',
    documentation: 'The TLS versions of a listener: TLSv1.2, TLSv1.3.',
  },
  {
    name: 'ssl.key.password',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation: 'The password of the private key, if it is encrypted.',
  },
  {
    name: 'ssl.keystore.certificate.chain',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation:
      "The certificate chain in PEM format, starting with the listener's certificate. Use it with " +
      'ssl.keystore.key.',
  },
  {
    name: 'ssl.keystore.key',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation: 'The private key in PEM format.',
  },
  {
    name: 'ssl.keystore.location',
    type: 'STRING',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'A PEM, PKCS12 or JKS file with the private key and the certificate chain. It is reloaded when ' +
      'it changes.',
  },
  {
    name: 'ssl.keystore.password',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation: 'The password of the keystore file, if it is encrypted.',
  },
  {
    name: 'ssl.keystore.type',
    type: 'STRING',
    default: 'JKS',
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'The format of the keystore: PEM, PKCS12 or JKS. The actual format is detected from the content.',
  },
  {
    name: 'ssl.principal.mapping.rules',
    type: 'STRING',
    default: 'DEFAULT',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The rules that map the distinguished name of a client certificate to a principal name. A rule ' +
      'is RULE:pattern/replacement/, optionally followed by L or U for lower or upper case. The ' +
      'first matching rule applies. DEFAULT uses the full name.',
  },
  {
    name: 'ssl.truststore.certificates',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation: 'The CA certificates that client certificates are verified against, in PEM format.',
  },
  {
    name: 'ssl.truststore.location',
    type: 'STRING',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'A file with the CA certificates that client certificates are verified against. It is reloaded ' +
      "when it changes. If neither this nor ssl.truststore.certificates is set, the system's CAs are " +
      'used.',
  },
  {
    name: 'ssl.truststore.password',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation: 'The password of the truststore file. A PEM file needs none.',
  },
  {
    name: 'ssl.truststore.type',
    type: 'STRING',
    default: 'JKS',
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'The format of the truststore: PEM, PKCS12 or JKS. The actual format is detected from the content.',
  },
];
