import assert from 'node:assert/strict';
import { it } from 'node:test';

import { KB, appendMany, range } from '../log-fixture.ts';
import type { LogSlice, PartitionLog } from '../partition-log.ts';
import { ReadCache } from './read-cache.ts';
import { ClusterWorld } from './shared-log-fixture.ts';
import type { StoredPiece } from './stored-batches.ts';

it('reuses a buffer only after all readers have released it', async () => {
  const world = new ClusterWorld({
    tailMaxBytes: 8 * KB,
    readCacheBytes: 64 * KB,
    firstReadBytes: 16 * KB,
    readAheadBytes: 16 * KB,
  });
  const log = await world.start().lead(0);
  for (let group = 0; group < 50; group++) {
    appendMany(log, 4, { size: 2 * KB, timestamp: group });
    await world.settle();
  }
  const read = (from: PartitionLog, offset: number): Promise<LogSlice> =>
    world.run(
      Promise.resolve(from.read(offset, { maxBytes: 4 * KB, atLeastOneBatch: true, upToOffset: 200 })),
    );
  const held = await read(log, 0);
  const before = Buffer.concat(held.buffers);
  const memory = new Set<ArrayBufferLike>();
  for (let offset = 8; offset < 180; offset += 2) {
    const { buffers, memory: holders = [] } = await read(log, offset);
    assert(buffers.length > 0 && holders.length > 0);
    memory.add(buffers[0]!.buffer);
    for (const holder of holders) holder.release();
  }
  assert(memory.size < 12, `${memory.size} buffers for 43 chunks`);
  assert(before.equals(Buffer.concat(held.buffers)), 'a retained buffer must not change');
});

it('limits the number of cached chunks, however small they are', async () => {
  const piece = (offset: number): StoredPiece => ({
    bytes: new Uint8Array(100),
    starts: [0],
    baseOffsets: [offset],
    lastOffset: offset,
    byteLength: 100,
    memory: undefined,
    fromOffset: offset,
    toOffset: offset + 1,
    rest: undefined,
  });
  const stored = { read: async (_: number, offset: number) => piece(offset) };
  const cache = new ReadCache(stored, { readCacheBytes: 64 * KB, readAheadBytes: 16 * KB });
  const owner = { number: 1 };
  for (let offset = 0; offset < 1000; offset++) await cache.load(owner, offset);
  const kept = range(0, 1000).filter((offset) => cache.find(owner, offset) !== undefined);
  assert.deepEqual(kept, range(984, 1000));
});
