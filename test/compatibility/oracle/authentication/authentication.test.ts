// Compares valid and invalid authentication attempts with Kafka's recorded responses. A rejected client must
// be disconnected.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';
import { pathToFileURL } from 'node:url';
import { startBroker } from '@moldau/testing';
import { WireClient } from '../../../harness/wire-client.ts';
import type { Difference } from '../compare.ts';
import { differences, readResponses, type RecordedResponses } from '../recorded-responses.ts';
import { securedConfigs } from '../secured-server.ts';
import { createIssuers, runScenario } from './scenario.ts';

/**
 * Kafka rejects an unknown SCRAM user immediately. Moldau still sends a challenge, so that user names cannot
 * be enumerated.
 */
const isUnintended = ({ where, kafka }: Difference): boolean => where !== 'challenges' || kafka !== '';

async function moldauResponses(directory: string): Promise<RecordedResponses> {
  const { keys, jwt } = createIssuers();
  const file = join(directory, 'keys.json');
  writeFileSync(file, keys);
  const configs = [
    ...securedConfigs('127.0.0.1:0', '127.0.0.1:0'),
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
    `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(file).href}`,
    'sasl.oauthbearer.allow.unverified.issuer=true',
    'sasl.oauthbearer.allow.unverified.audience=true',
    'connection.failed.authentication.delay.ms=0',
  ];
  const pairs = configs.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]);
  await using broker = await startBroker({ config: Object.fromEntries(pairs) as Record<string, string> });
  const [first = ''] = broker.brokers;
  const port = Number(first.slice(first.lastIndexOf(':') + 1));
  const clients: WireClient[] = [];
  try {
    return await runScenario({
      async open() {
        const client = await WireClient.open(port);
        clients.push(client);
        return client;
      },
      awaitPropagation: () => Promise.resolve(),
      advanceTime: (ms) => broker.clock.advance(ms),
      jwt,
    });
  } finally {
    for (const client of clients) client.close();
  }
}

test('every authentication attempt gets the same responses as on Kafka', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-keys-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const recorded = readResponses(new URL('kafka-responses.txt', import.meta.url));
  const found = [...differences(recorded, await moldauResponses(directory))].filter(isUnintended);
  assert.deepEqual(found, []);
});
