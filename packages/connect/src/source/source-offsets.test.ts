import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeptOffsets } from './source-offsets.ts';

void test('stores the offset of each source partition under the key that Kafka Connect wrote', async () => {
  const kept = new KeptOffsets();
  kept.take('["log",{"server":"a","filename":"x"}]', { position: 1 });
  kept.take('["other",{"filename":"x"}]', { position: 2 });
  kept.take('no JSON', { position: 3 });
  const keys: string[] = [];
  const offsets = kept.forConnector('log', ([key, value]) => {
    keys.push(key);
    return Promise.resolve(kept.take(key, value));
  });
  const part = { filename: 'x', server: 'a' };
  assert.deepEqual(offsets.get(part), { position: 1 });
  await offsets.set(part, { position: 9 });
  await offsets.set({ filename: 'y' }, { position: 4 });
  assert.deepEqual(keys, ['["log",{"server":"a","filename":"x"}]', '["log",{"filename":"y"}]']);
  assert.deepEqual(kept.all('log'), [
    { partition: { server: 'a', filename: 'x' }, offset: { position: 9 } },
    { partition: { filename: 'y' }, offset: { position: 4 } },
  ]);
});
