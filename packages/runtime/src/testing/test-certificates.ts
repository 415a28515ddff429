// Generates test certificates with openssl. The keys are small, so generation is fast.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export interface TestCertificate {
  /** The certificate and key are both in PEM format. */
  readonly cert: string;
  readonly key: string;
}

export interface TestAuthority extends TestCertificate {
  /**
   * Issues a certificate.
   *
   * @param subject in openssl format, for example /C=DE/CN=al
   * @param days the validity period
   */
  sign(subject: string, days?: number): TestCertificate;
  /** Returns a PKCS12 keystore with the key and certificate. */
  store(certificate: TestCertificate, password: string): Uint8Array;
}

const KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];

function inFolder<T>(work: (at: (name: string) => string, run: (...args: string[]) => void) => T): T {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-certificates-'));
  const at = (name: string): string => join(folder, name);
  try {
    return work(at, (...args) => void execFileSync('openssl', args, { stdio: ['ignore', 'ignore', 'pipe'] }));
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Creates a CA. Returns undefined if openssl is not installed. */
export function testAuthority(name = 'authority'): TestAuthority | undefined {
  try {
    execFileSync('openssl', ['version'], { stdio: 'ignore' });
  } catch {
    return undefined;
  }
  return inFolder((at, run) => {
    run('req', '-x509', ...KEY, '-days', '9', '-subj', `/CN=${name}`, '-keyout', at('k'), '-out', at('c'));
    const own = { cert: readFileSync(at('c'), 'utf8'), key: readFileSync(at('k'), 'utf8') };
    return { ...own, sign: (subject, days = 9) => sign(own, subject, days), store };
  });
}

function sign(by: TestCertificate, subject: string, days: number): TestCertificate {
  return inFolder((at, run) => {
    writeFileSync(at('ca'), by.cert);
    writeFileSync(at('ca.key'), by.key);
    writeFileSync(at('ext'), 'subjectAltName=DNS:localhost,IP:127.0.0.1\n');
    run('req', '-utf8', ...KEY, '-subj', subject, '-keyout', at('k'), '-out', at('r'));
    const signing = ['-CA', at('ca'), '-CAkey', at('ca.key'), '-CAcreateserial', '-extfile', at('ext')];
    run('x509', '-req', '-days', String(days), '-in', at('r'), ...signing, '-out', at('c'));
    return { cert: readFileSync(at('c'), 'utf8'), key: readFileSync(at('k'), 'utf8') };
  });
}

function store({ cert, key }: TestCertificate, password: string): Uint8Array {
  return inFolder((at, run) => {
    writeFileSync(at('c'), cert + key);
    run('pkcs12', '-export', '-in', at('c'), '-passout', `pass:${password}`, '-out', at('p'));
    return readFileSync(at('p'));
  });
}
