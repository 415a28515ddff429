// Tests of the PartitionLog contract, run against both engines.
import assert from 'node:assert/strict';
import test from 'node:test';
import fc from 'fast-check';
import { ClusterFixture } from '../../test-support/storage/cluster/cluster-fixture.ts';
import { LocalLogFixture } from '../../test-support/storage/local-log-fixture.ts';
import { KB, appendMany, sliceBaseOffsets, batchAt, range } from '../../test-support/storage/log-fixture.ts';
import { partitionIdKey } from './partition-log.ts';

const LOW_MEMORY = { tailMaxBytes: 2 * KB, readCacheBytes: 16 * KB, readAheadBytes: 2 * KB };

const ENGINES = {
  async local() {
    const fixture = await LocalLogFixture.start({ ...LOW_MEMORY, flushBytes: 0 });
    const eventsAfterCrash = async (): Promise<string[]> => {
      await fixture.kill();
      await fixture.open();
      return fixture.observers[0]!.drainEvents();
    };
    return { fixture, log: await fixture.open(), eventsAfterCrash };
  },
  async cluster() {
    const fixture = new ClusterFixture({ ...LOW_MEMORY, firstReadBytes: 2 * KB, inlineMaxBytes: KB });
    const eventsAfterCrash = async (): Promise<string[]> => {
      const next = fixture.start();
      await next.lead(0, 1);
      return next.observers[0]!.drainEvents();
    };
    return { fixture, log: await fixture.start().lead(0), eventsAfterCrash };
  },
};

const BATCHES = 20;
const arbitrarySizes = fc.array(fc.constantFrom(100, 700, 1500), { minLength: BATCHES, maxLength: BATCHES });
const arbitraryReads = fc.array(
  fc.record({
    offset: fc.nat(BATCHES - 1),
    maxBytes: fc.constantFrom(0, 100, 1000, 5000),
    atLeastOneBatch: fc.boolean(),
    upToOffset: fc.oneof(fc.nat(BATCHES), fc.constant(Infinity)),
  }),
  { minLength: 50, maxLength: 50 },
);

for (const [name, open] of Object.entries(ENGINES)) {
  test(`${name}: a read does not skip an oversized batch to return a later one that fits`, () =>
    fc.assert(
      fc.asyncProperty(arbitrarySizes, arbitraryReads, async (sizes, reads) => {
        const { fixture, log } = await open();
        for (const size of sizes) {
          log.append([batchAt(log.endOffset, { size })]);
          await fixture.runFor(150);
        }
        for (const { offset, ...limits } of reads) {
          const bases = sliceBaseOffsets(await fixture.run(Promise.resolve(log.read(offset, limits))));
          assert.deepEqual(bases, range(offset, offset + bases.length));
          const fits = limits.atLeastOneBatch || sizes[offset]! <= limits.maxBytes;
          assert.equal(bases.length > 0, fits && offset < limits.upToOffset);
        }
      }),
      { numRuns: 20, endOnFailure: true },
    ));

  test(`${name}: replay starts at the snapshot offset after the log start offset has advanced`, async () => {
    const { fixture, log, eventsAfterCrash } = await open();
    appendMany(log, 2);
    await fixture.runFor(15_000);
    appendMany(log, 4);
    await fixture.runFor(150);
    await fixture.run(log.deleteBefore(4));
    const [restored, ...rest] = await eventsAfterCrash();
    const from = Number(/^restore .* at (\d+)$/.exec(restored!)![1]);
    assert.deepEqual(
      rest.filter((event) => event.startsWith('replay')),
      range(from, 6).map((offset) => `replay ${offset}`),
    );
  });

  test(`${name}: the max timestamp ignores deleted records`, async () => {
    const { fixture, log } = await open();
    for (const timestamp of [9000, 1000, 2000, 1500]) appendMany(log, 1, { timestamp });
    await fixture.runFor(150);
    await fixture.run(log.deleteBefore(1));
    assert.equal((await fixture.run(log.findMaxTimestamp()))?.baseOffset, 2);
  });
}

test('partitionIdKey keeps the format that existing checkpoint files contain', () => {
  assert.equal(partitionIdKey({ topicId: 'topicId', partition: 3 }), 'topicId-3');
});
