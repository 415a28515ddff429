// The immutable state of a transactional ID: its producer and its current transaction.
import { NO_PARTITIONS } from './transaction-partitions.ts';
import type { TransactionPartitions } from './transaction-partitions.ts';
import type { TransactionStatus } from './transaction-status.ts';

export const NO_PRODUCER_ID = -1;
export const NO_PRODUCER_EPOCH = -1;

/** Never issued to a producer, so that every producer can still be fenced. */
const MAX_PRODUCER_EPOCH = 32_767;

/** The timeout of a transaction that an external coordinator drives (KIP-939). It never expires. */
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
  /** The producer ID to switch to when a prepared transaction completes with an exhausted epoch, else -1. */
  readonly nextProducerId: number;
  /** -1 before the first InitProducerId. */
  readonly producerEpoch: number;
  /** The epoch before the last bump that the producer requested, or -1. Not persisted, as in Kafka. */
  readonly lastProducerEpoch: number;
  readonly timeoutMs: number;
  readonly status: TransactionStatus;
  readonly partitions: TransactionPartitions;
  /** The transaction's start time in milliseconds since the Unix epoch, or -1 if there is no transaction. */
  readonly startMs: number;
  readonly lastUpdateMs: number;
  /** The `transaction.version` that the client uses for this transaction. */
  readonly clientTransactionVersion: number;
  /** The monotonic time at which the transaction times out, or undefined if it cannot. Not persisted. */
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
