// The state transitions of a transaction, as pure functions that mirror Kafka's TransactionMetadata. They
// assert that a transition is legal. Callers validate the request.
import assert from 'node:assert/strict';
import {
  EPOCH_BUMP_VERSION,
  isEpochExhausted,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  type TransactionMetadata,
} from './transaction.ts';
import { NO_PARTITIONS, withPartitions, type TopicPartitionList } from './transaction-partitions.ts';
import { isPrepared, type TransactionStatus } from './transaction-status.ts';

const PREDECESSORS: Readonly<Record<TransactionStatus, readonly TransactionStatus[]>> = {
  Empty: ['Empty', 'CompleteCommit', 'CompleteAbort'],
  Ongoing: ['Ongoing', 'Empty', 'CompleteCommit', 'CompleteAbort'],
  PrepareCommit: ['Ongoing'],
  PrepareAbort: ['Ongoing', 'Empty', 'CompleteCommit', 'CompleteAbort'],
  CompleteCommit: ['PrepareCommit'],
  CompleteAbort: ['PrepareAbort'],
  Dead: [],
  PrepareEpochFence: [],
};

function transitionTo(
  transaction: TransactionMetadata,
  status: TransactionStatus,
  nowMs: number,
  changes: Partial<TransactionMetadata>,
): TransactionMetadata {
  assert(
    PREDECESSORS[status].includes(transaction.status),
    `illegal transaction state transition from ${transaction.status} to ${status}`,
  );
  return {
    ...transaction,
    previousProducerId: transaction.producerId,
    lastUpdateMs: nowMs,
    ...changes,
    status,
    deadlineMs: status === 'Ongoing' ? transaction.deadlineMs : undefined,
  };
}

const withoutTransaction = (timeoutMs: number): Partial<TransactionMetadata> => ({
  timeoutMs,
  partitions: NO_PARTITIONS,
  startMs: -1,
});

/**
 * Bumps the epoch for InitProducerId, which fences all earlier producers of the ID.
 * @param expectedEpoch the epoch of a producer that is recovering from an error (KIP-360)
 * @returns undefined if another producer now owns the ID
 */
export function incrementProducerEpoch(
  transaction: TransactionMetadata,
  timeoutMs: number,
  expectedEpoch: number | undefined,
  nowMs: number,
): TransactionMetadata | undefined {
  const { producerEpoch, lastProducerEpoch } = transaction;
  const bump = (last: number): TransactionMetadata => {
    assert(!isEpochExhausted(producerEpoch), 'the producer epoch is exhausted');
    return transitionTo(transaction, 'Empty', nowMs, {
      ...withoutTransaction(timeoutMs),
      producerEpoch: producerEpoch + 1,
      lastProducerEpoch: last,
    });
  };
  if (expectedEpoch === undefined) return bump(NO_PRODUCER_EPOCH);
  if (producerEpoch === NO_PRODUCER_EPOCH || expectedEpoch === producerEpoch) return bump(producerEpoch);
  // A retry after a lost response.
  if (expectedEpoch === lastProducerEpoch)
    return transitionTo(transaction, 'Empty', nowMs, withoutTransaction(timeoutMs));
  return undefined;
}

/** Switches to a new producer ID for InitProducerId, when the epoch is exhausted. */
export const replaceProducerId = (
  transaction: TransactionMetadata,
  producerId: number,
  timeoutMs: number,
  keepLastEpoch: boolean,
  nowMs: number,
): TransactionMetadata =>
  transitionTo(transaction, 'Empty', nowMs, {
    ...withoutTransaction(timeoutMs),
    producerId,
    producerEpoch: 0,
    lastProducerEpoch: keepLastEpoch ? transaction.producerEpoch : NO_PRODUCER_EPOCH,
  });

export const addToTransaction = (
  transaction: TransactionMetadata,
  added: readonly TopicPartitionList[],
  clientTransactionVersion: number,
  nowMs: number,
): TransactionMetadata =>
  transitionTo(transaction, 'Ongoing', nowMs, {
    partitions: withPartitions(transaction.partitions, added),
    startMs: transaction.status === 'Ongoing' ? transaction.startMs : nowMs,
    clientTransactionVersion,
  });

/**
 * Moves to PrepareCommit or PrepareAbort. The outcome is final once the record is durable.
 * @param nextProducerId the ID that the producer uses next, or -1 to keep its current one
 */
export function prepareEnd(
  transaction: TransactionMetadata,
  status: 'PrepareCommit' | 'PrepareAbort',
  clientTransactionVersion: number,
  nextProducerId: number,
  nowMs: number,
): TransactionMetadata {
  const { producerEpoch } = transaction;
  const bumped =
    clientTransactionVersion >= EPOCH_BUMP_VERSION
      ? { producerEpoch: producerEpoch + 1, lastProducerEpoch: producerEpoch }
      : {};
  return transitionTo(transaction, status, nowMs, {
    ...bumped,
    nextProducerId,
    // An empty transaction starts and ends at the same time.
    startMs: transaction.status === 'Ongoing' ? transaction.startMs : nowMs,
    clientTransactionVersion,
  });
}

/**
 * Aborts a version 0 or 1 transaction on the coordinator's initiative, and bumps the epoch to fence its
 * producer.
 */
export const fenceAndAbort = (transaction: TransactionMetadata, nowMs: number): TransactionMetadata =>
  transitionTo(transaction, 'PrepareAbort', nowMs, {
    producerEpoch: transaction.producerEpoch + 1,
    lastProducerEpoch: NO_PRODUCER_EPOCH,
    nextProducerId: NO_PRODUCER_ID,
    clientTransactionVersion: 0,
  });

/** Moves to CompleteCommit or CompleteAbort after all markers are written. */
export function prepareComplete(transaction: TransactionMetadata, nowMs: number): TransactionMetadata {
  const { status, nextProducerId, clientTransactionVersion } = transaction;
  assert(isPrepared(status), 'only a prepared transaction can complete');
  const replaced = clientTransactionVersion >= EPOCH_BUMP_VERSION && nextProducerId !== NO_PRODUCER_ID;
  return transitionTo(transaction, status === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort', nowMs, {
    ...(replaced ? { producerId: nextProducerId, producerEpoch: 0 } : {}),
    nextProducerId: NO_PRODUCER_ID,
    partitions: NO_PARTITIONS,
  });
}
