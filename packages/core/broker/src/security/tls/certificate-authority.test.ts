import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { connect, createServer, type TLSSocket } from 'node:tls';
import {
  getCommonName,
  createCa,
  issueCertificate,
  type CertificateWithKey,
} from './certificate-authority.ts';

const NOW = Date.UTC(2026, 11, 20);
const ca = createCa({ name: 'Moldau test', nowMs: Date.now(), days: 3650 });

test('the CA can sign certificates, and issued certificates cannot', () => {
  const root = new X509Certificate(ca.certificate);
  assert.equal(root.ca, true);
  assert.equal(root.verify(root.publicKey), true);
  const issued = issueCertificate(ca, { name: 'alice', nowMs: NOW, days: 30 });
  const certificate = new X509Certificate(issued.certificate);
  assert.equal(certificate.ca, false);
  assert.equal(getCommonName(certificate), 'alice');
  assert.equal(certificate.validToDate.getTime(), NOW + 30 * 86_400_000);
  assert.deepEqual(certificate.keyUsage, ['1.3.6.1.5.5.7.3.2'], 'clientAuth only');
});

test('a broker certificate contains its DNS names and IP addresses', () => {
  const hosts = ['localhost', 'kafka.example', '127.0.0.1', '::1', '2001:db8::7:0:1'];
  const issued = issueCertificate(ca, { name: 'broker', hosts, nowMs: NOW, days: 30 });
  const certificate = new X509Certificate(issued.certificate);
  assert.equal(certificate.checkHost('elsewhere.example'), undefined);
  assert.equal(certificate.checkIP('2001:db8::7:0:1'), '2001:db8::7:0:1');
  assert.match(certificate.subjectAltName ?? '', /DNS:kafka\.example, IP Address:127\.0\.0\.1/);
});

test('encodes dates after 2049 and names of any length', () => {
  for (const length of [1, 60, 64]) {
    const name = 'n'.repeat(length);
    const late = createCa({ name, nowMs: Date.UTC(2049, 0, 1), days: 3650 });
    const certificate = new X509Certificate(late.certificate);
    assert.equal(getCommonName(certificate), name);
    assert.equal(certificate.validToDate.getUTCFullYear(), 2058);
  }
});

/** Performs a real TLS handshake and returns how the server judged the client certificate. */
async function handshake(
  server: CertificateWithKey,
  client: CertificateWithKey | undefined,
): Promise<string> {
  const tls = createServer({
    key: server.key,
    cert: server.certificate,
    ca: ca.certificate,
    requestCert: client !== undefined,
    rejectUnauthorized: false,
  });
  await new Promise<void>((resolve) => tls.listen(0, '127.0.0.1', resolve));
  const { port } = tls.address() as { port: number };
  try {
    const seen = new Promise<string>((resolve) => {
      tls.once('secureConnection', (socket: TLSSocket) =>
        resolve(
          client === undefined
            ? 'anonymous'
            : socket.authorized
              ? 'known'
              : String(socket.authorizationError),
        ),
      );
    });
    const socket = connect({
      port,
      host: '127.0.0.1',
      ca: ca.certificate,
      ...(client === undefined ? {} : { key: client.key, cert: client.certificate }),
    });
    const failed = new Promise<never>((_, reject) => socket.once('error', reject));
    const result = await Promise.race([seen, failed]);
    socket.destroy();
    return result;
  } finally {
    tls.close();
  }
}

test('TLS accepts issued certificates and rejects those from another CA', async () => {
  const nowMs = Date.now();
  const hosts = ['127.0.0.1'];
  const broker = issueCertificate(ca, { name: 'broker', hosts, nowMs, days: 1 });
  const client = issueCertificate(ca, { name: 'alice', nowMs, days: 1 });
  assert.equal(await handshake(broker, client), 'known');
  const other = createCa({ name: 'Moldau test', nowMs, days: 1 });
  const untrusted = issueCertificate(other, { name: 'alice', nowMs, days: 1 });
  assert.notEqual(await handshake(broker, untrusted), 'known');
  await assert.rejects(
    handshake(issueCertificate(other, { name: 'broker', hosts, nowMs, days: 1 }), undefined),
  );
});
