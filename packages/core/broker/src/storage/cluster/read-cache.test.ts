import assert from 'node:assert/strict';
import { it } from 'node:test';

import { KB, appendMany, range } from '../../../test-support/storage/log-fixture.ts';
import type { LogSlice, PartitionLog } from '../partition-log.ts';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';
import { ReadFixture } from '../../../test-support/storage/cluster/read-fixture.ts';

it('reuses a buffer only after all readers have released it', async () => {
  const fixture = new ClusterFixture({
    inlineMaxBytes: 0,
    tailMaxBytes: 8 * KB,
    readCacheBytes: 64 * KB,
    firstReadBytes: 16 * KB,
    readAheadBytes: 16 * KB,
  });
  const log = await fixture.start().lead(0);
  for (let group = 0; group < 50; group++) {
    appendMany(log, 4, { size: 2 * KB, timestamp: group });
    await fixture.runFor(200);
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
  const fixture = new ReadFixture({ readCacheBytes: 128 * KB });
  for (const _ of range(0, 100)) await fixture.write([0], { batches: 1, batchBytes: 100 });
  await fixture.scheduler.run(fixture.consume(fixture.logs));
  const cached = range(0, 100).filter((offset) => !fixture.cache.prefetch(fixture.logs[0]!, offset, fixture));
  assert.deepEqual(cached, range(84, 100));
});
