// Corrupt and wrong responses from object storage are retried, and never served or cached.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { KB, appendMany, batchAt, range, readAll } from '../log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { BOUND_SUFFIX, bindToObject } from './bound-checksum.ts';
import { objectKey } from './object-ids.ts';
import { ClusterWorld } from './shared-log-fixture.ts';
import { checkedRow } from './stored-batches.ts';

const TO_OBJECTS = { inlineMaxBytes: 0, inlinePartitionMaxBytes: 0 };
const LIMITS = { maxBytes: 1e6, atLeastOneBatch: true, upToOffset: Infinity };

/** Creates two partitions with identical offsets and sizes in separate objects, then restarts the leader. */
async function twoPartitions(): Promise<{ world: ClusterWorld; log: PartitionLog; other: Uint8Array }> {
  const world = new ClusterWorld(TO_OBJECTS);
  const first = world.start();
  for (const partition of [0, 1]) {
    appendMany(await first.lead(partition), 3, { size: KB });
    await world.settle(500);
  }
  await world.run(first.store.close());
  const other = [...world.objects.objects].filter(([key]) => key.startsWith('log/'))[1]![1];
  return { world, log: await world.start().lead(0, 1), other };
}

/** Tampers with the next `count` responses. */
function tamper(world: ClusterWorld, count: number, change: (bytes: Uint8Array) => Uint8Array): void {
  let left = count;
  world.objects.tamper = (_key, bytes) => (left-- > 0 ? change(bytes) : bytes);
}

const flip = (at: number) => (bytes: Uint8Array) => bytes.map((byte, i) => (i === at ? byte ^ 1 : byte));
const read = (world: ClusterWorld, log: PartitionLog) => world.run(Promise.resolve(log.read(0, LIMITS)));

describe('a bad response from object storage', () => {
  for (const [name, change] of [
    ['a flipped bit in a record', flip(500)],
    ['a flipped bit in the leader epoch, which the CRC does not cover', flip(15)],
    ['a truncated body', (bytes: Uint8Array) => bytes.subarray(0, 1500)],
  ] as const) {
    it(`is fetched again: ${name}`, async () => {
      const clean = await twoPartitions();
      const expected = Buffer.concat((await read(clean.world, clean.log)).buffers);
      const { world, log } = await twoPartitions();
      tamper(world, 1, change);
      assert.deepEqual(Buffer.concat((await read(world, log)).buffers), expected);
    });
  }

  it("is rejected if it holds another partition's valid batches, and is not cached", async () => {
    const { world, log, other } = await twoPartitions();
    tamper(world, Infinity, () => other);
    await assert.rejects(read(world, log), { code: 'CORRUPT' });
    world.objects.tamper = undefined;
    const gets = world.objects.requests.get;
    assert.deepEqual(await readAll(world, log), range(0, 3));
    assert.equal(world.objects.requests.get, gets + 1);
  });

  it('does not fail a failover', async () => {
    const world = new ClusterWorld(TO_OBJECTS);
    appendMany(await world.start().lead(0), 3, { size: KB });
    await world.settle(500);
    tamper(world, 1, flip(500));
    const next = world.start();
    assert.deepEqual(await readAll(world, await next.lead(0, 1)), range(0, 3));
    assert.deepEqual(next.warnings, ['read failed verification, will retry']);
  });

  it('does not exclude rows from merging', async () => {
    const world = new ClusterWorld({ ...TO_OBJECTS, mergeMinRows: 4, mergedInlineMaxBytes: 0 });
    const log = await world.start().lead(0);
    for (let i = 0; i < 4; i++) {
      appendMany(log, 1, { size: KB });
      await world.settle(300);
    }
    tamper(world, 1, flip(500));
    await world.settle(10_000);
    assert.equal(world.sequencer.partitions[0]!.rows.length, 1);
    assert.deepEqual(await readAll(world, await world.start().lead(0, 1)), range(0, 4));
  });
});

describe('bound checksums', () => {
  const bound = `00000000-0000-0000-0000-00${BOUND_SUFFIX}`;
  const rowOf = (object: string, length: number) =>
    ({ baseOffset: 0, nextOffset: 2, maxTimestamp: 0, length, level: 0, object, position: 0 }) as const;

  for (const size of [100, 10 * KB]) {
    it(`verify only for the same object and partition, with batches of ${size} bytes`, () => {
      const plain = Buffer.concat([batchAt(0, { size }).bytes, batchAt(1, { size }).bytes]);
      const stored = () => Buffer.concat(bindToObject(bound, [{ partition: 7, buffers: [plain] }]));
      const restored = stored();
      assert.deepEqual(checkedRow(7, rowOf(bound, plain.length), restored), [0, size]);
      assert.deepEqual(restored, plain);
      assert.throws(() => checkedRow(8, rowOf(bound, plain.length), stored()), /checksum/);
      assert.throws(() => checkedRow(7, rowOf(`1${bound.slice(1)}`, plain.length), stored()), /checksum/);
    });
  }

  it('keep their stored format', () => {
    const [masked] = bindToObject(bound, [{ partition: 7, buffers: [new Uint8Array(61).fill(49, 11, 12)] }]);
    assert.equal(Buffer.from(masked!.subarray(17, 21)).toString('hex'), '06e60580');
  });

  it('are not expected in objects of earlier versions', async () => {
    const world = new ClusterWorld();
    world.sequencer.lead('AAAAAAAAAAAAAAAAAAAAAQ', 0, 0);
    const object = '00000000-0000-0000-0000-000000000001';
    const plain = Buffer.concat([batchAt(0).bytes, batchAt(1).bytes]);
    await world.run(world.objects.put(objectKey(object), [plain]));
    const rows = [{ ...rowOf(object, plain.length), bytes: undefined, parts: undefined }];
    Object.assign(world.sequencer.partitions[0]!, { rows, nextOffset: 2 });
    assert.deepEqual(await readAll(world, await world.start().open(0, 0)), [0, 1]);
  });
});
