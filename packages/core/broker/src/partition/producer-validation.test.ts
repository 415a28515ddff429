import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  checkMarker,
  checkSequenced,
  type ProducerStateEntry,
  type SequencedBatch,
  type Verification,
} from './producer-validation.ts';
import type { TransactionMarker } from './transaction-marker.ts';

function entry(changes: Partial<ProducerStateEntry> = {}): ProducerStateEntry {
  const batch = { firstSequence: 0, lastSequence: 4, baseOffset: 0, lastOffset: 4, timestamp: 0 };
  return {
    epoch: 3,
    batches: [batch],
    lastSeenMs: 0,
    lastTimestamp: 0,
    coordinatorEpoch: 5,
    transactionFirstOffset: 0,
    client: 0,
    ...changes,
  };
}

function batch(baseSequence: number, changes: Partial<SequencedBatch> = {}): SequencedBatch {
  return {
    producerId: 7,
    producerEpoch: 3,
    baseSequence,
    lastOffsetDelta: 0,
    transactional: true,
    ...changes,
  };
}

function check(
  existing: ProducerStateEntry | undefined,
  sent: SequencedBatch,
  verification?: Verification,
): string | number {
  const { kind, ...rest } = checkSequenced(existing, sent, verification);
  return 'error' in rest ? rest.error : kind;
}

function markerError(
  existing: ProducerStateEntry | undefined,
  changes: Partial<TransactionMarker>,
): number | undefined {
  const marker = {
    producerId: 7,
    producerEpoch: 3,
    coordinatorEpoch: 5,
    committed: true,
    transactionVersion: 1,
  };
  return checkMarker(existing, { ...marker, ...changes })?.error;
}

test('rejects a non-transactional batch during an open transaction, even with a newer epoch', () => {
  assert.equal(check(entry(), batch(5, { transactional: false })), ErrorCode.INVALID_TXN_STATE);
  assert.equal(
    check(entry(), batch(0, { transactional: false, producerEpoch: 4 })),
    ErrorCode.INVALID_TXN_STATE,
  );
  assert.equal(check(entry({ transactionFirstOffset: -1 }), batch(5, { transactional: false })), 'next');
});

test('after a marker bumps the epoch, the first batch must have sequence 0', () => {
  const ended = entry({ epoch: 4, batches: [], transactionFirstOffset: -1 });
  assert.equal(check(ended, batch(5, { producerEpoch: 4 })), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  assert.equal(check(ended, batch(0, { producerEpoch: 4 })), 'next');
  assert.equal(
    check(ended, batch(5)),
    ErrorCode.INVALID_PRODUCER_EPOCH,
    'a batch of the ended transaction is fenced',
  );
});

test("checks only the epoch of a coordinator's batch", () => {
  assert.equal(check(entry(), batch(-1)), 'next');
  assert.equal(check(entry(), batch(-1, { producerEpoch: 2 })), ErrorCode.INVALID_PRODUCER_EPOCH);
});

test('rejects later batches of an unknown producer whose first batch was rejected', () => {
  const first = { lowestSequence: 4, bumpsEpochs: false };
  assert.equal(check(undefined, batch(4), first), 'next');
  assert.equal(check(undefined, batch(5), first), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  assert.equal(check(undefined, batch(5)), 'next');
});

test('under transaction version 2 the first batch in a partition has sequence 0', () => {
  const verification = { lowestSequence: 4, bumpsEpochs: true };
  assert.equal(check(undefined, batch(4), verification), ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  assert.equal(check(undefined, batch(0), { ...verification, lowestSequence: 0 }), 'next');
});

test('detects a duplicate regardless of a pending verification', () => {
  assert.equal(
    check(entry(), batch(0, { lastOffsetDelta: 4 }), { lowestSequence: 0, bumpsEpochs: true }),
    'duplicate',
  );
});

test('rejects a marker with an older epoch, and a version 2 marker with an equal epoch', () => {
  assert.equal(markerError(entry(), { producerEpoch: 2 }), ErrorCode.INVALID_PRODUCER_EPOCH);
  assert.equal(markerError(entry(), {}), undefined);
  assert.equal(markerError(entry(), { transactionVersion: 2 }), ErrorCode.INVALID_PRODUCER_EPOCH);
  assert.equal(markerError(entry(), { transactionVersion: 2, producerEpoch: 4 }), undefined);
});

test('accepts a retried version 2 marker only while no transaction is open', () => {
  const ended = entry({ epoch: 4, batches: [], transactionFirstOffset: -1 });
  const retry = { transactionVersion: 2, producerEpoch: 4 };
  assert.equal(markerError(ended, retry), undefined);
  assert.equal(markerError({ ...ended, transactionFirstOffset: 9 }, retry), ErrorCode.INVALID_PRODUCER_EPOCH);
});

test('accepts a marker with an equal epoch when the epoch is exhausted', () => {
  const last = { transactionVersion: 2, producerEpoch: 32_767 };
  assert.equal(markerError(entry({ epoch: 32_767 }), last), undefined);
});

test('fences an older coordinator and accepts a marker for an unknown producer', () => {
  assert.equal(markerError(entry(), { coordinatorEpoch: 4 }), ErrorCode.TRANSACTION_COORDINATOR_FENCED);
  assert.equal(markerError(entry(), { coordinatorEpoch: 6 }), undefined);
  assert.equal(markerError(undefined, { coordinatorEpoch: 0 }), undefined);
});
