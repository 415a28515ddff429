// The state machine of a transactional producer. It performs no I/O. Its inputs are the application's calls
// and the coordinator's responses. It returns the coordinator requests to send, one at a time.
//
//   new ──begin──> starting ──InitProducerId──> open
//   idle ──begin──> open, or starting if a new epoch is needed
//
//   open ──commit──> committing ──EndTxn──> idle
//   open, committing ──abortable error──> failed
//   open, failed ──abort──> aborting ──EndTxn──> idle
//
//   any state ──fenced, unauthorized or invalid state──> fatal
//
// - Protocol V1: AddPartitionsToTxn precedes a partition's first batch, and AddOffsetsToTxn precedes a
//   group's offsets. The epoch stays the same across transactions. If a batch failed permanently, the abort
//   is followed by InitProducerId, which bumps the epoch (KIP-360).
// - Protocol V2 (KIP-890): Produce v12 and TxnOffsetCommit v5 add partitions and groups implicitly. EndTxn v5
//   returns a new epoch, so late requests cannot join the next transaction.
//
// Invariants:
// - With V1, no batch is sent before its partition has been added.
// - EndTxn is sent only when no batch is in flight. A commit also requires that all batches are acknowledged.
// - A commit or abort that has been sent is retried until it gets a response. A commit is not turned into an
//   abort in the meantime, or vice versa.

import assert from 'node:assert/strict';
import { partitionKey } from '@moldau/primitives';
import type { KafkaError } from '../../errors/kafka-error.ts';
import type { GroupMetadata, OffsetToCommit, TopicPartition } from '../../record.ts';
import type { IdAndEpoch } from '../producer-identity.ts';
import type { TransactionOutcome } from './transaction-errors.ts';

/** Offsets to add to the transaction. */
export interface OffsetsJob {
  readonly group: GroupMetadata;
  /** The offsets that are not yet stored. */
  offsets: readonly OffsetToCommit[];
  /** Whether AddOffsetsToTxn has succeeded (V1 only). */
  added: boolean;
}

export type TransactionRequest =
  | { readonly kind: 'init'; readonly id: IdAndEpoch | undefined }
  | {
      readonly kind: 'add-partitions';
      readonly id: IdAndEpoch;
      readonly partitions: readonly TopicPartition[];
    }
  | { readonly kind: 'add-offsets'; readonly id: IdAndEpoch; readonly job: OffsetsJob }
  | { readonly kind: 'commit-offsets'; readonly id: IdAndEpoch; readonly job: OffsetsJob }
  | { readonly kind: 'end'; readonly id: IdAndEpoch; readonly committed: boolean };

export type TransactionPhase =
  | 'new'
  | 'starting'
  | 'open'
  | 'failed'
  | 'committing'
  | 'aborting'
  | 'idle'
  | 'fatal';

export class TransactionState {
  #phase: TransactionPhase = 'new';
  #protocol: 1 | 2 = 1;
  #id: IdAndEpoch | undefined;
  /** The cause of the `failed` or `fatal` phase. */
  #error: KafkaError | undefined;
  /**
   * Whether the coordinator knows of the transaction. `maybe` means that a request that would start the
   * transaction may have been sent, but no successful response has arrived.
   */
  #started: 'no' | 'maybe' | 'yes' = 'no';
  /** Whether the next transaction needs a new epoch. */
  #needsNewEpoch = false;
  /** Whether the coordinator has lost the producer id, so that EndTxn cannot be sent. */
  #idExpired = false;
  /** Whether all batches of the transaction have completed. */
  #drained = false;
  readonly #added = new Set<string>();
  #partitionsToAdd = new Map<string, TopicPartition>();
  readonly #jobs: OffsetsJob[] = [];

  get phase(): TransactionPhase {
    return this.#phase;
  }

  get protocol(): 1 | 2 {
    return this.#protocol;
  }

  get id(): IdAndEpoch | undefined {
    return this.#id;
  }

  get error(): KafkaError | undefined {
    return this.#error;
  }

  /** Begins a transaction. The transaction is open once the producer has an id. */
  begin(protocol: 1 | 2): void {
    assert(
      this.#phase === 'new' || this.#phase === 'idle',
      `a transaction cannot begin in phase ${this.#phase}`,
    );
    this.#protocol = protocol;
    this.#error = undefined;
    this.#started = 'no';
    this.#drained = false;
    this.#idExpired = false;
    this.#phase = this.#id === undefined || this.#needsNewEpoch ? 'starting' : 'open';
  }

  /**
   * Updates the protocol version, unless a request or batch of the transaction has already been sent. The
   * version passed to `begin()` can be wrong, because the client learns the cluster's features only when a
   * broker first responds.
   */
  setProtocol(protocol: 1 | 2): void {
    if (this.#started === 'no' && this.#added.size === 0) this.#protocol = protocol;
  }

  /**
   * Returns whether a batch may be sent to the partition. With V1, a partition that is not yet in the
   * transaction is queued for AddPartitionsToTxn.
   */
  ensurePartitionAdded(topic: string, partition: number): boolean {
    if (this.#phase !== 'open') return false;
    if (this.#protocol === 2) {
      if (this.#started === 'no') this.#started = 'maybe';
      return true;
    }
    const key = partitionKey({ topic, partition });
    if (this.#added.has(key)) return true;
    if (!this.#partitionsToAdd.has(key)) this.#partitionsToAdd.set(key, { topic, partition });
    return false;
  }

  /** Called when a batch is acknowledged. */
  produced(): void {
    if (this.#started === 'maybe') this.#started = 'yes';
  }

  addOffsets(job: OffsetsJob): void {
    assert(this.#phase === 'open');
    this.#jobs.push(job);
  }

  /** Applies a failure to the transaction. */
  fail(outcome: TransactionOutcome): void {
    if (outcome.kind === 'fatal') this.#transitionToFatal(outcome.error);
    else if (outcome.kind === 'abortable') this.#transitionToFailed(outcome.error, outcome.renew);
  }

  /** Starts the commit. Call this only after all batches have been acknowledged. */
  commit(): void {
    assert(this.#phase === 'open' && this.#jobs.length === 0);
    this.#phase = 'committing';
    this.#drained = true;
    if (this.#started === 'no') this.#complete();
  }

  /** Starts the abort. No more batches are sent, and EndTxn follows after `drained()`. */
  abort(): void {
    if (this.#phase === 'fatal' || this.#phase === 'idle' || this.#phase === 'aborting') return;
    // In phase `starting`, the coordinator does not know of the transaction, so there is nothing to abort.
    if (this.#phase === 'starting') {
      this.#phase = this.#id === undefined ? 'new' : 'idle';
      return;
    }
    assert(this.#phase === 'open' || this.#phase === 'failed', `abort in phase ${this.#phase}`);
    this.#phase = 'aborting';
    this.#partitionsToAdd.clear();
    this.#jobs.length = 0;
  }

  /** Called when no batch is in flight any more. */
  drained(): void {
    if (this.#phase !== 'aborting') return;
    this.#drained = true;
    if (this.#started === 'no' || this.#idExpired) this.#complete();
  }

  /** Returns the next request to send, if any. */
  next(): TransactionRequest | undefined {
    if (this.#phase === 'starting') return { kind: 'init', id: this.#id };
    const id = this.#id;
    if (id === undefined) return undefined;
    if (this.#phase === 'committing' || (this.#phase === 'aborting' && this.#drained))
      return { kind: 'end', id, committed: this.#phase === 'committing' };
    if (this.#phase !== 'open') return undefined;
    if (this.#partitionsToAdd.size > 0)
      return { kind: 'add-partitions', id, partitions: [...this.#partitionsToAdd.values()] };
    const job = this.#jobs[0];
    if (job === undefined) return undefined;
    return { kind: job.added || this.#protocol === 2 ? 'commit-offsets' : 'add-offsets', id, job };
  }

  /** Called when a request is sent. From then on, the coordinator might have executed the request. */
  onRequestSent(request: TransactionRequest): void {
    if (request.kind !== 'init' && this.#started === 'no') this.#started = 'maybe';
  }

  /**
   * Applies the response to the request that `next()` returned.
   *
   * @param id the producer id and epoch from an InitProducerId or EndTxn response
   */
  handleResponse(request: TransactionRequest, outcome: TransactionOutcome, id?: IdAndEpoch): void {
    if (this.#phase === 'fatal') return;
    if (outcome.kind === 'fatal') {
      // If the coordinator never saw the transaction, it rejects the abort with INVALID_TXN_STATE. The abort
      // then counts as complete.
      const mayNotHaveStarted = request.kind === 'end' && !request.committed && this.#started === 'maybe';
      if (mayNotHaveStarted && outcome.error.code === 'INVALID_TXN_STATE') this.#complete();
      else this.#transitionToFatal(outcome.error);
    } else if (outcome.kind === 'abortable') {
      if (request.kind === 'init') return this.#transitionToFatal(outcome.error);
      if (request.kind === 'end' && !request.committed)
        return this.#handleFailedAbort(outcome.error, outcome.renew);
      this.#transitionToFailed(outcome.error, outcome.renew);
    } else if (outcome.kind === 'ok') this.#succeeded(request, id);
  }

  #succeeded(request: TransactionRequest, id: IdAndEpoch | undefined): void {
    if (request.kind === 'init') {
      // Keep the producer id for the next transaction, even if the current one was aborted while it was
      // starting.
      this.#id = id;
      this.#needsNewEpoch = false;
      if (this.#phase === 'starting') this.#phase = 'open';
      else if (this.#phase === 'new') this.#phase = 'idle';
      return;
    }
    if (request.kind === 'end') {
      if (id !== undefined && this.#protocol === 2) {
        this.#id = id;
        this.#needsNewEpoch = false;
      }
      this.#complete();
      return;
    }
    this.#started = 'yes';
    if (request.kind === 'add-partitions') {
      for (const { topic, partition } of request.partitions) {
        this.#added.add(partitionKey({ topic, partition }));
        this.#partitionsToAdd.delete(partitionKey({ topic, partition }));
      }
    } else if (request.kind === 'add-offsets') request.job.added = true;
    else if (request.job.offsets.length === 0 && this.#jobs[0] === request.job) this.#jobs.shift();
  }

  #transitionToFailed(error: KafkaError, needsNewEpoch: boolean): void {
    if (needsNewEpoch) this.#needsNewEpoch = true;
    if (error.code === 'INVALID_PRODUCER_ID_MAPPING') this.#idExpired = true;
    // Only an open or committing transaction can fail.
    if (this.#phase !== 'open' && this.#phase !== 'committing') return;
    this.#phase = 'failed';
    this.#error = error;
    this.#drained = false;
    this.#partitionsToAdd.clear();
    this.#jobs.length = 0;
  }

  /**
   * Handles a failed abort. If the coordinator has lost the producer id, it has no open transaction for that
   * id, so the abort counts as complete. Any other failure is fatal.
   */
  #handleFailedAbort(error: KafkaError, idExpired: boolean): void {
    if (!idExpired) return this.#transitionToFatal(error);
    this.#needsNewEpoch = true;
    this.#complete();
  }

  #complete(): void {
    this.#phase = 'idle';
    this.#added.clear();
    this.#partitionsToAdd.clear();
    this.#jobs.length = 0;
    // Keep `#needsNewEpoch`. It is cleared when InitProducerId, or EndTxn with V2, returns a new epoch.
  }

  #transitionToFatal(error: KafkaError): void {
    this.#phase = 'fatal';
    this.#error = error;
    this.#partitionsToAdd = new Map();
    this.#jobs.length = 0;
  }
}
