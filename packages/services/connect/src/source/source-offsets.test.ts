import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SourceOffsetStore } from './source-offsets.ts';

void test('stores the offset of each source partition under the key that Kafka Connect wrote', async () => {
  const store = new SourceOffsetStore();
  store.apply('["log",{"server":"a","filename":"x"}]', { position: 1 });
  store.apply('["other",{"filename":"x"}]', { position: 2 });
  store.apply('no JSON', { position: 3 });
  const keys: string[] = [];
  const offsets = store.forConnector('log', ([key, value]) => {
    keys.push(key);
    return Promise.resolve(store.apply(key, value));
  });
  const partition = { filename: 'x', server: 'a' };
  assert.deepEqual(offsets.get(partition), { position: 1 });
  await offsets.set(partition, { position: 9 });
  await offsets.set({ filename: 'y' }, { position: 4 });
  assert.deepEqual(keys, ['["log",{"server":"a","filename":"x"}]', '["log",{"filename":"y"}]']);
  assert.deepEqual(store.all('log'), [
    { partition: { server: 'a', filename: 'x' }, offset: { position: 9 } },
    { partition: { filename: 'y' }, offset: { position: 4 } },
  ]);
});
