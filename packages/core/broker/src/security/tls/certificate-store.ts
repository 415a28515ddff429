// Builds a listener's TLS context from Kafka's keystore and truststore configs (PEM, PKCS12 or JKS).
//
// Invariants:
// - Only the truststore determines which clients are trusted. Every certificate in the truststore is a trust
//   anchor, as in Java. The CA certificates in the keystore are not trusted.
// - An unusable store is reported here, before a client connects. Errors contain no keys or passwords.
import { constants, X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { loadKeystore, loadTruststore, toCertificateError } from '@moldau/runtime/node/key-stores';
import type { TlsConfig } from '../../config/tls-config.ts';
import { splitCertificates } from '@moldau/runtime';

export { CertificateError } from '@moldau/runtime/node/key-stores';

/**
 * The contents of the keystore and truststore files. A field is undefined if that store has no configured
 * location.
 */
export interface StoreFiles {
  readonly keys: Uint8Array | undefined;
  readonly trusted: Uint8Array | undefined;
}

export interface Certificates {
  readonly context: SecureContext;
  /** The certificate that the listener presents. */
  readonly own: X509Certificate | undefined;
  /** The certificates of the truststore. Empty if the system's CAs are used. */
  readonly trusted: readonly X509Certificate[];
  /** When the listener's own certificate or the CA that issued it expires, in ms since the Unix epoch. */
  readonly validUntilMs: number;
}

/**
 * The default cipher list. It puts AES-128 first, and the broker's order overrides a client's preference for
 * AES-256. AES-128 is strong enough and uses less CPU. The difference matters for a client whose JVM has just
 * started.
 */
const DEFAULT_CIPHERS = `TLS_AES_128_GCM_SHA256:${constants.defaultCipherList}`;

const loadJks = () => import('jks-js');

/**
 * Loads the keystore and truststore into a TLS context. Rejects with a CertificateError if either store is
 * unusable.
 */
export async function loadCertificates(config: TlsConfig, files: StoreFiles): Promise<Certificates> {
  const keys = await loadKeystore(config.keys, files.keys, loadJks);
  const ca = await loadTruststore(config.trusted, files.trusted, loadJks);
  const { protocols, cipherSuites } = config;
  // If the configured suites include none for TLS 1.3, disable TLS 1.3. OpenSSL would otherwise offer its
  // default TLS 1.3 suites.
  const hasTls13Suite =
    cipherSuites.length === 0 || cipherSuites.some((name) => /^TLS_(?!.*_WITH_)/.test(name));
  try {
    const context = createSecureContext({
      ...keys,
      // Node adds the CA certificates of a PKCS12 keystore (`pfx`) to the trusted certificates. With such a
      // keystore we disallow partial chains, so that those CA certificates do not become trust anchors.
      ...(ca === undefined ? {} : { ca, allowPartialTrustChain: keys.pfx === undefined }),
      minVersion: protocols.includes('TLSv1.2') ? 'TLSv1.2' : 'TLSv1.3',
      maxVersion: protocols.includes('TLSv1.3') && hasTls13Suite ? 'TLSv1.3' : 'TLSv1.2',
      ciphers: cipherSuites.map(opensslCipherName).join(':') || DEFAULT_CIPHERS,
      // OpenSSL needs this to resume sessions on listeners that request client certificates.
      sessionIdContext: 'moldau',
      // Renegotiation would let an unauthenticated client force repeated handshakes. Kafka rejects it too.
      secureOptions: constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_CIPHER_SERVER_PREFERENCE,
    });
    const own = findOwnCertificate(context, keys.cert);
    const chain = parseCertificates(keys.cert);
    const trusted = parseCertificates(ca);
    return {
      context,
      own,
      trusted,
      validUntilMs: own === undefined ? Infinity : findExpiry(own, [...chain, ...trusted]),
    };
  } catch (error) {
    throw toCertificateError(config.keys, error);
  }
}

/** Returns the certificates of the keystore and the truststore in PEM format, without the private key. */
export async function listCertificates(config: TlsConfig, files: StoreFiles): Promise<string[]> {
  const { cert } = await loadKeystore(config.keys, files.keys, loadJks);
  const ca = await loadTruststore(config.trusted, files.trusted, loadJks);
  return splitCertificates(`${typeof cert === 'string' ? cert : ''}\n${ca ?? ''}`);
}

/**
 * Returns the CAs, the key and its certificates in PEM format. A part is undefined if it is not configured.
 */
export async function convertToPem({ keys, trusted }: TlsConfig, files: StoreFiles) {
  const { key, cert } =
    (files.keys ?? keys.key) === undefined ? {} : await loadKeystore(keys, files.keys, loadJks);
  const ca = await loadTruststore(trusted, files.trusted, loadJks);
  return { ca, key: key as string | undefined, cert: cert as string | undefined };
}

/**
 * Converts the IANA name of a TLS 1.2 suite, which Java uses, to its OpenSSL name. Node would otherwise treat
 * every name that starts with TLS_ as a TLS 1.3 suite.
 */
function opensslCipherName(name: string): string {
  const [, keyExchange, cipher] = /^TLS_(\w+)_WITH_(\w+)$/.exec(name) ?? [];
  if (keyExchange === undefined || cipher === undefined) return name;
  const opensslCipher = cipher
    .replace(/^AES_/, 'AES')
    .replace('_CBC', '')
    .replace('POLY1305_SHA256', 'POLY1305');
  return (keyExchange === 'RSA' ? opensslCipher : `${keyExchange}_${opensslCipher}`).replaceAll('_', '-');
}

function findOwnCertificate(
  context: SecureContext,
  cert: SecureContextOptions['cert'],
): X509Certificate | undefined {
  const native: { getCertificate?(): Buffer | null } = context.context;
  const encoded = native.getCertificate?.() ?? (cert as string | undefined);
  return encoded === undefined ? undefined : new X509Certificate(encoded);
}

function parseCertificates(pem: unknown): X509Certificate[] {
  return splitCertificates(typeof pem === 'string' ? pem : '').map((each) => new X509Certificate(each));
}

/**
 * Returns when the certificate or its issuer expires. A CA can be renewed with the same key, so its latest
 * certificate counts. The CAs above the issuer do not count, because clients may know another path to a root.
 */
function findExpiry(own: X509Certificate, cas: readonly X509Certificate[]): number {
  const issuers = cas.filter((ca) => own.checkIssued(ca)).map(({ validTo }) => Date.parse(validTo));
  return Math.min(Date.parse(own.validTo), issuers.length === 0 ? Infinity : Math.max(...issuers));
}
