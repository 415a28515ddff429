// Compares valid and invalid authentication attempts with Kafka's recorded responses. A rejected client must
// be disconnected.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';
import { pathToFileURL } from 'node:url';
import { startBroker } from '@moldau/testing';
import { WireClient } from '../../crash/wire-client.ts';
import type { Difference } from '../compare.ts';
import { lockedSettings } from '../doors.ts';
import { differences, readAnswers, type Answers } from '../kept-answers.ts';
import { signers } from './signers.ts';
import { tell } from './story.ts';

/**
 * Kafka rejects an unknown SCRAM user immediately. Moldau still sends a challenge, so that user names cannot
 * be enumerated.
 */
const isNotMeant = ({ where, kafka }: Difference): boolean => where !== 'challenges' || kafka !== '';

async function ourAnswers(folder: string): Promise<Answers> {
  const { keys, jwt } = signers();
  const file = join(folder, 'keys.json');
  writeFileSync(file, keys);
  const settings = [
    ...lockedSettings('127.0.0.1:0', '127.0.0.1:0'),
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
    `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(file).href}`,
    'sasl.oauthbearer.allow.unverified.issuer=true',
    'sasl.oauthbearer.allow.unverified.audience=true',
    'connection.failed.authentication.delay.ms=0',
  ];
  const pairs = settings.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]);
  await using broker = await startBroker({ settings: Object.fromEntries(pairs) as Record<string, string> });
  const [first = ''] = broker.brokers;
  const port = Number(first.slice(first.lastIndexOf(':') + 1));
  const clients: WireClient[] = [];
  try {
    return await tell({
      async open() {
        const client = await WireClient.open(port);
        clients.push(client);
        return client;
      },
      settle: () => Promise.resolve(),
      pass: (ms) => broker.clock.advance(ms),
      jwt,
    });
  } finally {
    for (const client of clients) client.close();
  }
}

test('every authentication attempt gets the same responses as on Kafka', { timeout: 60_000 }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-keys-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const kafkas = readAnswers(new URL('kafka-answers.txt', import.meta.url));
  const found = [...differences(kafkas, await ourAnswers(folder))].filter(isNotMeant);
  assert.deepEqual(found, []);
});
