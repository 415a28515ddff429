// Corrupt and wrong responses from object storage are retried, and never served or cached.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { KB, appendMany, batchAt, range, readAll } from '../../../test-support/storage/log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { bindToObject } from './bound-checksum.ts';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';
import { verifyRow } from './read/row-verification.ts';

const TO_OBJECTS = { inlineMaxBytes: 0 };
const LIMITS = { maxBytes: 1e6, atLeastOneBatch: true, upToOffset: Infinity };

/** Creates two partitions with identical offsets and sizes in separate objects, then restarts the leader. */
async function twoPartitions(): Promise<{ fixture: ClusterFixture; log: PartitionLog; other: Uint8Array }> {
  const fixture = new ClusterFixture(TO_OBJECTS);
  const first = fixture.start();
  for (const partition of [0, 1]) {
    appendMany(await first.lead(partition), 3, { size: KB });
    await fixture.runFor(500);
  }
  await fixture.run(first.store.close());
  const other = [...fixture.objects.objects].filter(([key]) => key.startsWith('log/'))[1]![1];
  return { fixture, log: await fixture.start().lead(0, 1), other };
}

/** Tampers with the next `count` responses. */
function tamper(fixture: ClusterFixture, count: number, change: (bytes: Uint8Array) => Uint8Array): void {
  let remaining = count;
  fixture.objects.tamper = (_key, bytes) => (remaining-- > 0 ? change(bytes) : bytes);
}

const flip = (at: number) => (bytes: Uint8Array) => bytes.map((byte, i) => (i === at ? byte ^ 1 : byte));
const read = (fixture: ClusterFixture, log: PartitionLog) =>
  fixture.run(Promise.resolve(log.read(0, LIMITS)));

describe('a bad response from object storage', () => {
  for (const [name, change] of [
    ['a flipped bit in a record', flip(500)],
    ['a flipped bit in the leader epoch, which the CRC does not cover', flip(15)],
    ['a truncated body', (bytes: Uint8Array) => bytes.subarray(0, 1500)],
  ] as const) {
    it(`is fetched again: ${name}`, async () => {
      const clean = await twoPartitions();
      const expected = Buffer.concat((await read(clean.fixture, clean.log)).buffers);
      const { fixture, log } = await twoPartitions();
      tamper(fixture, 1, change);
      assert.deepEqual(Buffer.concat((await read(fixture, log)).buffers), expected);
    });
  }

  it("is rejected if it holds another partition's valid batches, and is not cached", async () => {
    const { fixture, log, other } = await twoPartitions();
    tamper(fixture, Infinity, () => other);
    await assert.rejects(read(fixture, log), { code: 'CORRUPT' });
    fixture.objects.tamper = undefined;
    const gets = fixture.objects.requests.get;
    assert.deepEqual(await readAll(fixture, log), range(0, 3));
    assert.equal(fixture.objects.requests.get, gets + 1);
  });

  it('does not fail a failover', async () => {
    const fixture = new ClusterFixture(TO_OBJECTS);
    appendMany(await fixture.start().lead(0), 3, { size: KB });
    await fixture.runFor(500);
    tamper(fixture, 1, flip(500));
    const next = fixture.start();
    assert.deepEqual(await readAll(fixture, await next.lead(0, 1)), range(0, 3));
    assert.deepEqual(next.warnings, ['read failed verification, will retry']);
  });

  it('does not exclude rows from merging', async () => {
    const fixture = new ClusterFixture({ ...TO_OBJECTS, mergeMinRows: 4, mergedInlineMaxBytes: 0 });
    const log = await fixture.start().lead(0);
    for (let i = 0; i < 4; i++) {
      appendMany(log, 1, { size: KB });
      await fixture.runFor(300);
    }
    tamper(fixture, 1, flip(500));
    await fixture.runFor(10_000);
    assert.equal(fixture.sequencer.partitions[0]!.rows.length, 1);
    assert.deepEqual(await readAll(fixture, await fixture.start().lead(0, 1)), range(0, 4));
  });
});

describe('bound checksums', () => {
  const bound = '00000000-0000-0000-0000-00b0c4ec5001';
  const createRow = (object: string, length: number) =>
    ({ baseOffset: 0, nextOffset: 2, maxTimestamp: 0, length, level: 0, object, position: 0 }) as const;

  for (const size of [100, 10 * KB]) {
    it(`verify only for the same object and partition, with batches of ${size} bytes`, () => {
      const plain = Buffer.concat([batchAt(0, { size }).bytes, batchAt(1, { size }).bytes]);
      const stored = () => Buffer.concat(bindToObject(bound, [{ partition: 7, buffers: [plain] }]));
      const restored = stored();
      assert.deepEqual(verifyRow(7, createRow(bound, plain.length), restored), [0, size]);
      assert.deepEqual(restored, plain);
      assert.throws(() => verifyRow(8, createRow(bound, plain.length), stored()), /checksum/);
      assert.throws(() => verifyRow(7, createRow(`1${bound.slice(1)}`, plain.length), stored()), /checksum/);
    });
  }

  it('keep their stored format', () => {
    const [masked] = bindToObject(bound, [{ partition: 7, buffers: [new Uint8Array(61).fill(49, 11, 12)] }]);
    assert.equal(Buffer.from(masked!.subarray(17, 21)).toString('hex'), '06e60580');
  });
});
