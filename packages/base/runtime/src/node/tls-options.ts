// The options of `node:tls` that an application can pass to a client.

import type { ConnectionOptions } from 'node:tls';
import type { OptionRules } from '@moldau/primitives';

export type NodeTlsOptions = Omit<ConnectionOptions, 'host' | 'port' | 'path' | 'socket' | 'onread'>;

/** Node.js ignores an unknown option, so that a misspelled `ca` or `cert` would have no effect. */
export const TLS_OPTION_RULES: OptionRules<NodeTlsOptions> = {
  ca: true,
  cert: true,
  key: 'opaque',
  pfx: 'opaque',
  passphrase: true,
  servername: true,
  rejectUnauthorized: 'boolean',
  checkServerIdentity: true,
  crl: true,
  ciphers: true,
  sigalgs: true,
  certificateCompression: true,
  ecdhCurve: true,
  dhparam: true,
  minVersion: true,
  maxVersion: true,
  secureProtocol: true,
  secureOptions: true,
  secureContext: 'opaque',
  allowPartialTrustChain: 'boolean',
  honorCipherOrder: 'boolean',
  minDHSize: true,
  ALPNProtocols: true,
  ALPNCallback: true,
  SNICallback: true,
  pskCallback: true,
  requestCert: 'boolean',
  requestOCSP: 'boolean',
  session: true,
  sessionIdContext: true,
  sessionTimeout: true,
  ticketKeys: true,
  clientCertEngine: true,
  privateKeyEngine: true,
  privateKeyIdentifier: true,
  enableTrace: 'boolean',
  lookup: true,
  timeout: true,
};
