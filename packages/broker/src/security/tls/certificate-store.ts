// Builds a listener's TLS context from Kafka's keystore and truststore configs (PEM, PKCS12 or JKS).
//
// Invariants:
// - Only the truststore decides which clients are trusted. Any certificate in it is a trust anchor, as in
//   Java. The CA certificates in the keystore are not trusted.
// - An unusable store is reported here, before a client connects. Errors contain no keys or passwords.
import crypto, { constants, X509Certificate, type KeyObject } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import type { StoreSettings, TlsSettings } from '../../settings/tls-settings.ts';

/** A listener's keystore or truststore cannot be used. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError';
}

/** The contents of the configured store files. Undefined if no location is configured. */
export interface StoreFiles {
  readonly keys: Uint8Array | undefined;
  readonly trusted: Uint8Array | undefined;
}

export interface Certificates {
  readonly context: SecureContext;
  /** When the listener's own certificate expires, in ms since the Unix epoch. */
  readonly validUntilMs: number;
}

const JKS_MAGIC = 0xfeedfeed;
/** Clients prefer AES-256. AES-128 is sufficient and cheaper, which matters for a JVM that has just started. */
const DEFAULT_CIPHERS = `TLS_AES_128_GCM_SHA256:${constants.defaultCipherList}`;
const PEM_CERTIFICATE = '-----BEGIN CERTIFICATE-----';

/** @throws CertificateError (rejects) */
export async function certificatesFrom(settings: TlsSettings, files: StoreFiles): Promise<Certificates> {
  const keys = await loadKeystore(settings.keys, files.keys);
  const ca = await loadTruststore(settings.trusted, files.trusted);
  const { protocols, cipherSuites } = settings;
  // Without a TLS 1.3 suite in the list, OpenSSL would offer its default ones.
  const hasTls13Suite =
    cipherSuites.length === 0 || cipherSuites.some((name) => /^TLS_(?!.*_WITH_)/.test(name));
  try {
    const context = createSecureContext({
      ...keys,
      // Node adds the CA certificates of a `pfx` to the trusted ones. They must not become trust anchors.
      ...(ca === undefined ? {} : { ca, allowPartialTrustChain: keys.pfx === undefined }),
      minVersion: protocols.includes('TLSv1.2') ? 'TLSv1.2' : 'TLSv1.3',
      maxVersion: protocols.includes('TLSv1.3') && hasTls13Suite ? 'TLSv1.3' : 'TLSv1.2',
      ciphers: cipherSuites.map(opensslCipherName).join(':') || DEFAULT_CIPHERS,
      // OpenSSL needs this to resume sessions on listeners that request client certificates.
      sessionIdContext: 'moldau',
      // Renegotiation would let an unauthenticated client force repeated handshakes. Kafka rejects it too.
      secureOptions: constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_CIPHER_SERVER_PREFERENCE,
    });
    return { context, validUntilMs: validUntil(context, keys.cert) };
  } catch (error) {
    throw unusable(settings.keys, error);
  }
}

/** Java names TLS 1.2 suites as IANA does. Node would take every name that starts with TLS_ for TLS 1.3. */
function opensslCipherName(name: string): string {
  const [, exchange, cipher] = /^TLS_(\w+)_WITH_(\w+)$/.exec(name) ?? [];
  if (exchange === undefined || cipher === undefined) return name;
  const short = cipher.replace(/^AES_/, 'AES').replace('_CBC', '').replace('POLY1305_SHA256', 'POLY1305');
  return (exchange === 'RSA' ? short : `${exchange}_${short}`).replaceAll('_', '-');
}

async function loadKeystore(
  store: TlsSettings['keys'],
  file: Uint8Array | undefined,
): Promise<SecureContextOptions> {
  const { password, keyPassword } = store;
  if (file !== undefined && formatOf(file) === 'PKCS12') {
    if (parsePKCS12 === undefined)
      return { pfx: Buffer.from(file), ...(password === undefined ? {} : { passphrase: password }) };
    const { key, chain } = readPkcs12(store, file);
    if (key === undefined) throw new CertificateError(`${describe(store)} contains no private key.`);
    return { key: key.export({ type: 'pkcs8', format: 'pem' }), cert: chain.join('') };
  }
  if (file !== undefined && formatOf(file) === 'JKS') {
    const entry = (await readJavaStore(store, file, keyPassword)).find(({ key }) => key !== undefined);
    if (entry === undefined) throw new CertificateError(`${describe(store)} contains no private key.`);
    return { key: entry.key, cert: entry.cert };
  }
  const text = file === undefined ? undefined : Buffer.from(file).toString('latin1');
  const [key, cert] = [normalizePem(text ?? store.key ?? ''), normalizePem(text ?? store.chain ?? '')];
  if (!key.includes('PRIVATE KEY-----') || !cert.includes(PEM_CERTIFICATE))
    throw new CertificateError(
      `${describe(store)} must contain a private key (-----BEGIN PRIVATE KEY-----) and its certificates (${PEM_CERTIFICATE}).`,
    );
  const passphrase = keyPassword ?? password;
  return { key, cert, ...(passphrase === undefined ? {} : { passphrase }) };
}

/** The trusted certificates as PEM. Undefined if there is no truststore, so the system's CAs apply. */
async function loadTruststore(
  store: TlsSettings['trusted'],
  file: Uint8Array | undefined,
): Promise<string | undefined> {
  if (file === undefined && store.certificates === undefined) return undefined;
  const ca = normalizePem(file === undefined ? (store.certificates ?? '') : await trustedIn(store, file));
  // Node would fall back to the system's CAs.
  if (!ca.includes(PEM_CERTIFICATE))
    throw new CertificateError(`${describe(store)} contains no trusted certificate.`);
  return ca;
}

/** Java trusts a store's certificate entries and the first certificate of each key entry. */
async function trustedIn(store: StoreSettings, file: Uint8Array): Promise<string> {
  const format = formatOf(file);
  if (format === 'PEM') return Buffer.from(file).toString('latin1');
  if (format === 'PKCS12' && parsePKCS12 !== undefined) {
    try {
      const { chain, others } = readPkcs12(store, file);
      return [...chain.slice(0, 1), ...others].join('');
    } catch {
      // jks-js can also read the RC2 encryption that Java 8 uses. It reports any other error again.
    }
  }
  const entries = await readJavaStore(store, file);
  return entries
    .map(({ ca, cert }) => ca ?? (cert === undefined ? '' : new X509Certificate(cert).toString()))
    .join('\n');
}

/** Java also detects the format from the content, whatever `ssl.keystore.type` says. */
function formatOf(file: Uint8Array): 'PEM' | 'PKCS12' | 'JKS' {
  if (file.length < 4) return 'PEM';
  if (Buffer.from(file).readUInt32BE() === JKS_MAGIC) return 'JKS';
  return file[0] === 0x30 ? 'PKCS12' : 'PEM';
}

/** Restores the line breaks that .properties continuations remove. Kafka ignores all whitespace in PEM. */
function normalizePem(text: string): string {
  return text.replaceAll(
    /-----BEGIN ([A-Z\d ]+)-----([\sA-Za-z\d+/=]*)-----END \1-----/g,
    (_, label: string, body: string) => {
      const lines = body.replaceAll(/\s/g, '').replaceAll(/.{1,64}/g, '$&\n');
      return `\n-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
    },
  );
}

interface Pkcs12 {
  readonly privateKey: KeyObject | null;
  readonly certificate: X509Certificate | null;
  readonly additionalCertificates: readonly X509Certificate[];
}

/** Missing in Node 24 and in @types/node. */
const { parsePKCS12 } = crypto as {
  parsePKCS12?: (file: Uint8Array, options: { passphrase: string | undefined }) => Pkcs12;
};

/** Splits the store's certificates into the key's chain, leaf first, and all others. */
function readPkcs12(store: StoreSettings, file: Uint8Array) {
  let parsed: Pkcs12;
  try {
    parsed = parsePKCS12!(file, { passphrase: store.password });
  } catch (error) {
    throw unusable(store, error);
  }
  const others = [...parsed.additionalCertificates];
  const chain = parsed.certificate === null ? [] : [parsed.certificate];
  for (const certificate of chain) {
    if (certificate.checkIssued(certificate)) break;
    const issuer = others.findIndex((other) => certificate.checkIssued(other));
    if (issuer >= 0) chain.push(...others.splice(issuer, 1));
  }
  return { key: parsed.privateKey ?? undefined, chain, others };
}

/** The entries of a store that Java wrote, as PEM. */
async function readJavaStore(store: StoreSettings, file: Uint8Array, keyPassword?: string) {
  const { default: jks } = await import('jks-js');
  try {
    return Object.values(jks.toPem(Buffer.from(file), store.password ?? '', keyPassword));
  } catch (error) {
    throw new CertificateError(
      `${describe(store)} cannot be read as a Java keystore: ${(error as Error).message}. Check the password, or convert the store to PEM.`,
    );
  }
}

function unusable(store: StoreSettings, error: unknown): CertificateError {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code !== 'ERR_CRYPTO_UNSUPPORTED_OPERATION')
    return new CertificateError(`${describe(store)} cannot be used: ${message}`);
  return new CertificateError(
    `${describe(store)} is a legacy PKCS12 file (RC2 encryption), which OpenSSL 3 does not load. Convert it with ` +
      `"openssl pkcs12 -legacy -in ${store.location} -out keystore.pem", then set ssl.keystore.type=PEM, ` +
      'ssl.keystore.location=keystore.pem and ssl.key.password to the new pass phrase.',
  );
}

const describe = (store: StoreSettings): string => store.location ?? 'The inline PEM config';

function validUntil(context: SecureContext, cert: SecureContextOptions['cert']): number {
  const native: { getCertificate?(): Buffer | null } = context.context;
  const own = native.getCertificate?.() ?? (cert as string | undefined);
  return own === undefined ? Infinity : Date.parse(new X509Certificate(own).validTo);
}
