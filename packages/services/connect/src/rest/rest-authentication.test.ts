// Tier: ci, because it is slow.
// Tests workers with HTTPS and with HTTP Basic authentication.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { test } from 'node:test';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { startBroker } from '@moldau/testing';
import { startConnectWorker } from '../process/start-connect-worker.ts';

const listen = { host: '127.0.0.1', port: 0 };
const credentials = { user: 'ann', password: 'a:b' };
const withCredentials = (text: string): { headers: Record<string, string> } => ({
  headers: { authorization: `Basic ${Buffer.from(text).toString('base64')}` },
});

void test('requires authentication, including for requests that are forwarded to the leader', async () => {
  await using broker = await startBroker();
  const options = { kafka: { brokers: broker.brokers }, listen, credentials };
  await using one = await startConnectWorker(options);
  await using two = await startConnectWorker(options);
  for (const { address } of [one, two]) {
    const requestStatus = async (init?: RequestInit): Promise<number> =>
      (await fetch(`http://${address}/connectors/none`, { method: 'DELETE', ...init })).status;
    assert.deepEqual(
      [
        await requestStatus(),
        await requestStatus(withCredentials('ann:b')),
        await requestStatus(withCredentials('ann:a:b')),
      ],
      [401, 401, 404],
    );
  }
});

void test('serves HTTPS with the configured certificate', async () => {
  const ca = createCa({ name: 'shop', nowMs: Date.now(), days: 1 });
  const issued = issueCertificate(ca, { name: 'worker', hosts: ['127.0.0.1'], nowMs: Date.now(), days: 1 });
  await using broker = await startBroker();
  const tls = { cert: issued.certificate, key: issued.key };
  await using worker = await startConnectWorker({ kafka: { brokers: broker.brokers }, listen, tls });
  const clientRequest = request(`https://${worker.address}/connectors`, { ca: ca.certificate }).end();
  const [response] = (await once(clientRequest, 'response')) as [IncomingMessage];
  assert.equal(response.statusCode, 200);
  response.resume();
});
