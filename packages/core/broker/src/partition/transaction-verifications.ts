// Holds back the first batch of a transaction until the coordinator has verified that the partition is in the
// transaction, or has added it (KIP-890). This prevents hanging transactions that the coordinator does not
// know about.
//
// A batch that continues an open transaction is appended directly. Otherwise the partition sends one request
// to the coordinator, and later batches of the producer queue up. The response applies to all queued batches:
// - Success: the batches are appended.
// - CONCURRENT_TRANSACTIONS: the markers of the previous transaction are still being written. The partition
//   retries after a short delay, which is faster than the producer's own backoff.
// - Any other error: the batches are rejected with that error.
//
// If a marker is appended while the request is in flight, a successful response is no longer valid, and the
// batches fail with INVALID_TXN_STATE. With transaction version 2, the batches are verified again instead. In
// that version the marker must belong to the previous transaction, because a marker of the current
// transaction would fence the batches with a newer epoch.
//
// The lowest submitted sequence is retained until a batch is appended. If an unknown producer's first batch
// fails verification, a later batch must not be appended in its place.
//
// Invariants:
// - A producer's batches are appended in arrival order.
// - A response is used only if no marker was appended since the request.
// - This state is not part of the log and is never rolled back.
import { ErrorCode } from '@moldau/protocol';
import { PendingProducerLimit } from './pending-producers.ts';
import type { SequencedBatch, Verification } from './producer-validation.ts';

/**
 * Maximum number of a producer's batches queued for one verification. This is well above an idempotent
 * producer's `max.in.flight.requests.per.connection`.
 */
export const MAX_QUEUED_BATCHES = 32;

/** The error message for a batch whose transaction ended before it could be appended. */
export const TRANSACTION_ENDED_MESSAGE =
  'The transaction ended in this partition after it was verified and before the batch was appended.';
const NEVER_VERIFIED: Verified = () => false;

/**
 * The operations that the partition needs in order to verify a batch's transaction with the transaction
 * coordinator.
 */
export interface TransactionGate {
  /**
   * Sends the verification request. Resolves with NONE, or with the error to return to the producer. Never
   * rejects.
   */
  verify(): Promise<ErrorCode>;
  /**
   * Called on CONCURRENT_TRANSACTIONS. Resolves when it is time to retry. Returns undefined if the retry
   * deadline has passed.
   */
  backoff(): Promise<void> | undefined;
  /**
   * Whether this broker is still the partition's leader. Leadership can change while the verification request
   * is in flight.
   */
  isLeader(): boolean;
  /**
   * True if the producer uses transaction version 2, in which each transaction has a new epoch and starts at
   * sequence 0.
   */
  readonly bumpsEpochs: boolean;
}

/** A batch whose transaction has to be verified first. */
export interface UnverifiedBatch {
  readonly batch: SequencedBatch;
  readonly gate: TransactionGate;
  /**
   * Called once with the result. If `error` is NONE, the caller may append the batch for as long as
   * `verified()` returns true. With any other error, the caller must reject the batch.
   */
  onVerified(error: ErrorCode, message: string | null, verified: Verified): void;
}

/** Returns true while no marker has ended the verified transaction. */
export type Verified = () => boolean;

interface ProducerVerification extends Verification {
  epoch: number;
  lowestSequence: number;
  bumpsEpochs: boolean;
  readonly createdMs: number;
  /**
   * The batches that wait for the response, in arrival order. The first batch triggered the request. Empty if
   * no request is in flight.
   */
  waiting: UnverifiedBatch[];
  /**
   * The number of batches at the front of `waiting` that arrived before `isInvalidated` was set. The response
   * applies only to these batches.
   */
  coveredCount: number;
  /**
   * True once a batch or marker of the producer has been appended, or this entry has been evicted. The
   * in-flight response does not apply to batches that arrive afterwards.
   */
  isInvalidated: boolean;
}

export class TransactionVerifications {
  readonly #byProducer = new Map<number, ProducerVerification>();
  /** Whether a transaction of the batch's epoch is open in the partition. */
  readonly #continuesTransaction: (batch: SequencedBatch) => boolean;
  #limit: PendingProducerLimit;

  /** @param limit the entry limit shared by all partitions */
  constructor(
    continuesTransaction: (batch: SequencedBatch) => boolean,
    limit = new PendingProducerLimit(Infinity),
  ) {
    this.#continuesTransaction = continuesTransaction;
    this.#limit = limit;
  }

  /** Returns the verification state that the producer's next batch must be checked against, if any. */
  get(producerId: number): Verification | undefined {
    const existing = this.#byProducer.get(producerId);
    return existing?.isInvalidated === false ? existing : undefined;
  }

  /**
   * Verifies the batch's transaction, and passes the result to `onVerified`. That call is synchronous if the
   * batch continues an open transaction.
   */
  verify(unverified: UnverifiedBatch, nowMs: number): void {
    const { batch, gate } = unverified;
    const existing = this.#byProducer.get(batch.producerId);
    if (existing !== undefined && existing.waiting.length > 0) {
      this.#enqueue(existing, unverified);
      return;
    }
    if (this.#continuesTransaction(batch)) {
      unverified.onVerified(ErrorCode.NONE, null, () => this.#continuesTransaction(batch));
      return;
    }
    const verification = existing ?? this.#begin(batch, nowMs);
    trackSequence(verification, batch, gate);
    verification.waiting = [unverified];
    verification.coveredCount = 1;
    this.#sendRequest(verification, unverified);
  }

  #sendRequest(verification: ProducerVerification, first: UnverifiedBatch): void {
    void first.gate.verify().then((error) => {
      const backoff = error === ErrorCode.CONCURRENT_TRANSACTIONS ? first.gate.backoff() : undefined;
      if (backoff === undefined) this.#onResponse(verification, first.batch, error);
      else void backoff.then(() => this.#retry(verification, first));
    });
  }

  /**
   * Resends the verification request for all queued batches. If the previous transaction's marker invalidated
   * the entry during the backoff, a new entry replaces it.
   */
  #retry(before: ProducerVerification, first: UnverifiedBatch): void {
    let verification = before;
    if (before.isInvalidated) {
      // Copy the entry and leave the old one invalidated. Batches that were verified before the marker, but
      // are not appended yet, must stay invalid.
      verification = { ...before, isInvalidated: false };
      before.waiting = [];
      this.#set(first.batch.producerId, verification);
    }
    for (const { batch, gate } of verification.waiting) trackSequence(verification, batch, gate);
    verification.coveredCount = verification.waiting.length;
    this.#sendRequest(verification, first);
  }

  /** Called when a transactional batch or a marker of the producer is appended. */
  onAppended(producerId: number): void {
    const existing = this.#byProducer.get(producerId);
    if (existing === undefined) return;
    existing.isInvalidated = true;
    if (existing.waiting.length === 0) this.#set(producerId, undefined);
  }

  /** Removes the entries that were created before `oldestMs` and have no queued batches. */
  expire(oldestMs: number): void {
    for (const [producerId, verification] of this.#byProducer)
      if (verification.createdMs < oldestMs && verification.waiting.length === 0)
        this.#evict(producerId, verification);
  }

  /**
   * Stops counting this partition's entries against the shared limit. Called when the partition is removed.
   * Queued batches still complete.
   */
  release(): void {
    this.#limit.onResize(this.#byProducer.size, 0);
    this.#limit = new PendingProducerLimit(Infinity);
  }

  #begin(batch: SequencedBatch, nowMs: number): ProducerVerification {
    if (this.#limit.isFull(this.#byProducer.size)) this.#evictOldest();
    const { producerEpoch, baseSequence } = batch;
    const created: ProducerVerification = {
      epoch: producerEpoch,
      lowestSequence: baseSequence,
      bumpsEpochs: false,
      createdMs: nowMs,
      waiting: [],
      coveredCount: 0,
      isInvalidated: false,
    };
    this.#set(batch.producerId, created);
    return created;
  }

  #evictOldest(): void {
    for (const [producerId, verification] of this.#byProducer) {
      if (verification.waiting.length > 0) continue;
      this.#evict(producerId, verification);
      return;
    }
  }

  /**
   * Removes the entry and invalidates it. The entry must be invalidated now, because a later marker would no
   * longer find it.
   */
  #evict(producerId: number, existing: ProducerVerification): void {
    existing.isInvalidated = true;
    this.#set(producerId, undefined);
  }

  #set(producerId: number, verification: ProducerVerification | undefined): void {
    const before = this.#byProducer.size;
    if (verification === undefined) this.#byProducer.delete(producerId);
    else this.#byProducer.set(producerId, verification);
    this.#limit.onResize(before, this.#byProducer.size);
  }

  #enqueue(verification: ProducerVerification, unverified: UnverifiedBatch): void {
    if (verification.waiting.length > MAX_QUEUED_BATCHES) {
      unverified.onVerified(
        ErrorCode.NOT_ENOUGH_REPLICAS,
        `The producer already has ${MAX_QUEUED_BATCHES} batches waiting for transaction verification.`,
        NEVER_VERIFIED,
      );
      return;
    }
    verification.waiting.push(unverified);
    if (verification.isInvalidated) return;
    trackSequence(verification, unverified.batch, unverified.gate);
    verification.coveredCount = verification.waiting.length;
  }

  #onResponse(verification: ProducerVerification, first: SequencedBatch, error: ErrorCode): void {
    const { waiting, coveredCount } = verification;
    verification.waiting = [];
    if (verification.isInvalidated) this.#set(first.producerId, undefined);
    const toVerifyAgain: UnverifiedBatch[] = [];
    for (const [i, unverified] of waiting.entries()) {
      const { batch, gate } = unverified;
      const verified = (): boolean => !verification.isInvalidated || this.#continuesTransaction(batch);
      // The response does not cover a batch that arrived after the entry was invalidated, or that has a
      // different epoch.
      if (i >= coveredCount || batch.producerEpoch !== first.producerEpoch) toVerifyAgain.push(unverified);
      else if (!gate.isLeader())
        unverified.onVerified(
          ErrorCode.NOT_LEADER_OR_FOLLOWER,
          'This broker is no longer the leader of the partition.',
          NEVER_VERIFIED,
        );
      else if (error !== ErrorCode.NONE) unverified.onVerified(error, errorMessage(error), NEVER_VERIFIED);
      else if (!verified() && gate.bumpsEpochs) toVerifyAgain.push(unverified);
      else if (!verified())
        unverified.onVerified(ErrorCode.INVALID_TXN_STATE, TRANSACTION_ENDED_MESSAGE, NEVER_VERIFIED);
      else unverified.onVerified(ErrorCode.NONE, null, verified);
    }
    for (const unverified of toVerifyAgain) this.verify(unverified, verification.createdMs);
  }
}

function errorMessage(error: ErrorCode): string | null {
  switch (error) {
    case ErrorCode.INVALID_TXN_STATE:
      return 'The partition was not added to the transaction.';
    case ErrorCode.NOT_ENOUGH_REPLICAS:
      return (
        'Unable to verify that the partition was added to the transaction: the transaction coordinator ' +
        'is unavailable.'
      );
    default:
      return null;
  }
}

function trackSequence(
  verification: ProducerVerification,
  batch: SequencedBatch,
  gate: TransactionGate,
): void {
  if (batch.producerEpoch > verification.epoch) {
    verification.epoch = batch.producerEpoch;
    verification.lowestSequence = batch.baseSequence;
  } else if (batch.producerEpoch === verification.epoch) {
    verification.lowestSequence = Math.min(verification.lowestSequence, batch.baseSequence);
  }
  verification.bumpsEpochs = gate.bumpsEpochs;
}
