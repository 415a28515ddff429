// Property tests under network faults: no duplicates, no reordering, no loss of acknowledged records, and one
// result per record.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import fc from 'fast-check';

import type { Fault } from './model-broker.ts';
import { SenderUnderTest } from './sender-under-test.ts';

/**
 * NOT_LEADER_OR_FOLLOWER and NOT_ENOUGH_REPLICAS (retriable), INVALID_RECORD (permanent) and
 * UNKNOWN_PRODUCER_ID.
 */
const REFUSALS = [6, 19, 87, 59];
const LOSSES = ['unsent', 'lost-before', 'lost-after', 'lost-late'] as const;

function faults(random: SeededRandom, rate: number, calm: () => boolean): () => Fault {
  return () => {
    if (calm() || random.integer(100) >= rate) return { kind: 'fine' };
    if (random.integer(2) === 0) {
      const kind = LOSSES[random.integer(LOSSES.length)]!;
      return kind === 'lost-late' ? { kind, behind: random.integer(4) } : { kind };
    }
    return { kind: 'refused', errorCode: REFUSALS[random.integer(3)]! };
  };
}

function run(seed: number, rate: number, deliveryTimeout: number, moves: boolean): SenderUnderTest {
  const random = new SeededRandom(seed);
  let calm = false;
  const world = new SenderUnderTest({
    partitions: 3,
    brokers: 2,
    random,
    batchSize: 300,
    bufferMemory: 20_000,
    deliveryTimeout,
    delay: () => 1 + random.integer(20),
    fault: faults(random, rate, () => calm),
  });
  let epoch = 0;
  for (let step = 0; step < 150; step++) {
    for (let count = random.integer(8); count > 0; count--) world.send(random.integer(3), random.integer(60));
    if (moves && random.integer(15) === 0)
      world.lead([random.integer(2), random.integer(2), random.integer(2)], ++epoch);
    world.clock.advance(random.integer(10));
  }
  calm = true;
  world.clock.advance(100_000);
  return world;
}

function check(world: SenderUnderTest): void {
  for (const fate of world.fates)
    assert.equal(fate.times, 1, `record ${fate.value} was completed ${fate.times} times`);
  for (let partition = 0; partition < 3; partition++) {
    const log = world.log(partition);
    for (let at = 1; at < log.length; at++) {
      assert.ok(log[at]! > log[at - 1]!, `partition ${partition}: ${log[at]} follows ${log[at - 1]}`);
    }
  }
  for (const { stored, value } of world.fates) {
    if (stored !== undefined) assert.equal(world.log(stored.partition)[stored.offset], value);
  }
  assert.equal(world.memory.used, 0, 'all memory was released');
  assert.equal(world.sender.inFlight, 0);
}

test('an idempotent producer keeps order without duplicates despite lost requests, errors and leader changes', () => {
  fc.assert(
    fc.property(
      fc.nat(),
      fc.constantFrom(0, 5, 20, 50),
      fc.constantFrom(60, 300, 100_000),
      fc.boolean(),
      (seed, rate, deliveryTimeout, moves) => check(run(seed, rate, deliveryTimeout, moves)),
    ),
    { numRuns: 150 },
  );
});

test('stores no duplicates when brokers crash and remember only the last batch', () => {
  fc.assert(
    fc.property(fc.nat(), (seed) => {
      const random = new SeededRandom(seed);
      let calm = false;
      const world = new SenderUnderTest({
        random,
        batchSize: 300,
        delay: () => 1 + random.integer(20),
        fault: () => ({ kind: calm || random.integer(3) > 0 ? 'fine' : LOSSES[random.integer(3)]! }),
      });
      for (let step = 0; step < 200; step++) {
        for (let count = random.integer(8); count > 0; count--) world.send(0, random.integer(100));
        if (random.integer(10) === 0) world.brokers.crash();
        world.clock.advance(random.integer(10));
      }
      calm = true;
      world.clock.advance(100_000);
      assert.deepEqual(
        world.log(),
        world.fates.map(({ value }) => value),
      );
      for (const { stored, value } of world.fates)
        assert.ok(stored !== undefined && (stored.offset === -1 || stored.offset === value));
    }),
    { numRuns: 100 },
  );
});

test('delivers every record given enough time and only transient faults', () => {
  fc.assert(
    fc.property(fc.nat(), (seed) => {
      const random = new SeededRandom(seed);
      let calls = 0;
      const world = new SenderUnderTest({
        random,
        batchSize: 300,
        fault: () =>
          calls++ % 3 === 0 && calls < 200 ? { kind: LOSSES[calls % LOSSES.length]! } : { kind: 'fine' },
      });
      for (let step = 0; step < 300; step++) {
        world.send(0, random.integer(100));
        if (random.integer(4) === 0) world.clock.advance(1);
      }
      world.clock.advance(100_000);
      assert.deepEqual(
        world.log(),
        world.fates.map(({ value }) => value),
      );
      assert.ok(world.fates.every(({ stored, value }) => stored?.offset === value));
    }),
    { numRuns: 50 },
  );
});
