// Tests of the PartitionLog contract, run against both engines.
import assert from 'node:assert/strict';
import test from 'node:test';
import fc from 'fast-check';
import { ClusterWorld } from './cluster/shared-log-fixture.ts';
import { LogWorld } from './local/log-fixture.ts';
import { KB, appendMany, basesOf, batchAt, range } from './log-fixture.ts';

const LITTLE_MEMORY = { tailMaxBytes: 2 * KB, readCacheBytes: 16 * KB, readAheadBytes: 2 * KB };

const ENGINES = {
  async embedded() {
    const world = await LogWorld.start({ ...LITTLE_MEMORY, flushBytes: 0 });
    const learntAfterCrash = async (): Promise<string[]> => {
      await world.kill();
      await world.open();
      return world.witnesses[0]!.take();
    };
    return { world, log: await world.open(), learntAfterCrash };
  },
  async cluster() {
    const world = new ClusterWorld({ ...LITTLE_MEMORY, firstReadBytes: 2 * KB, inlineMaxBytes: KB });
    const learntAfterCrash = async (): Promise<string[]> => {
      const next = world.start();
      await next.lead(0, 1);
      return next.witnesses[0]!.take();
    };
    return { world, log: await world.start().lead(0), learntAfterCrash };
  },
};

const BATCHES = 20;
const someSizes = fc.array(fc.constantFrom(100, 700, 1500), { minLength: BATCHES, maxLength: BATCHES });
const someReads = fc.array(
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
      fc.asyncProperty(someSizes, someReads, async (sizes, reads) => {
        const { world, log } = await open();
        for (const size of sizes) {
          log.append([batchAt(log.endOffset, { size })]);
          await world.settle(150);
        }
        for (const { offset, ...limits } of reads) {
          const bases = basesOf(await world.run(Promise.resolve(log.read(offset, limits))));
          assert.deepEqual(bases, range(offset, offset + bases.length));
          const fits = limits.atLeastOneBatch || sizes[offset]! <= limits.maxBytes;
          assert.equal(bases.length > 0, fits && offset < limits.upToOffset);
        }
      }),
      { numRuns: 20, endOnFailure: true },
    ));

  test(`${name}: replay starts at the snapshot offset after the log start offset has advanced`, async () => {
    const { world, log, learntAfterCrash } = await open();
    appendMany(log, 2);
    await world.settle(15_000);
    appendMany(log, 4);
    await world.settle(150);
    await world.run(log.deleteBefore(4));
    const [restored, ...rest] = await learntAfterCrash();
    const from = Number(/^restore .* at (\d+)$/.exec(restored!)![1]);
    assert.deepEqual(
      rest.filter((event) => event.startsWith('replay')),
      range(from, 6).map((offset) => `replay ${offset}`),
    );
  });

  test(`${name}: the max timestamp ignores deleted records`, async () => {
    const { world, log } = await open();
    for (const timestamp of [9000, 1000, 2000, 1500]) appendMany(log, 1, { timestamp });
    await world.settle(150);
    await world.run(log.deleteBefore(1));
    assert.equal((await world.run(log.findMaxTimestamp()))?.baseOffset, 2);
  });
}
