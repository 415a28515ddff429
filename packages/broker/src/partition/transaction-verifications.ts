// Holds back the first batch of a transaction until the coordinator has verified or added the partition
// (KIP-890). This prevents hanging transactions that the coordinator does not know about.
//
// A batch that continues an open transaction is appended directly. Otherwise the partition sends one request
// to the coordinator, and later batches of the producer queue up. The response applies to all of them:
// - Success: they are appended.
// - CONCURRENT_TRANSACTIONS: the markers of the previous transaction are still being written. The partition
//   retries after a short delay, which is faster than the producer's own backoff.
// - Any other error: they are rejected with it.
//
// A marker appended in the meantime invalidates a success, and the batches fail with INVALID_TXN_STATE. With
// transaction version 2 they are verified again instead. That marker belongs to the previous transaction,
// because a marker of the current one would fence the batch with a newer epoch.
//
// The lowest submitted sequence is retained until a batch is appended. If an unknown producer's first batch
// fails verification, a later batch must not be appended in its place.
//
// Invariants:
// - A producer's batches are appended in arrival order.
// - A response is used only if no marker was appended since the request.
// - This state is not part of the log and is never rolled back.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { NotedProducers } from './noted-producers.ts';
import type { Verification } from './producer-rules.ts';
import type { SequencedBatch } from './sequenced-batch.ts';

/**
 * Maximum number of a producer's batches queued for one verification. Exceeds
 * `max.in.flight.requests.per.connection`.
 */
export const MAX_BATCHES_BEHIND_VERIFICATION = 32;

/** The error message for a batch whose transaction ended before it could be appended. */
export const ENDED = 'The transaction ended in this partition after it was verified and before the batch was appended.';
const NEVER: Verified = () => false;

/** Connects a batch to its transaction coordinator. */
export interface TransactionGate {
  /** Resolves with NONE or with the error for the producer. Never rejects. */
  ask(): Promise<ErrorCode>;
  /**
   * Called on CONCURRENT_TRANSACTIONS. Resolves when it is time to retry. Returns undefined if the retry time
   * is used up.
   */
  pause(): Promise<void> | undefined;
  /** Whether this broker is still the leader, which may change while the request is in flight. */
  leads(): boolean;
  /** True for transaction version 2, in which each transaction has a new epoch and starts at sequence 0. */
  readonly bumpsEpochs: boolean;
}

/** A batch whose transaction has to be verified first. */
export interface UnverifiedBatch {
  readonly batch: SequencedBatch;
  readonly gate: TransactionGate;
  /**
   * Called once. With NONE, the batch may be appended while `verified` returns true. Otherwise it is
   * rejected.
   */
  settle(error: ErrorCode, message: string | null, verified: Verified): void;
}

/** Returns true while no marker has ended the verified transaction. */
export type Verified = () => boolean;

interface ProducerVerification extends Verification {
  epoch: number;
  lowestSequence: number;
  bumpsEpochs: boolean;
  readonly sinceMs: number;
  /** In arrival order. The first batch triggered the request. Empty if no request is in flight. */
  waiting: UnverifiedBatch[];
  /** The number of leading batches that arrived before invalidation. The response applies only to them. */
  answered: number;
  /**
   * True once a batch or marker of the producer was appended. The in-flight response does not apply to later
   * batches.
   */
  isVoid: boolean;
}

export class TransactionVerifications {
  readonly #byProducer = new Map<number, ProducerVerification>();
  /** Whether a transaction of the batch's epoch is open in the partition. */
  readonly #continues: (batch: SequencedBatch) => boolean;
  #noted: NotedProducers;

  /** @param limit the entry limit shared by all partitions */
  constructor(continues: (batch: SequencedBatch) => boolean, noted = new NotedProducers(Infinity)) {
    this.#continues = continues;
    this.#noted = noted;
  }

  /** Returns the verification state that the producer's next batch must be checked against, if any. */
  of(producerId: number): Verification | undefined {
    const known = this.#byProducer.get(producerId);
    return known?.isVoid === false ? known : undefined;
  }

  /** Calls the batch's `onVerified`, synchronously if the batch continues an open transaction. */
  verify(unverified: UnverifiedBatch, nowMs: number): void {
    const { batch, gate } = unverified;
    const known = this.#byProducer.get(batch.producerId);
    if (known !== undefined && known.waiting.length > 0) {
      this.#waitBehind(known, unverified);
      return;
    }
    if (this.#continues(batch)) {
      unverified.settle(ErrorCode.NONE, null, () => this.#continues(batch));
      return;
    }
    const asked = known ?? this.#begin(batch, nowMs);
    note(asked, batch, gate);
    asked.waiting = [unverified];
    asked.answered = 1;
    this.#ask(asked, unverified);
  }

  #ask(asked: ProducerVerification, first: UnverifiedBatch): void {
    void first.gate.ask().then((error) => {
      const pause = error === ErrorCode.CONCURRENT_TRANSACTIONS ? first.gate.pause() : undefined;
      if (pause === undefined) this.#answered(asked, first.batch, error);
      else void pause.then(() => this.#askAgain(asked, first));
    });
  }

  /** Retries for all queued batches. The previous transaction's marker may have arrived in the meantime. */
  #askAgain(before: ProducerVerification, first: UnverifiedBatch): void {
    let asked = before;
    if (before.isVoid) {
      // Use a new object, so that batches verified before the marker and not yet appended stay invalid.
      asked = { ...before, isVoid: false };
      before.waiting = [];
      this.#set(first.batch.producerId, asked);
    }
    for (const { batch, gate } of asked.waiting) note(asked, batch, gate);
    asked.answered = asked.waiting.length;
    this.#ask(asked, first);
  }

  /** Called when a transactional batch or a marker of the producer is appended. */
  appended(producerId: number): void {
    const known = this.#byProducer.get(producerId);
    if (known === undefined) return;
    known.isVoid = true;
    if (known.waiting.length === 0) this.#set(producerId, undefined);
  }

  /** Removes idle entries created before `oldestMs`. */
  expire(oldestMs: number): void {
    for (const [producerId, each] of this.#byProducer)
      if (each.sinceMs < oldestMs && each.waiting.length === 0) this.#forget(producerId, each);
  }

  /**
   * Releases the entries from the shared limit when the partition is removed. Queued batches still complete.
   */
  leave(): void {
    this.#noted.changed(this.#byProducer.size, 0);
    this.#noted = new NotedProducers(Infinity);
  }

  #begin(batch: SequencedBatch, nowMs: number): ProducerVerification {
    if (this.#noted.isFull(this.#byProducer.size)) this.#forgetOldest();
    const { producerEpoch, baseSequence } = batch;
    const begun: ProducerVerification = {
      epoch: producerEpoch,
      lowestSequence: baseSequence,
      bumpsEpochs: false,
      sinceMs: nowMs,
      waiting: [],
      answered: 0,
      isVoid: false,
    };
    this.#set(batch.producerId, begun);
    return begun;
  }

  #forgetOldest(): void {
    for (const [producerId, each] of this.#byProducer) {
      if (each.waiting.length > 0) continue;
      this.#forget(producerId, each);
      return;
    }
  }

  /** Also invalidates the entry, because a later marker could no longer do so. */
  #forget(producerId: number, known: ProducerVerification): void {
    known.isVoid = true;
    this.#set(producerId, undefined);
  }

  #set(producerId: number, known: ProducerVerification | undefined): void {
    const before = this.#byProducer.size;
    if (known === undefined) this.#byProducer.delete(producerId);
    else this.#byProducer.set(producerId, known);
    this.#noted.changed(before, this.#byProducer.size);
  }

  #waitBehind(asked: ProducerVerification, unverified: UnverifiedBatch): void {
    if (asked.waiting.length > MAX_BATCHES_BEHIND_VERIFICATION) {
      unverified.settle(
        ErrorCode.NOT_ENOUGH_REPLICAS,
        `The producer already has ${MAX_BATCHES_BEHIND_VERIFICATION} batches waiting for transaction ` + 'verification.',
        NEVER,
      );
      return;
    }
    asked.waiting.push(unverified);
    if (asked.isVoid) return;
    note(asked, unverified.batch, unverified.gate);
    asked.answered = asked.waiting.length;
  }

  #answered(asked: ProducerVerification, first: SequencedBatch, error: ErrorCode): void {
    const { waiting, answered } = asked;
    asked.waiting = [];
    if (asked.isVoid) this.#set(first.producerId, undefined);
    const others: UnverifiedBatch[] = [];
    for (const [i, unverified] of waiting.entries()) {
      const { batch, gate } = unverified;
      const verified = (): boolean => !asked.isVoid || this.#continues(batch);
      // The response does not apply to another epoch or to the next transaction.
      if (i >= answered || batch.producerEpoch !== first.producerEpoch) others.push(unverified);
      else if (!gate.leads())
        unverified.settle(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'This broker is no longer the leader of the partition.', NEVER);
      else if (error !== ErrorCode.NONE) unverified.settle(error, reasonOf(error), NEVER);
      else if (!verified() && gate.bumpsEpochs) others.push(unverified);
      else if (!verified()) unverified.settle(ErrorCode.INVALID_TXN_STATE, ENDED, NEVER);
      else unverified.settle(ErrorCode.NONE, null, verified);
    }
    for (const unverified of others) this.verify(unverified, asked.sinceMs);
  }
}

function reasonOf(error: ErrorCode): string | null {
  switch (error) {
    case ErrorCode.INVALID_TXN_STATE:
      return 'The partition was not added to the transaction.';
    case ErrorCode.NOT_ENOUGH_REPLICAS:
      return 'Unable to verify that the partition was added to the transaction: the transaction coordinator ' + 'is unavailable.';
    default:
      return null;
  }
}

function note(asked: ProducerVerification, batch: SequencedBatch, gate: TransactionGate): void {
  if (batch.producerEpoch > asked.epoch) {
    asked.epoch = batch.producerEpoch;
    asked.lowestSequence = batch.baseSequence;
  } else if (batch.producerEpoch === asked.epoch) {
    asked.lowestSequence = Math.min(asked.lowestSequence, batch.baseSequence);
  }
  asked.bumpsEpochs = gate.bumpsEpochs;
}
