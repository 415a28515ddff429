import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ShardRegistry } from './shard-registry.ts';

it('replaces a shard only for a higher leader epoch, and closes the old shard first', async () => {
  const log: string[] = [];
  const createShard = (epoch: number) => ({
    state: { storedBytes: epoch },
    load: () => Promise.resolve(void log.push(`load ${epoch}`)),
    close: () => void log.push(`close ${epoch}`),
  });
  const shards = new ShardRegistry<ReturnType<typeof createShard>>('topic', () => log.push('unloaded'));
  for (const epoch of [2, 2, 1, 3]) await shards.load(0, epoch, () => createShard(epoch));
  assert.deepEqual(log, ['load 2', 'close 2', 'unloaded', 'load 3']);
  await shards.load(1, 4, () => createShard(4));
  assert.equal(shards.storedBytes, 7);
  shards.close();
  assert.deepEqual([log.slice(5), shards.size], [['close 3', 'unloaded', 'close 4', 'unloaded'], 0]);
});
