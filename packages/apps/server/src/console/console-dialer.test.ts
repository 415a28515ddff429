import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { describe, it } from 'node:test';
import { createServer } from 'node:tls';
import { type CertificateWithKey, createCa, issueCertificate } from '@moldau/broker/certificates';
import { createDialer } from './console-dialer.ts';

const validity = { nowMs: Date.now(), days: 1 };
const ca = createCa({ name: 'trusted', ...validity });
const unknownCa = createCa({ name: 'unknown', ...validity });
const issue = (issuer: CertificateWithKey, host: string): CertificateWithKey =>
  issueCertificate(issuer, { name: 'broker', hosts: [host], ...validity });
/** Neither its issuer nor its host name would pass an ordinary verification. */
const own = issue(unknownCa, 'other.example');

/** Connects to a supervised broker whose port is bound by a server with this certificate. */
async function connectTo({ certificate: cert, key }: CertificateWithKey): Promise<void> {
  await using server = createServer({ cert, key }, (socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const bound = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const advertised = { host: 'broker.example', port: 9092 };
  const tls = { trusted: [ca.certificate], own: own.certificate };
  const dialer = createDialer({ localBrokers: [{ bound, advertised }], isSupervised: true, tls });
  (await dialer.connect(advertised, () => ({ data() {}, drain() {}, closed() {} }))).destroy();
}

describe("the console's connection to a supervised broker", () => {
  it("accepts the listener's own certificate, and a renewed one for the advertised host", async () => {
    await connectTo(own);
    await connectTo(issue(ca, 'broker.example'));
  });

  it("rejects another program that has bound the broker's port", async () => {
    await assert.rejects(connectTo(issue(unknownCa, 'broker.example')), {
      code: 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
    });
    await assert.rejects(connectTo(issue(ca, 'other.example')), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
  });
});
