import assert from 'node:assert/strict';
import { it } from 'node:test';

import { KB, appendMany, range } from '../../../test-support/storage/log-fixture.ts';
import type { LogSlice, PartitionLog } from '../partition-log.ts';
import { ReadCache } from './read-cache.ts';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';
import type { StoredChunk } from './stored-batches.ts';

it('reuses a buffer only after all readers have released it', async () => {
  const fixture = new ClusterFixture({
    tailMaxBytes: 8 * KB,
    readCacheBytes: 64 * KB,
    firstReadBytes: 16 * KB,
    readAheadBytes: 16 * KB,
  });
  const log = await fixture.start().lead(0);
  for (let group = 0; group < 50; group++) {
    appendMany(log, 4, { size: 2 * KB, timestamp: group });
    await fixture.runFor();
  }
  const read = (from: PartitionLog, offset: number): Promise<LogSlice> =>
    fixture.run(
      Promise.resolve(from.read(offset, { maxBytes: 4 * KB, atLeastOneBatch: true, upToOffset: 200 })),
    );
  const held = await read(log, 0);
  const before = Buffer.concat(held.buffers);
  const memory = new Set<ArrayBufferLike>();
  for (let offset = 8; offset < 180; offset += 2) {
    const { buffers, memory: references = [] } = await read(log, offset);
    assert(buffers.length > 0 && references.length > 0);
    memory.add(buffers[0]!.buffer);
    for (const reference of references) reference.release();
  }
  assert(memory.size < 12, `${memory.size} buffers for 43 chunks`);
  assert(before.equals(Buffer.concat(held.buffers)), 'a retained buffer must not change');
});

it('limits the number of cached chunks, however small they are', async () => {
  const chunk = (offset: number): StoredChunk => ({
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
  const stored = { read: async (_: number, offset: number) => chunk(offset) };
  const cache = new ReadCache(stored, { readCacheBytes: 64 * KB, readAheadBytes: 16 * KB });
  const owner = { logId: 1 };
  for (let offset = 0; offset < 1000; offset++) await cache.load(owner, offset);
  const cached = range(0, 1000).filter((offset) => cache.find(owner, offset) !== undefined);
  assert.deepEqual(cached, range(984, 1000));
});
