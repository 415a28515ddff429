// Kafka's broker configs for TLS. Each can be set for one listener with the prefix `listener.name.NAME.`.
import type { SettingDefinition } from '../setting.ts';

export const HONOURED_TLS_SETTINGS: readonly SettingDefinition[] = [
  {
    name: 'ssl.cipher.suites',
    type: 'LIST',
    default: '',
    honoured: true,
    dynamic: 'per-broker',
    documentation:
      'The ciphers of a listener, by their names in TLS, the one wanted most first; empty: AES with 128 bits, then what else the system has.',
  },
  {
    name: 'ssl.client.auth',
    type: 'STRING',
    default: 'none',
    valid: '[required, requested, none]',
    honoured: true,
    dynamic: 'per-broker',
    documentation:
      'Whether clients of a listener are asked for a certificate, and whether they have to have one. A listener that asks for a login heeds it only if it is set for that listener alone, as in Kafka.',
  },
  {
    name: 'ssl.enabled.protocols',
    type: 'LIST',
    default: 'TLSv1.2,TLSv1.3',
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'The versions of TLS of a listener: TLSv1.2, TLSv1.3.',
  },
  {
    name: 'ssl.key.password',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'Opens the key of a listener, where that is encrypted.',
  },
  {
    name: 'ssl.keystore.certificate.chain',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'The certificates of a listener as PEM text, its own first; with ssl.keystore.key.',
  },
  {
    name: 'ssl.keystore.key',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'The key of a listener as PEM text.',
  },
  {
    name: 'ssl.keystore.location',
    type: 'STRING',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation:
      'A file with the key and the certificates of a listener: PEM, PKCS12, JKS. It is read again when it has changed.',
  },
  {
    name: 'ssl.keystore.password',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'Opens the file of ssl.keystore.location, where that is encrypted.',
  },
  {
    name: 'ssl.keystore.type',
    type: 'STRING',
    default: 'JKS',
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'PEM, PKCS12 or JKS. What is in the file decides.',
  },
  {
    name: 'ssl.principal.mapping.rules',
    type: 'STRING',
    default: 'DEFAULT',
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'Which user the name in a client certificate stands for: RULE:pattern/replacement/, then L or U for small or capital letters; the first that fits, and DEFAULT for the whole name.',
  },
  {
    name: 'ssl.truststore.certificates',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'The authorities whose client certificates are trusted, as PEM text.',
  },
  {
    name: 'ssl.truststore.location',
    type: 'STRING',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation:
      'The same as a file. It is read again when it has changed. Without both, those that the system trusts.',
  },
  {
    name: 'ssl.truststore.password',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'Opens the file of ssl.truststore.location; PEM needs none.',
  },
  {
    name: 'ssl.truststore.type',
    type: 'STRING',
    default: 'JKS',
    honoured: true,
    dynamic: 'per-broker',
    documentation: 'PEM, PKCS12 or JKS. What is in the file decides.',
  },
];
