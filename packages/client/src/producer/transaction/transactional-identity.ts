// The identity of a transactional producer, like `TransactionManager` in the Java client. It drives
// TransactionState against the coordinators and gates the sender's batches.
//
//   transaction() ──begin, commit, abort──> TransactionState <──ready, acknowledged, failed── Sender
//                                              │  ^
//                                         next │  │ handleResponse
//                                              v  │
//                                     sendTransactionRequest (one at a time, retried with backoff)
//
// Invariants: if the response to a commit or abort is lost, the request is resent. The outcome is never
// guessed.

import { ErrorCode } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster } from '../../cluster/cluster.ts';
import { backoff } from '../../connection/backoff.ts';
import type { GroupMetadata, OffsetToCommit } from '../../group-position.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { IdAndEpoch, ProducerIdentity } from '../producer-identity.ts';
import { askCoordinator, type TransactionalId } from './ask-coordinator.ts';
import { verdictOfBatch, type Verdict } from './transaction-errors.ts';
import {
  TransactionState,
  type OffsetsJob,
  type TransactionPhase,
  type TransactionRequest,
} from './transaction-state.ts';

/** The last Produce version for protocol V1. Later ones add partitions implicitly. */
const LAST_PRODUCE_OF_1 = 11;
const FEATURE = 'transaction.version';
const CONCURRENT = ErrorCode.CONCURRENT_TRANSACTIONS;
/** A short backoff in ms, because the previous transaction's markers are still being written. */
const CONCURRENT_BACKOFF = { initial: 5, max: 100 };

export class TransactionalIdentity implements ProducerIdentity {
  readonly transactional = true;
  readonly sequenced = true;
  onReady: () => void = () => {};
  readonly #cluster: Cluster;
  readonly #producer: TransactionalId;
  readonly #state = new TransactionState();
  /** Whether a coordinator request is in flight. */
  #asking = false;
  #failures = 0;
  #closed = false;
  #timer: Timer | undefined;
  #waiters: {
    readonly holds: () => boolean;
    readonly resolve: () => void;
    readonly reject: (error: unknown) => void;
  }[] = [];

  constructor(cluster: Cluster, producer: TransactionalId) {
    this.#cluster = cluster;
    this.#producer = producer;
  }

  get transactionalId(): string {
    return this.#producer.transactionalId;
  }

  get maxProduceVersion(): number | undefined {
    return this.#state.protocol === 2 ? undefined : LAST_PRODUCE_OF_1;
  }

  get current(): IdAndEpoch | undefined {
    return this.#state.id;
  }

  get phase(): TransactionPhase {
    return this.#state.phase;
  }

  /** Whether the producer has had a fatal error. */
  get dead(): boolean {
    return this.#state.phase === 'fatal';
  }

  /** The error that failed the transaction or the producer. */
  get error(): KafkaError | undefined {
    return this.#state.error;
  }

  ready(topic: string, partition: number): boolean {
    const { phase, error } = this.#state;
    if (phase === 'failed' || phase === 'fatal') throw error ?? this.#aborting();
    if (phase === 'aborting' || phase === 'idle') throw this.#aborting();
    if (this.#state.mayProduce(topic, partition)) return true;
    this.#pump();
    return false;
  }

  acknowledged(): void {
    this.#state.produced();
  }

  failed(_topic: string, _partition: number, error: KafkaError): void {
    this.fail(error);
  }

  renew(): boolean {
    return false;
  }

  refusal(): KafkaError | undefined {
    const { phase, error } = this.#state;
    if (phase === 'fatal' || phase === 'failed') return error;
    if (phase === 'starting' || phase === 'open') return undefined;
    return clientError('INVALID_STATE', 'a transactional producer can send only inside a transaction', {
      hint: 'Use producer.transaction(async (tx) => { await tx.send(...) }).',
    });
  }

  /** Fails the open transaction. It can then only be aborted. */
  fail(error: KafkaError): void {
    this.#state.fail(verdictOfBatch(error, this.transactionalId));
    this.#changed();
  }

  /**
   * Begins a transaction. Resolves once the producer has an id.
   *
   * @throws KafkaError on a fatal error or when `signal` is aborted
   */
  async begin(signal?: AbortSignal): Promise<void> {
    this.#state.begin(this.#protocol());
    this.#pump();
    await this.#until(() => this.#state.phase !== 'starting', signal);
    if (this.#state.phase === 'fatal') throw this.#state.error ?? this.#aborting();
    // The cluster's features are known now that the coordinator has responded.
    this.#state.setProtocol(this.#protocol());
  }

  /**
   * Adds offsets to the open transaction.
   *
   * @throws KafkaError if the transaction fails
   */
  async addOffsets(group: GroupMetadata, offsets: readonly OffsetToCommit[]): Promise<void> {
    if (this.#state.phase !== 'open') throw this.#state.error ?? this.#aborting();
    const job: OffsetsJob = { group, offsets, joined: false };
    this.#state.addOffsets(job);
    this.#pump();
    await this.#until(() => job.offsets.length === 0 || this.#state.phase !== 'open');
    if (job.offsets.length > 0 || this.#state.phase !== 'open') throw this.#state.error ?? this.#aborting();
  }

  /**
   * Commits the transaction. All batches must have been acknowledged.
   *
   * @throws KafkaError that is either fatal or abortable. After an abortable error, call `abort()`.
   */
  async commit(): Promise<void> {
    this.#state.commit();
    this.#pump();
    await this.#until(() => this.#state.phase !== 'committing');
    if (this.#state.phase !== 'idle') throw this.#state.error ?? this.#aborting();
  }

  /** Resolves when the commit in progress has completed. */
  committed(): Promise<void> {
    return this.#until(() => this.#state.phase !== 'committing');
  }

  /**
   * Aborts the transaction. `drain` must resolve once no batch is in flight.
   *
   * @throws KafkaError on a fatal error such as PRODUCER_FENCED
   */
  async abort(settled: () => Promise<unknown>): Promise<void> {
    this.#state.abort();
    this.#changed();
    if (this.#state.phase === 'aborting') {
      await settled();
      this.#state.drained();
      this.#pump();
      await this.#until(() => this.#state.phase !== 'aborting');
    }
    if (this.#state.phase === 'fatal') throw this.#state.error ?? this.#aborting();
  }

  /** Stops sending requests and rejects all waiters with CLOSED. */
  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#settleWaiters();
  }

  #protocol(): 1 | 2 {
    return this.#cluster.feature(FEATURE) >= 2 ? 2 : 1;
  }

  #aborting(): KafkaError {
    return clientError(
      'INVALID_STATE',
      `the transaction of ${this.transactionalId} is being aborted or has ended`,
      { abortable: true },
    );
  }

  #pump(): void {
    if (this.#asking || this.#timer !== undefined || this.#ended) return;
    const request = this.#state.next();
    if (request === undefined) return;
    this.#asking = true;
    this.#state.asking(request);
    void this.#ask(request);
  }

  async #ask(request: TransactionRequest): Promise<void> {
    let verdict: Verdict;
    let id: IdAndEpoch | undefined;
    try {
      const answer = await askCoordinator(this.#cluster, this.#producer, this.#state.protocol, request);
      verdict = answer.verdict;
      id = answer.id;
      if (verdict.kind === 'retry' && verdict.lookUp)
        this.#cluster.coordinatorMoved(answer.asked.type, answer.asked.key);
    } catch (error) {
      verdict = this.#unanswered(request, error);
    }
    this.#asking = false;
    if (verdict.kind === 'retry') this.#later(verdict.errorCode);
    else {
      this.#failures = 0;
      this.#state.answered(request, verdict, id);
      this.#changed();
    }
  }

  #unanswered(request: TransactionRequest, error: unknown): Verdict {
    const known = error instanceof KafkaError ? error : new KafkaError('PROTOCOL_ERROR', { cause: error });
    if (known.code === 'CLOSED') this.#settleWaiters();
    if (known.retriable) {
      // A lost connection may mean that the coordinator has moved.
      const { transactionalId } = this.#producer;
      if (request.kind === 'commit-offsets')
        this.#cluster.coordinatorMoved('group', request.job.group.groupId);
      else this.#cluster.coordinatorMoved('transaction', transactionalId);
      return { kind: 'retry', errorCode: 0, lookUp: false };
    }
    return {
      kind: 'fatal',
      error: new KafkaError(known.code, {
        // Strip the code prefix, which the constructor adds again.
        message: known.message.replace(`${known.code}: `, ''),
        fatal: true,
        cause: known,
      }),
    };
  }

  #later(errorCode: number): void {
    if (this.#ended) return;
    const concurrent = errorCode === CONCURRENT;
    const limits = concurrent ? CONCURRENT_BACKOFF : this.#cluster.retryBackoff;
    const delay = backoff(limits, ++this.#failures, this.#cluster.random);
    this.#timer = this.#cluster.clock.setTimer(delay, () => {
      this.#timer = undefined;
      this.#pump();
    });
  }

  #changed(): void {
    this.#settleWaiters();
    this.onReady();
    this.#pump();
  }

  #settleWaiters(): void {
    const ended = this.#ended;
    const waiters = this.#waiters;
    this.#waiters = waiters.filter((waiter) => !waiter.holds() && !ended);
    for (const waiter of waiters) {
      if (waiter.holds()) waiter.resolve();
      else if (ended) waiter.reject(this.#closedError());
    }
  }

  /** Whether the producer or the client is closed. */
  get #ended(): boolean {
    return this.#closed || this.#cluster.closed.aborted;
  }

  #closedError(): KafkaError {
    const unknown = this.#state.phase === 'committing' || this.#state.phase === 'aborting';
    return clientError(
      'CLOSED',
      unknown
        ? `the producer was closed while the transaction of ${this.transactionalId} was ending, so its ` + 'outcome is not known'
        : 'the producer was closed',
    );
  }

  #until(holds: () => boolean, signal?: AbortSignal): Promise<void> {
    if (holds()) return Promise.resolve();
    if (this.#ended) return Promise.reject(this.#closedError());
    const { closed } = this.#cluster;
    return new Promise((resolve, reject) => {
      // Listen only while waiting, because the client may outlive this producer.
      const onClosed = (): void => this.#settleWaiters();
      const unlisten = (): void => {
        signal?.removeEventListener('abort', stop);
        closed.removeEventListener('abort', onClosed);
      };
      const waiter = {
        holds,
        resolve: () => {
          unlisten();
          resolve();
        },
        reject: (error: unknown) => {
          unlisten();
          reject(error);
        },
      };
      const stop = (): void => {
        this.#waiters = this.#waiters.filter((each) => each !== waiter);
        waiter.reject(
          clientError('ABORTED', "the transaction was aborted by the caller's signal", {
            cause: signal?.reason,
          }),
        );
      };
      signal?.addEventListener('abort', stop, { once: true });
      closed.addEventListener('abort', onClosed, { once: true });
      this.#waiters.push(waiter);
      if (signal?.aborted === true) stop();
    });
  }
}
