// Validates batches and markers against a producer's state, as Kafka does (KIP-98, KIP-360, KIP-890).
//
//   batch    older epoch                              INVALID_PRODUCER_EPOCH
//            duplicate (same epoch and sequences)     the original's result
//            not the next sequence                    OUT_OF_ORDER_SEQUENCE_NUMBER
//            non-transactional, transaction open      INVALID_TXN_STATE
//   marker   older epoch (version 2: not newer)       INVALID_PRODUCER_EPOCH
//            older coordinator epoch                  TRANSACTION_COORDINATOR_FENCED
//
// A new epoch starts at sequence 0. An unknown producer may start at any sequence.
//
// Invariants: a rejection changes no state, and a batch is never accepted after a sequence gap.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { addToSequence } from '@moldau/protocol/records/batch-header.ts';
import type { BatchMetadata, ProducerStateEntry } from './producer-state.ts';
import type { SequencedBatch } from './sequenced-batch.ts';
import type { TransactionMarker } from './transaction-marker.ts';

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
/** At this epoch, the coordinator can no longer bump the epoch for a marker. */
const MAX_PRODUCER_EPOCH = 32_767;
/** From this transaction version on, a marker has a higher epoch than the batches of its transaction. */
const EPOCH_BUMPING_VERSION = 2;

/** The state of a producer from its verification until its first append. */
export interface Verification {
  /** The lowest sequence that was submitted or rejected. A higher one must not be appended first. */
  readonly lowestSequence: number;
  /** True if the transaction uses version 2. */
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
  const fenced = checkEpoch(entry, batch);
  if (fenced !== undefined) return fenced;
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
  const repeated = sameEpoch ? findDuplicate(entry, batch) : undefined;
  if (repeated !== undefined) return { kind: 'duplicate', original: repeated };
  if (verification !== undefined) {
    const { lowestSequence, bumpsEpochs } = verification;
    if (bumpsEpochs && batch.baseSequence !== 0 && (entry?.batches.length ?? 0) === 0)
      return outOfOrder(batch, 'its first batch in this partition must have sequence 0');
    if (batch.baseSequence > lowestSequence)
      return outOfOrder(batch, `the earlier sequence ${lowestSequence} was rejected and must be sent first`);
  }
  // Accept any sequence from an unknown producer, whose state may have been deleted or expired.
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
 * Returns an error if the marker is fenced. A marker without an open transaction is valid, because its epoch
 * still fences.
 */
export function checkMarker(
  entry: ProducerStateEntry | undefined,
  marker: TransactionMarker,
): Rejection | undefined {
  if (entry === undefined) return undefined;
  const { producerId, producerEpoch, coordinatorEpoch, transactionVersion } = marker;
  const bumped = transactionVersion >= EPOCH_BUMPING_VERSION;
  // An equal epoch is valid for a retried marker (no open transaction) and when the epoch is exhausted.
  const repeated =
    producerEpoch === entry.epoch &&
    (entry.transactionFirstOffset < 0 || producerEpoch === MAX_PRODUCER_EPOCH);
  if (producerEpoch < entry.epoch || (bumped && producerEpoch === entry.epoch && !repeated)) {
    return rejection(
      ErrorCode.INVALID_PRODUCER_EPOCH,
      `A marker with epoch ${producerEpoch} cannot end a transaction of producer ${producerId}, which has written with epoch ${entry.epoch}.`,
    );
  }
  if (coordinatorEpoch < entry.coordinatorEpoch) {
    return rejection(
      ErrorCode.TRANSACTION_COORDINATOR_FENCED,
      `The marker for producer ${producerId} has coordinator epoch ${coordinatorEpoch}, which is ` + `older than the current coordinator epoch ${entry.coordinatorEpoch}.`,
    );
  }
  return undefined;
}

/** Returns an error if the batch's epoch is older than the producer's current epoch. */
export function checkEpoch(entry: ProducerStateEntry | undefined, batch: SequencedBatch): Rejection | undefined {
  if (entry === undefined || batch.producerEpoch >= entry.epoch) return undefined;
  return rejection(
    ErrorCode.INVALID_PRODUCER_EPOCH,
    `Producer ${batch.producerId} sent epoch ${batch.producerEpoch}, which is older than the ` + `current epoch ${entry.epoch}. Another instance has fenced it.`,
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
