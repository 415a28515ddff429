// The immutable state of a transactional ID: its producer and its current transaction. The transitions are
// pure functions that mirror Kafka's TransactionMetadata. They assert that a transition is legal, so callers
// must validate the request.
//
//   (none), Empty, Complete*     --InitProducerId-------------------->  Empty
//   Empty, Ongoing, Complete*    --AddPartitionsToTxn---------------->  Ongoing
//   Ongoing                      --EndTxn (commit)------------------->  PrepareCommit
//   Ongoing                      --EndTxn (abort), timeout, fencing-->  PrepareAbort
//   Empty, Complete*             --EndTxn (abort), v5 and later------>  PrepareAbort
//   PrepareCommit, PrepareAbort  --all markers durable--------------->  CompleteCommit, CompleteAbort
//
// Dead and PrepareEpochFence are transient states in Kafka. Moldau never enters them, because it needs only
// one step to expire an ID or to fence a producer. They are still valid ListTransactions filters.
import assert from 'node:assert/strict';

/** The immutable set of a transaction's partitions, by topic, in insertion order. */
export type TransactionPartitions = ReadonlyMap<string, ReadonlySet<number>>;

export const NO_PARTITIONS: TransactionPartitions = new Map();

/** A topic's partitions, in the form that requests use. */
export interface TopicPartitionList {
  readonly name: string;
  readonly partitions: readonly number[];
}

export const hasPartition = (partitions: TransactionPartitions, topic: string, partition: number): boolean =>
  partitions.get(topic)?.has(partition) === true;

/** Whether `partitions` already contains all of `added`. */
export const hasAll = (partitions: TransactionPartitions, added: readonly TopicPartitionList[]): boolean =>
  added.every((topic) =>
    topic.partitions.every((partition) => hasPartition(partitions, topic.name, partition)),
  );

export function withPartitions(
  partitions: TransactionPartitions,
  added: readonly TopicPartitionList[],
): TransactionPartitions {
  const all = new Map(partitions);
  for (const topic of added)
    all.set(topic.name, new Set([...(all.get(topic.name) ?? []), ...topic.partitions]));
  return all;
}

/** The states of a transaction. Their names and positions match Kafka's names and state IDs. */
export const TRANSACTION_STATUSES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'Dead',
  'PrepareEpochFence',
] as const;

export type TransactionStatus = (typeof TRANSACTION_STATUSES)[number];

/** Returns the state's ID in `__transaction_state` records. */
export const statusNumber = (status: TransactionStatus): number => TRANSACTION_STATUSES.indexOf(status);

/**
 * Whether the outcome is decided but the markers are not all written. The transaction cannot change until
 * they are written.
 */
export const isPrepared = (status: TransactionStatus): status is 'PrepareCommit' | 'PrepareAbort' =>
  status === 'PrepareCommit' || status === 'PrepareAbort';

export const isComplete = (status: TransactionStatus): status is 'CompleteCommit' | 'CompleteAbort' =>
  status === 'CompleteCommit' || status === 'CompleteAbort';

export const NO_PRODUCER_ID = -1;
export const NO_PRODUCER_EPOCH = -1;

/** The highest epoch. It is never issued to a producer, so that every producer can still be fenced. */
const MAX_PRODUCER_EPOCH = 32_767;

/**
 * The timeout value that marks a transaction as driven by an external coordinator (KIP-939). Such a
 * transaction never times out.
 */
export const NO_TIMEOUT = 2_147_483_647;

/** The `transaction.version` from which ending a transaction bumps the producer epoch (KIP-890). */
export const EPOCH_BUMP_VERSION = 2;

export interface TransactionMetadata {
  readonly transactionalId: string;
  readonly producerId: number;
  /**
   * The producer ID before the last transition. Differs from `producerId` only if that transition replaced
   * the ID.
   */
  readonly previousProducerId: number;
  /**
   * If the epoch is exhausted, the producer ID to switch to when the prepared transaction completes.
   * Otherwise -1.
   */
  readonly nextProducerId: number;
  /** The producer's current epoch, or -1 before the first InitProducerId. */
  readonly producerEpoch: number;
  /**
   * The epoch before the last bump, which is used to recognize a retried InitProducerId. It is -1 if there is
   * no such epoch to accept. Not persisted, as in Kafka.
   */
  readonly lastProducerEpoch: number;
  readonly timeoutMs: number;
  readonly status: TransactionStatus;
  readonly partitions: TransactionPartitions;
  /** The transaction's start time in milliseconds since the Unix epoch, or -1 if there is no transaction. */
  readonly startMs: number;
  readonly lastUpdateMs: number;
  /** The `transaction.version` that the client uses for this transaction. */
  readonly clientTransactionVersion: number;
  /**
   * The monotonic time at which the transaction times out. Undefined if no transaction is open or it has no
   * timeout. Not persisted.
   */
  readonly deadlineMs: number | undefined;
}

/** Creates the state of a new transactional ID. */
export const newTransaction = (
  transactionalId: string,
  producerId: number,
  timeoutMs: number,
  nowMs: number,
): TransactionMetadata => ({
  transactionalId,
  producerId,
  previousProducerId: NO_PRODUCER_ID,
  nextProducerId: NO_PRODUCER_ID,
  producerEpoch: NO_PRODUCER_EPOCH,
  lastProducerEpoch: NO_PRODUCER_EPOCH,
  timeoutMs,
  status: 'Empty',
  partitions: NO_PARTITIONS,
  startMs: -1,
  lastUpdateMs: nowMs,
  clientTransactionVersion: 0,
  deadlineMs: undefined,
});

/** Whether another bump would reach the maximum epoch, which is reserved for fencing. */
export const isEpochExhausted = (epoch: number): boolean => epoch >= MAX_PRODUCER_EPOCH - 1;

/** The highest epoch that a producer can have before its ID is replaced. */
export const LAST_USABLE_EPOCH: number = MAX_PRODUCER_EPOCH - 1;

const VALID_PREVIOUS_STATUSES: Readonly<Record<TransactionStatus, readonly TransactionStatus[]>> = {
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
    VALID_PREVIOUS_STATUSES[status].includes(transaction.status),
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
 * Bumps the epoch for InitProducerId, which fences all earlier producers with this transactional ID.
 * @param expectedEpoch the epoch of a producer that is recovering from an error (KIP-360)
 * @returns undefined if another producer now owns the transactional ID
 */
export function incrementProducerEpoch(
  transaction: TransactionMetadata,
  timeoutMs: number,
  expectedEpoch: number | undefined,
  nowMs: number,
): TransactionMetadata | undefined {
  const { producerEpoch, lastProducerEpoch } = transaction;
  const bump = (previousEpoch: number): TransactionMetadata => {
    assert(!isEpochExhausted(producerEpoch), 'the producer epoch is exhausted');
    return transitionTo(transaction, 'Empty', nowMs, {
      ...withoutTransaction(timeoutMs),
      producerEpoch: producerEpoch + 1,
      lastProducerEpoch: previousEpoch,
    });
  };
  if (expectedEpoch === undefined) return bump(NO_PRODUCER_EPOCH);
  if (producerEpoch === NO_PRODUCER_EPOCH || expectedEpoch === producerEpoch) return bump(producerEpoch);
  // The producer is retrying after a lost response, so the epoch has already been bumped.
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
    // An aborted empty transaction has no start time yet, so it starts now.
    startMs: transaction.status === 'Ongoing' ? transaction.startMs : nowMs,
    clientTransactionVersion,
  });
}

/**
 * Aborts a transaction on the coordinator's initiative when `transaction.version` is 0 or 1. Bumps the epoch
 * to fence the producer.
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

const TRANSACTION_BYTES = 600;
/** Estimated size of one topic's partition set. */
const TOPIC_BYTES = 240;
const PARTITION_BYTES = 30;

/**
 * Estimates the memory used by a transactional ID and its transaction. The estimate includes the ID's length,
 * which can reach 32 KB, and the transaction's partitions, whose number is unbounded.
 */
export function transactionBytes(transaction: TransactionMetadata | undefined): number {
  if (transaction === undefined) return 0;
  let bytes = TRANSACTION_BYTES + transaction.transactionalId.length;
  for (const [topic, partitions] of transaction.partitions)
    bytes += TOPIC_BYTES + topic.length + partitions.size * PARTITION_BYTES;
  return bytes;
}
