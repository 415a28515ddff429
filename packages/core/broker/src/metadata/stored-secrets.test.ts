import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, SimulatedDisk } from '@moldau/runtime/simulated';
import { createTopic } from '../../test-support/metadata-store-contract.ts';
import { SecretsKey } from '../security/secrets-key.ts';
import { openLocalMetadataStore } from './local/local-metadata-store.ts';
import { findTopicKey, storeTopicKey } from './stored-secrets.ts';

async function setUp() {
  const disk = new SimulatedDisk();
  const metadata = await openLocalMetadataStore({ disk, directory: '/data/metadata' });
  const storage = { metadata, secretsKey: SecretsKey.inDirectory(disk, '/data', new SeededRandom(1)) };
  const store = (topic: string, key: string, replaced?: string) =>
    storeTopicKey(storage, topic, Buffer.from(key), replaced);
  const find = async (topic: string) => (await findTopicKey(storage, topic))?.toString();
  return { metadata, store, find };
}

test("replaces a topic's key only for a broker that has seen it", async () => {
  const { metadata, store, find } = await setUp();
  await store('t', 'first');
  await store('t', 'late');
  assert.equal(await find('t'), 'first');
  await store('t', 'second', metadata.image.topicKeys.get('t'));
  assert.equal(await find('t'), 'second');
});

test('drops the oldest keys of deleted topics, and never that of a live one', async () => {
  const { metadata, store, find } = await setUp();
  await createTopic(metadata, 'live');
  await store('live', 'key');
  for (let i = 0; i < 102; i++) await store(`deleted-${i}`, 'key');
  assert.deepEqual(await Promise.all(['live', 'deleted-0', 'deleted-1'].map(find)), [
    'key',
    undefined,
    'key',
  ]);
});
