import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { SCHEMA_REGISTRY_PRODUCER_ID } from '@moldau/protocol/records';
import fc from 'fast-check';
import { decodeProducerSnapshot, encodeProducerSnapshot } from './producer-snapshot.ts';
import { ProducerStateManager } from './producer-state-manager.ts';
import { NUM_BATCHES_TO_RETAIN, type SequencedBatch } from './producer-validation.ts';

function batch(baseSequence: number, count = 1, producerEpoch = 0, producerId = 7): SequencedBatch {
  return { producerId, producerEpoch, baseSequence, lastOffsetDelta: count - 1, transactional: false };
}

/** Checks and appends the batches in order, and returns the next offset. */
function appendAll(state: ProducerStateManager, batches: readonly SequencedBatch[], from = 0): number {
  let offset = from;
  for (const sent of batches) {
    assert.equal(state.check(sent).kind, 'next');
    state.append(sent, offset, 1000 + offset, 5000);
    offset += sent.lastOffsetDelta + 1;
  }
  return offset;
}

function expectError(state: ProducerStateManager, sent: SequencedBatch): number {
  const result = state.check(sent);
  assert.equal(result.kind, 'rejected');
  return result.error;
}

test('accepts consecutive sequences and rejects a gap', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(0, 3), batch(3, 2)]);
  assert.equal(state.check(batch(5)).kind, 'next');
  assert.equal(expectError(state, batch(6)), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  assert.equal(expectError(state, batch(4)), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
});

test('detects a duplicate of each of the last five batches and returns its offset', () => {
  const state = new ProducerStateManager();
  const batches = Array.from({ length: 8 }, (_, i) => batch(i * 2, 2));
  appendAll(state, batches, 100);
  for (const [i, sent] of batches.entries()) {
    const result = state.check(sent);
    if (i < batches.length - NUM_BATCHES_TO_RETAIN) assert.equal(result.kind, 'rejected');
    else {
      assert.equal(result.kind, 'duplicate');
      assert.equal(result.original.baseOffset, 100 + i * 2);
    }
  }
});

test('an unknown producer may start at any sequence, a new epoch starts at 0, and an old epoch is fenced', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(41)]);
  assert.equal(expectError(state, batch(3, 1, 1)), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  appendAll(state, [batch(0, 1, 1)], 1);
  assert.equal(expectError(state, batch(42, 1, 0)), ErrorCode.INVALID_PRODUCER_EPOCH);
});

test('sequences wrap from 2^31 - 1 to 0', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(0x7fff_fffe, 2), batch(0, 3)]);
  assert.equal(state.check(batch(0x7fff_fffe, 2)).kind, 'duplicate');
  const across = new ProducerStateManager();
  appendAll(across, [batch(0x7fff_ffff, 3)]);
  assert.equal(across.get(7)?.batches[0]?.lastSequence, 1);
  assert.equal(across.check(batch(2)).kind, 'next');
});

test('a discard restores exactly the durable state', () => {
  fc.assert(
    fc.property(
      fc.array(fc.record({ id: fc.integer({ min: 0, max: 2 }), bump: fc.boolean() }), { maxLength: 30 }),
      fc.nat(),
      (steps, pick) => {
        const state = new ProducerStateManager();
        const expected = new ProducerStateManager();
        const durable = steps.length === 0 ? 0 : pick % (steps.length + 1);
        const next = new Map<number, { sequence: number; epoch: number }>();
        for (const [offset, step] of steps.entries()) {
          const position = next.get(step.id) ?? { sequence: 0, epoch: 0 };
          if (step.bump) Object.assign(position, { sequence: 0, epoch: position.epoch + 1 });
          const sent = batch(position.sequence, 1, position.epoch, step.id);
          state.append(sent, offset, offset, 1);
          if (offset < durable) expected.append(sent, offset, offset, 1);
          if (offset + 1 === durable) state.onDurable(durable);
          next.set(step.id, { sequence: position.sequence + 1, epoch: position.epoch });
        }
        state.discard(durable);
        assert.deepEqual(new Map(state.entries()), new Map(expected.entries()));
      },
    ),
  );
});

test('expires idle producers unless they have a non-durable append', () => {
  const state = new ProducerStateManager();
  state.append(batch(0, 1, 0, 1), 0, 0, 100);
  state.onDurable(1);
  state.append(batch(0, 1, 0, 2), 1, 0, 100);
  assert.equal(state.expire(200), 1);
  assert.deepEqual(
    [...state.entries()].map(([id]) => id),
    [2],
  );
});

test('a snapshot restores the whole window, and a corrupt one is rejected', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(0, 3), batch(3, 2), batch(5), batch(0x10, 4, 0, 9)], 50);
  const bytes = encodeProducerSnapshot(state) as Uint8Array;
  const read = decodeProducerSnapshot(bytes);
  assert.deepEqual(read?.get(7)?.batches, state.get(7)?.batches);
  assert.deepEqual([...(read?.keys() ?? [])], [7, 9]);
  fc.assert(
    fc.property(fc.nat({ max: bytes.length * 8 - 1 }), (bit) => {
      const corrupt = Uint8Array.from(bytes);
      corrupt[bit >> 3] = (corrupt[bit >> 3] as number) ^ (1 << (bit & 7));
      assert.equal(decodeProducerSnapshot(corrupt), undefined);
    }),
  );
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (noise) => decodeProducerSnapshot(noise) === undefined),
  );
});

test('a Kafka snapshot without the trailer restores the last batch', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(0, 3), batch(3, 2)], 10);
  const ours = Buffer.from(encodeProducerSnapshot(state) as Uint8Array);
  const kafka = Buffer.from(ours.subarray(0, 6 + 4 + 46));
  const other = new ProducerStateManager();
  appendAll(other, [batch(3, 2)], 13);
  // The CRC covers the whole file, so recompute it after truncating.
  kafka.writeUInt32BE(referenceCrc32c(kafka.subarray(6)), 2);
  const entry = decodeProducerSnapshot(kafka)?.get(7);
  assert.deepEqual(
    entry?.batches.map(({ firstSequence, lastSequence, baseOffset, lastOffset }) => [
      firstSequence,
      lastSequence,
      baseOffset,
      lastOffset,
    ]),
    [[3, 4, 13, 14]],
  );
});

/** A bitwise implementation, deliberately independent of the library under test. */
function referenceCrc32c(bytes: Uint8Array): number {
  let crc = 0xffff_ffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ 0x82f6_3b78;
  }
  return (crc ^ 0xffff_ffff) >>> 0;
}

test('a producer with an open transaction expires only after its marker is durable', () => {
  const state = new ProducerStateManager();
  const transactional = { ...batch(0), transactional: true };
  state.append(transactional, 0, 1000, 1000);
  state.onDurable(1);
  assert.equal(state.expire(1_000_000), 0);
  const marker = { producerId: 7, producerEpoch: 1, coordinatorEpoch: 2, committed: false };
  assert.deepEqual(state.appendMarker(marker, 1, 1500, 1500), {
    producerId: 7,
    firstOffset: 0,
    lastOffset: 1,
    lastStableOffset: 2,
  });
  assert.equal(state.expire(1_000_000), 0, 'its marker is not durable');
  state.onDurable(2);
  assert.equal(state.expire(1_000_000), 1);
});

test('an aborted transaction records the first offset of the oldest open transaction as its last stable offset', () => {
  const state = new ProducerStateManager();
  for (const producerId of [7, 8, 9])
    state.append({ ...batch(0, 1, 0, producerId), transactional: true }, producerId, 0, 0);
  const aborted = (producerId: number, offset: number) =>
    state.appendMarker({ producerId, producerEpoch: 0, coordinatorEpoch: 0, committed: false }, offset, 0, 0)
      ?.lastStableOffset;
  assert.deepEqual([aborted(8, 10), aborted(7, 11), aborted(9, 12), aborted(7, 13)], [7, 9, 13, undefined]);
});

test('a snapshot preserves open transactions and coordinator epochs', () => {
  const state = new ProducerStateManager();
  state.append({ ...batch(0), transactional: true }, 5, 1000, 1000);
  const marker = { producerId: 8, producerEpoch: 4, coordinatorEpoch: 9, committed: true };
  state.appendMarker(marker, 6, 1100, 1100);
  const restored = new ProducerStateManager();
  for (const [id, entry] of decodeProducerSnapshot(encodeProducerSnapshot(state)!)!) restored.load(id, entry);
  assert.deepEqual([...restored.entries()], [...state.entries()]);
  assert.equal(restored.transactions.firstUnstableOffset, 5);
});

test('later batches of an unknown producer cannot overtake a discarded or rejected first batch', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(3), batch(4)]);
  state.discard(0);
  assert.equal(expectError(state, batch(5)), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  state.onAppendRejected(batch(3));
  assert.equal(expectError(state, batch(4)), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  appendAll(state, [batch(3), batch(4), batch(5)]);
  assert.equal(state.check(batch(7, 1, 0, 8)).kind, 'next', 'other producers may start at any sequence');
});

test('a batch with the first sequence of a stored one is no duplicate if it has more records', () => {
  const state = new ProducerStateManager();
  appendAll(state, [batch(0, 2)]);
  assert.equal(expectError(state, batch(0, 3)), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
});

test('a batch of a new epoch is no duplicate of a batch of the epoch before', () => {
  appendAll(new ProducerStateManager(), [batch(0), batch(1), batch(0, 1, 1), batch(1, 1, 1)]);
});

test("never expires the schema registry's producer, whose sequence fences a paused registry", () => {
  const state = new ProducerStateManager();
  state.onDurable(appendAll(state, [batch(0, 1, 0, SCHEMA_REGISTRY_PRODUCER_ID), batch(0)]));
  state.expire(Infinity);
  assert.deepEqual([...new Map(state.entries()).keys()], [SCHEMA_REGISTRY_PRODUCER_ID]);
});

test('a former coordinator cannot end the next transaction of a producer', () => {
  const state = new ProducerStateManager();
  const marker = { producerId: 7, producerEpoch: 0, committed: true, transactionVersion: 0 };
  state.appendMarker({ ...marker, coordinatorEpoch: 5 }, 0, 0, 0);
  appendAll(state, [{ ...batch(0), transactional: true }], 1);
  assert.equal(
    state.checkMarker({ ...marker, coordinatorEpoch: 4 })?.error,
    ErrorCode.TRANSACTION_COORDINATOR_FENCED,
  );
});

test('an open transaction spares only its own epoch the verification by the coordinator', () => {
  const state = new ProducerStateManager();
  appendAll(state, [{ ...batch(0), transactional: true }]);
  assert.deepEqual([state.isInTransaction(7, 0), state.isInTransaction(7, 1)], [true, false]);
});
