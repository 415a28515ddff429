import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { ProducerMemory, ProducerStateManager } from './producer-state-manager.ts';

const MAX_BYTES = 500_000;
/** Assuming one batch per producer. */
const PRODUCERS_THAT_FIT = 1000;

/** Creates partitions that share `MAX_BYTES`. Every write is durable immediately. */
function setUp() {
  const clock = new SimulatedClock();
  const memory = new ProducerMemory(clock, MAX_BYTES);
  let offset = 0;
  return {
    clock,
    memory,
    partition: () => new ProducerStateManager(memory),
    write: (state: ProducerStateManager, producerId: number, connection: object, overrides = {}): void => {
      const sequence = (state.get(producerId)?.batches.at(-1)?.lastSequence ?? -1) + 1;
      const batch = {
        producerId,
        producerEpoch: 0,
        baseSequence: sequence,
        lastOffsetDelta: 0,
        transactional: false,
        ...overrides,
      };
      state.append(batch, offset, clock.now(), clock.now(), memory.getClientId(connection));
      offset += 1;
      state.onDurable(offset);
    },
  };
}

test('a client with unlimited producer IDs stays within the limit and evicts only its own entries', () => {
  const { clock, memory, partition, write } = setUp();
  const [quiet, attacked] = [partition(), partition()];
  const honest = {};
  for (const state of [quiet, attacked]) write(state, 1, honest);
  clock.advance(60_000);
  const greedy = {};
  for (let producerId = 10; producerId < 10 + 20 * PRODUCERS_THAT_FIT; producerId++) {
    clock.advance(1);
    write(attacked, producerId, greedy);
    assert.ok(memory.bytes <= MAX_BYTES, `${memory.bytes}`);
  }
  assert.ok(attacked.size > PRODUCERS_THAT_FIT / 2);
  assert.deepEqual([quiet.get(1)?.batches.length, attacked.get(1)?.batches.length], [1, 1]);
});

test('one write scans at most 1024 entries at the limit', () => {
  const clock = new SimulatedClock();
  const memory = new ProducerMemory(clock, 10 * MAX_BYTES);
  const state = new ProducerStateManager(memory);
  const entries = state.entries.bind(state);
  let scanned = 0;
  state.entries = function* () {
    for (const entry of entries()) {
      scanned += 1;
      yield entry;
    }
  };
  let maxScanned = 0;
  for (let producerId = 0; producerId < 20 * PRODUCERS_THAT_FIT; producerId++) {
    clock.advance(1);
    scanned = 0;
    const batch = { producerId, producerEpoch: 0, baseSequence: 0, lastOffsetDelta: 0, transactional: false };
    state.append(batch, producerId, 0, clock.now());
    state.onDurable(producerId + 1);
    maxScanned = Math.max(maxScanned, scanned);
    assert.ok(memory.bytes <= 10 * MAX_BYTES);
  }
  assert.ok(maxScanned > 0 && maxScanned <= 1024, `${maxScanned}`);
});

test('evicts the longest-idle producer among equal clients and then accepts any sequence from it', () => {
  const { clock, partition, write } = setUp();
  const state = partition();
  for (let producerId = 0; producerId <= PRODUCERS_THAT_FIT; producerId++) {
    write(state, producerId, {});
    clock.advance(1);
  }
  assert.deepEqual([state.get(0), state.get(PRODUCERS_THAT_FIT / 5)], [undefined, undefined]);
  assert.notEqual(state.get(PRODUCERS_THAT_FIT / 2), undefined);
  const later = { producerEpoch: 0, lastOffsetDelta: 0, transactional: false, baseSequence: 77 };
  assert.equal(state.check({ ...later, producerId: 0 }).kind, 'next');
});

test('never evicts a producer with an open transaction or a non-durable batch', () => {
  const { clock, memory, partition, write } = setUp();
  const [open, pending] = [partition(), partition()];
  for (let producerId = 0; producerId < PRODUCERS_THAT_FIT; producerId++) {
    write(open, producerId, open, { transactional: true });
    const batch = {
      producerId,
      producerEpoch: 0,
      baseSequence: 0,
      lastOffsetDelta: 0,
      transactional: false,
    };
    pending.append(batch, producerId, 0, clock.now(), memory.getClientId(open));
  }
  assert.deepEqual([open.size, pending.size], [PRODUCERS_THAT_FIT, PRODUCERS_THAT_FIT]);
  pending.onDurable(PRODUCERS_THAT_FIT);
  clock.advance(1);
  for (let producerId = 0; producerId < PRODUCERS_THAT_FIT; producerId++) write(partition(), producerId, {});
  assert.equal(open.size, PRODUCERS_THAT_FIT);
  assert.ok(pending.size < PRODUCERS_THAT_FIT);
});

test('releases the memory of discarded, expired and cleared entries', () => {
  const { memory, partition, write } = setUp();
  const [first, second, third] = [partition(), partition(), partition()];
  for (const state of [first, second]) write(state, 1, {});
  const batch = {
    producerId: 2,
    producerEpoch: 0,
    baseSequence: 0,
    lastOffsetDelta: 0,
    transactional: false,
  };
  third.append(batch, 0, 0, 0);
  third.discard(0);
  first.expire(Infinity);
  second.clear();
  assert.equal(memory.bytes, 0);
});
