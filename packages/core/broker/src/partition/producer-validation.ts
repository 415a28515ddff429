// Validates batches and markers against a producer's state, as Kafka does (KIP-98, KIP-360, KIP-890).
//   batch    older epoch                              INVALID_PRODUCER_EPOCH
//            duplicate (same epoch and sequences)     the original's result
//            not the next sequence                    OUT_OF_ORDER_SEQUENCE_NUMBER
//            non-transactional, transaction open      INVALID_TXN_STATE
//   marker   older epoch (version 2: not newer)       INVALID_PRODUCER_EPOCH
//            older coordinator epoch                  TRANSACTION_COORDINATOR_FENCED
//
// A marker of transaction version 2 that ends an open transaction must have a newer epoch than the producer's
// entry. A new epoch starts at sequence 0. An unknown producer may start at any sequence.
// Invariants: a rejection changes no state, and a batch is never accepted after a sequence gap.
import { ErrorCode } from '@moldau/protocol';
import {
  addToSequence,
  batchBaseSequence,
  batchIsTransactional,
  batchLastOffsetDelta,
  batchProducerEpoch,
  batchProducerId,
} from '@moldau/protocol/records';
import type { TransactionMarker } from './transaction-marker.ts';

/** The producer fields of a batch header. */
export interface SequencedBatch {
  readonly producerId: number;
  readonly producerEpoch: number;
  /**
   * The sequence of the first record. It is -1 for a coordinator's batch of transactional offset commits. For
   * such a batch, only the epoch is checked.
   */
  readonly baseSequence: number;
  readonly lastOffsetDelta: number;
  readonly transactional: boolean;
}

export function readSequencedBatch(bytes: Uint8Array, position: number): SequencedBatch {
  return {
    producerId: batchProducerId(bytes, position),
    producerEpoch: batchProducerEpoch(bytes, position),
    baseSequence: batchBaseSequence(bytes, position),
    lastOffsetDelta: batchLastOffsetDelta(bytes, position),
    transactional: batchIsTransactional(bytes, position),
  };
}

export interface Rejection {
  readonly kind: 'rejected';
  readonly error: ErrorCode;
  readonly message: string;
}

export type SequenceCheck =
  | { readonly kind: 'next' }
  | { readonly kind: 'duplicate'; readonly original: BatchMetadata }
  | Rejection;

const NEXT: SequenceCheck = { kind: 'next' };
/** The largest producer epoch. At this epoch, the coordinator can no longer bump the epoch for a marker. */
export const MAX_PRODUCER_EPOCH = 32_767;
/**
 * Starting with this transaction version, a marker has a higher epoch than the batches of its transaction.
 */
const EPOCH_BUMPING_VERSION = 2;

/**
 * The state of a producer from the start of its transaction's verification until its first append in that
 * transaction.
 */
export interface Verification {
  /**
   * The lowest sequence that the producer has sent but that is not appended yet. The batch with this sequence
   * must be appended before any batch with a higher sequence.
   */
  readonly lowestSequence: number;
  /** True if the producer uses transaction version 2, in which each transaction has a new producer epoch. */
  readonly bumpsEpochs: boolean;
}

/**
 * Validates a batch against the producer's entry. A coordinator's batch has no sequence, so only its epoch is
 * checked.
 */
export function checkSequenced(
  entry: ProducerStateEntry | undefined,
  batch: SequencedBatch,
  verification?: Verification,
): SequenceCheck {
  const epochError = checkEpoch(entry, batch);
  if (epochError !== undefined) return epochError;
  const result = batch.baseSequence < 0 ? NEXT : checkSequence(entry, batch, verification);
  if (result.kind === 'next' && (entry?.transactionFirstOffset ?? -1) >= 0 && !batch.transactional) {
    return rejection(
      ErrorCode.INVALID_TXN_STATE,
      `Producer ${batch.producerId} sent a non-transactional batch while it has an open transaction.`,
    );
  }
  return result;
}

function checkSequence(
  entry: ProducerStateEntry | undefined,
  batch: SequencedBatch,
  verification: Verification | undefined,
): SequenceCheck {
  const sameEpoch = entry?.epoch === batch.producerEpoch;
  const duplicate = sameEpoch ? findDuplicate(entry, batch) : undefined;
  if (duplicate !== undefined) return { kind: 'duplicate', original: duplicate };
  if (verification !== undefined) {
    const { lowestSequence, bumpsEpochs } = verification;
    if (bumpsEpochs && batch.baseSequence !== 0 && (entry?.batches.length ?? 0) === 0)
      return outOfOrder(batch, 'its first batch in this partition must have sequence 0');
    if (batch.baseSequence > lowestSequence)
      return outOfOrder(batch, `the earlier sequence ${lowestSequence} was rejected and must be sent first`);
  }
  // Accept any sequence from an unknown producer, because its state might have expired or been deleted.
  if (entry === undefined) return NEXT;
  if (!sameEpoch)
    return batch.baseSequence === 0 ? NEXT : outOfOrder(batch, 'a new epoch must start at sequence 0');
  const last = entry.batches.at(-1);
  const expected = last === undefined ? 0 : addToSequence(last.lastSequence, 1);
  return batch.baseSequence === expected ? NEXT : outOfOrder(batch, `the expected sequence is ${expected}`);
}

function findDuplicate(entry: ProducerStateEntry, batch: SequencedBatch): BatchMetadata | undefined {
  const lastSequence = addToSequence(batch.baseSequence, batch.lastOffsetDelta);
  return entry.batches.find(
    (stored) => stored.firstSequence === batch.baseSequence && stored.lastSequence === lastSequence,
  );
}

/**
 * Returns an error if the marker's producer epoch or coordinator epoch is outdated. A marker is valid even if
 * the producer has no open transaction, because the marker's epoch is still needed to fence late batches.
 */
export function checkMarker(
  entry: ProducerStateEntry | undefined,
  marker: TransactionMarker,
): Rejection | undefined {
  if (entry === undefined) return undefined;
  const { producerId, producerEpoch, coordinatorEpoch, transactionVersion } = marker;
  const expectsEpochBump = transactionVersion >= EPOCH_BUMPING_VERSION;
  // An equal epoch is valid for a retried marker (no open transaction) and when the epoch is exhausted.
  const allowsEqualEpoch =
    producerEpoch === entry.epoch &&
    (entry.transactionFirstOffset < 0 || producerEpoch === MAX_PRODUCER_EPOCH);
  if (
    producerEpoch < entry.epoch ||
    (expectsEpochBump && producerEpoch === entry.epoch && !allowsEqualEpoch)
  ) {
    return rejection(
      ErrorCode.INVALID_PRODUCER_EPOCH,
      `A marker with epoch ${producerEpoch} cannot end a transaction of producer ${producerId}, which has written with epoch ${entry.epoch}.`,
    );
  }
  if (coordinatorEpoch < entry.coordinatorEpoch) {
    return rejection(
      ErrorCode.TRANSACTION_COORDINATOR_FENCED,
      `The marker for producer ${producerId} has coordinator epoch ${coordinatorEpoch}, which is ` +
        `older than the current coordinator epoch ${entry.coordinatorEpoch}.`,
    );
  }
  return undefined;
}

/** Returns an error if the batch's epoch is older than the producer's current epoch. */
export function checkEpoch(
  entry: ProducerStateEntry | undefined,
  batch: SequencedBatch,
): Rejection | undefined {
  if (entry === undefined || batch.producerEpoch >= entry.epoch) return undefined;
  return rejection(
    ErrorCode.INVALID_PRODUCER_EPOCH,
    `Producer ${batch.producerId} sent epoch ${batch.producerEpoch}, which is older than the ` +
      `current epoch ${entry.epoch}. Another instance has fenced it.`,
  );
}

function outOfOrder(batch: SequencedBatch, reason: string): Rejection {
  return rejection(
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    `Producer ${batch.producerId} (epoch ${batch.producerEpoch}) sent sequence ${batch.baseSequence}, but ${reason}.`,
  );
}

function rejection(error: ErrorCode, message: string): Rejection {
  return { kind: 'rejected', error, message };
}

/**
 * The number of recent batches retained per producer. Equals the maximum
 * `max.in.flight.requests.per.connection` of an idempotent producer.
 */
export const NUM_BATCHES_TO_RETAIN = 5;

export interface BatchMetadata {
  readonly firstSequence: number;
  readonly lastSequence: number;
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly timestamp: number;
}

export interface ProducerStateEntry {
  readonly epoch: number;
  /** The producer's latest batches, oldest first. At most `NUM_BATCHES_TO_RETAIN` are retained. */
  readonly batches: readonly BatchMetadata[];
  /** The broker time of the last append in milliseconds, for `producer.id.expiration.ms`. */
  readonly lastSeenMs: number;
  /** The max timestamp of the last batch or marker. */
  readonly lastTimestamp: number;
  /** The coordinator epoch of the last marker, or -1 if there was none. */
  readonly coordinatorEpoch: number;
  /** First offset of the open transaction, or -1. */
  readonly transactionFirstOffset: number;
  /**
   * The ID of the connection that sent the producer's latest batch (from `ProducerMemory.getClientId`), or
   * `NO_CLIENT`. Not persisted.
   */
  readonly client: number;
}
