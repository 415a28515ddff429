// A minimal certificate authority (CA) that issues broker and client certificates.
//
// OpenSSL generates the P-256 keys, random numbers and signatures. This module only builds the fixed X.509
// structure around them (RFC 5280), and OpenSSL parses every certificate before it is returned. See
// docs/decisions/certificates.md for why no library is used.
//
// Invariants:
// - The CA cannot issue intermediate CAs (pathlen 0).
// - Private keys never appear in log messages or errors.
import assert from 'node:assert/strict';
import {
  createHash,
  createPrivateKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
  type KeyObject,
} from 'node:crypto';
import { isIP, isIPv4 } from 'node:net';
import { bitString, explicit, implicit, integer, octetString, oid, sequence, set, utf8String, time, TRUE } from './der.ts';

/** A certificate and its private key, both in PEM format. */
export interface CertificateWithKey {
  readonly certificate: string;
  readonly key: string;
}

export interface CertificateOptions {
  /** The common name. For a client, it identifies the user. */
  readonly name: string;
  /** A broker's DNS names and IP addresses. Omit for a client certificate. */
  readonly hosts?: readonly string[];
  readonly nowMs: number;
  readonly days: number;
}

const DAY_MS = 86_400_000;
/** Certificates are backdated to tolerate clock skew. */
const BACKDATE_MS = 3_600_000;
const SERIAL_BYTES = 16;
/** The size of an uncompressed P-256 public key. */
const POINT_BYTES = 65;

const COMMON_NAME = '2.5.4.3';
const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';
const SUBJECT_KEY = '2.5.29.14';
const KEY_USAGE = '2.5.29.15';
const ALTERNATIVE_NAMES = '2.5.29.17';
const BASIC_CONSTRAINTS = '2.5.29.19';
const AUTHORITY_KEY = '2.5.29.35';
const EXTENDED_USAGE = '2.5.29.37';

/** Key usage bits: keyCertSign and cRLSign for the CA, digitalSignature for other certificates. */
const CA_KEY_USAGE = bitString(Buffer.from([0b0000_0110]), 1);
const LEAF_KEY_USAGE = bitString(Buffer.from([0b1000_0000]), 7);

export function createCa(options: Omit<CertificateOptions, 'hosts'>): CertificateWithKey {
  const { privateKey, publicKey } = generateKeys();
  return signCertificate(options, publicKey, privateKey, {
    name: options.name,
    key: privateKey,
    extensions: [
      extension(BASIC_CONSTRAINTS, sequence(TRUE, integer(Buffer.from([0]))), true),
      extension(KEY_USAGE, CA_KEY_USAGE, true),
    ],
  });
}

export function issueCertificate(ca: CertificateWithKey, options: CertificateOptions): CertificateWithKey {
  const { privateKey, publicKey } = generateKeys();
  const issuer = new X509Certificate(ca.certificate);
  const { hosts = [] } = options;
  const isBroker = hosts.length > 0;
  const result = signCertificate(options, publicKey, privateKey, {
    name: getCommonName(issuer),
    key: createPrivateKey(ca.key),
    extensions: [
      extension(BASIC_CONSTRAINTS, sequence(), true),
      extension(KEY_USAGE, LEAF_KEY_USAGE, true),
      // Brokers also need clientAuth, because they connect to each other.
      extension(EXTENDED_USAGE, sequence(...(isBroker ? [oid(SERVER_AUTH)] : []), oid(CLIENT_AUTH)), false),
      extension(AUTHORITY_KEY, sequence(implicit(0, keyId(issuer.publicKey))), false),
      ...(isBroker ? [extension(ALTERNATIVE_NAMES, sequence(...hosts.map(subjectAltName)), false)] : []),
    ],
  });
  const certificate = new X509Certificate(result.certificate);
  assert(certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey), 'the certificate must verify against its CA');
  for (const host of hosts)
    assert((isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined, host);
  return result;
}

/** Returns the subject's common name (CN), or an empty string. */
export function getCommonName(certificate: X509Certificate): string {
  return /^CN=(.*)$/m.exec(certificate.subject)?.[1] ?? '';
}

interface Signer {
  readonly name: string;
  readonly key: KeyObject;
  readonly extensions: readonly Buffer[];
}

function signCertificate(
  { name, nowMs, days }: CertificateOptions,
  publicKey: KeyObject,
  privateKey: KeyObject,
  signer: Signer,
): CertificateWithKey {
  const algorithm = sequence(oid(ECDSA_WITH_SHA256));
  const toBeSigned = sequence(
    explicit(0, integer(Buffer.from([2]))),
    integer(randomBytes(SERIAL_BYTES)),
    algorithm,
    distinguishedName(signer.name),
    sequence(time(nowMs - BACKDATE_MS), time(nowMs + days * DAY_MS)),
    distinguishedName(name),
    publicKey.export({ type: 'spki', format: 'der' }),
    explicit(3, sequence(...signer.extensions, extension(SUBJECT_KEY, octetString(keyId(publicKey)), false))),
  );
  const signature = sign('sha256', toBeSigned, signer.key);
  const certificate = new X509Certificate(sequence(toBeSigned, algorithm, bitString(signature)));
  return {
    certificate: certificate.toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

function generateKeys(): { readonly privateKey: KeyObject; readonly publicKey: KeyObject } {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' });
}

const distinguishedName = (name: string): Buffer => sequence(set(sequence(oid(COMMON_NAME), utf8String(name))));

function extension(id: string, value: Uint8Array, critical: boolean): Buffer {
  return sequence(oid(id), ...(critical ? [TRUE] : []), octetString(value));
}

/** The key identifier: the SHA-1 hash of the public key bits, which end its DER encoding. */
function keyId(key: KeyObject): Buffer {
  const der = key.export({ type: 'spki', format: 'der' });
  return createHash('sha1').update(der.subarray(-POINT_BYTES)).digest();
}

function subjectAltName(host: string): Buffer {
  return isIP(host) === 0 ? implicit(2, Buffer.from(host, 'ascii')) : implicit(7, addressBytes(host));
}

function addressBytes(address: string): Buffer {
  if (isIPv4(address)) return Buffer.from(address.split('.').map(Number));
  const [head = '', tail] = new URL(`http://[${address}]`).hostname.slice(1, -1).split('::');
  const groups = (part: string): number[] =>
    part === '' ? [] : part.split(':').map((group) => Number.parseInt(group, 16));
  const [before, after] = [groups(head), groups(tail ?? '')];
  const all = [...before, ...Array<number>(8 - before.length - after.length).fill(0), ...after];
  return Buffer.from(all.flatMap((group) => [group >> 8, group & 0xff]));
}
