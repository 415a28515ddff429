// The security directory of a broker started with --secure. Missing files are created at startup.
//
//   <data>/security/ca.pem, ca.key    the CA, valid for ten years
//                   broker.pem        the broker's key and certificate, valid for 90 days
//                   admin.password    the admin's password, for clients (the broker stores only a hash)
//                   ...               ready-to-use client configs (secure-mode.ts)
//
// The broker renews its certificate 30 days before it expires.
//
// Invariants:
// - The directory and every secret file are accessible only to the owner, from the moment they are created.
// - Files are written atomically.
// - An existing CA is never replaced, so clients that trust it keep working.
import { X509Certificate, randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { createCa, issueCertificate, type CertificateWithKey } from '@moldau/broker/certificates';
import { writePrivateFile } from '../command/private-file.ts';

export const ADMIN = 'admin';
const CA_VALIDITY_DAYS = 3650;
export const BROKER_CERT_VALIDITY_DAYS = 90;
export const RENEW_BEFORE_EXPIRY_DAYS = 30;
const DAY_MS = 86_400_000;
const PASSWORD_BYTES = 18;
const PRIVATE_DIRECTORY_MODE = 0o700;
const WORLD_READABLE_MODE = 0o644;

export class SecurityDirectory {
  readonly path: string;

  constructor(dataDir: string) {
    this.path = join(dataDir, 'security');
  }

  get hasCa(): boolean {
    return existsSync(this.file('ca.pem'));
  }

  file(name: string): string {
    return join(this.path, name);
  }

  /** True if the admin password file exists. */
  get hasPassword(): boolean {
    return existsSync(this.file('admin.password'));
  }

  get password(): string {
    return readFileSync(this.file('admin.password'), 'utf8').trim();
  }

  get ca(): CertificateWithKey {
    return {
      certificate: readFileSync(this.file('ca.pem'), 'utf8'),
      key: readFileSync(this.file('ca.key'), 'utf8'),
    };
  }

  /** The broker's certificate. */
  get certificate(): X509Certificate {
    return new X509Certificate(readFileSync(this.file('broker.pem')));
  }

  /**
   * Creates the directory, the CA and the admin password if they are missing. Also issues a broker
   * certificate if one is needed (see `renew`).
   * @returns true if a new CA was created
   */
  prepare(hosts: readonly string[], nowMs: number): boolean {
    mkdirSync(this.path, { recursive: true, mode: PRIVATE_DIRECTORY_MODE });
    chmodSync(this.path, PRIVATE_DIRECTORY_MODE);
    const needsCa = !this.hasCa;
    if (needsCa) {
      const name = `Moldau ${randomBytes(4).toString('hex')}`;
      const ca = createCa({ name, nowMs, days: CA_VALIDITY_DAYS });
      this.write('ca.key', ca.key);
      this.write('ca.pem', ca.certificate, WORLD_READABLE_MODE);
    }
    if (!this.hasPassword)
      this.write('admin.password', `${randomBytes(PASSWORD_BYTES).toString('base64url')}\n`);
    this.renew(hosts, nowMs);
    return needsCa;
  }

  /**
   * Removes the admin password file. Use it to undo a `prepare` call that generated the password.
   * @param includeCa also remove the CA and the broker certificate
   */
  rollBack(includeCa: boolean): void {
    const created = ['admin.password', ...(includeCa ? ['ca.pem', 'ca.key', 'broker.pem'] : [])];
    for (const name of created) rmSync(this.file(name), { force: true });
  }

  /**
   * Issues a new broker certificate if the current one is missing, is near expiry or does not cover all of
   * `hosts`, or if `force` is true.
   * @returns true if a certificate was issued
   */
  renew(hosts: readonly string[], nowMs: number, force = false): boolean {
    const knownHosts = existsSync(this.file('broker.pem')) ? getCertificateHosts(this.certificate) : [];
    const nearExpiry =
      knownHosts.length === 0 ||
      this.certificate.validToDate.getTime() - nowMs < RENEW_BEFORE_EXPIRY_DAYS * DAY_MS;
    if (!force && !nearExpiry && hosts.every((host) => knownHosts.includes(host))) return false;
    const all = [...new Set([...knownHosts, ...hosts])];
    const issued = issueCertificate(this.ca, {
      name: 'broker',
      hosts: all,
      nowMs,
      days: BROKER_CERT_VALIDITY_DAYS,
    });
    this.write('broker.pem', `${issued.key}${issued.certificate}`);
    return true;
  }

  /**
   * Writes a file in this directory.
   * @param mode file mode (default: accessible only to the owner)
   */
  write(name: string, text: string, mode?: number): void {
    writePrivateFile(this.file(name), text, mode);
  }
}

/** Returns the host names and IP addresses in the certificate's subject alternative names. */
export function getCertificateHosts({ subjectAltName = '' }: X509Certificate): readonly string[] {
  return subjectAltName
    .split(', ')
    .map((entry) => entry.replace(/^(?:DNS|IP Address):/, ''))
    .map(normalizeHost)
    .filter((host) => host !== '');
}

/** Lower-cases a host name, or converts an IPv6 address to its canonical short form. */
export function normalizeHost(host: string): string {
  return isIP(host) === 6 ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host.toLowerCase();
}

/**
 * Returns this machine's host name and IP addresses, plus `localhost` and `extraHosts`. Wildcard addresses
 * and the machine's IPv6 link-local addresses are omitted.
 */
export function getLocalHosts(...extraHosts: readonly (string | undefined)[]): readonly string[] {
  const addresses = Object.values(networkInterfaces())
    .flat()
    // Link-local addresses need a zone id, which a certificate cannot contain.
    .flatMap((each) => (each === undefined || /^fe80/i.test(each.address) ? [] : [each.address]));
  const all = ['localhost', '127.0.0.1', '::1', hostname(), ...addresses, ...extraHosts];
  return [...new Set(all.flatMap((host) => (host === undefined ? [] : [normalizeHost(host)])))].filter(
    (host) => host !== '' && host !== '0.0.0.0' && host !== '::',
  );
}
