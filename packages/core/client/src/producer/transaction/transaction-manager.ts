// The `ProducerIdentity` of a transactional producer, like `TransactionManager` in the Java client. It sends
// the coordinator requests that TransactionState returns, and decides when the sender is allowed to send a
// batch.
//
//   transaction() ──begin, commit, abort──> TransactionState <──ready, acknowledged, failed── Sender
//                                              │  ^
//                                         next │  │ handleResponse
//                                              v  │
//                                     sendTransactionRequest (one at a time, retried with backoff)
//
// Invariants: if the response to a commit or abort is lost, the request is resent. The outcome is never
// guessed.

import { backoff } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster } from '../../cluster/cluster.ts';
import { announceOffsets } from '../../cluster/offset-announcements.ts';
import type { GroupMetadata, OffsetToCommit } from '../../record.ts';
import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import { type ProducerStall, STALL_MS } from '../producer-api.ts';
import type { IdAndEpoch, ProducerIdentity } from '../producer-identity.ts';
import { sendTransactionRequest, type TransactionConfig } from './transaction-requests.ts';
import {
  classifyBatchFailure,
  explainTimeout,
  isRecordRejection,
  type TransactionOutcome,
  unknownCommitError,
} from './transaction-errors.ts';
import {
  TransactionState,
  type OffsetsJob,
  type TransactionPhase,
  type TransactionRequest,
} from './transaction-state.ts';

/**
 * The last Produce version for transaction protocol V1 (before KIP-890). Later versions add partitions
 * implicitly.
 */
const LAST_V1_PRODUCE_VERSION = 11;
const TRANSACTION_VERSION_FEATURE = 'transaction.version';
const CONCURRENT = ErrorCode.CONCURRENT_TRANSACTIONS;
/**
 * The backoff in ms after CONCURRENT_TRANSACTIONS. It is short, because the coordinator only has to finish
 * writing the previous transaction's markers.
 */
const CONCURRENT_BACKOFF = { initial: 5, max: 100 };

export class TransactionManager implements ProducerIdentity {
  readonly transactional = true;
  readonly sequenced = true;
  onReady: () => void = () => {};
  retriedError: KafkaError | undefined;
  /** True while the only pending record is that of `trySend()`. The next batch can reuse its sequence. */
  toleratesRejection = false;
  /** True once a broker has acknowledged a batch of the current transaction. */
  hasStoredRecords = false;
  readonly #cluster: Cluster;
  readonly #config: TransactionConfig;
  readonly #state = new TransactionState();
  /** Whether a coordinator request is in flight. */
  #requestInFlight = false;
  #failures = 0;
  /** The coordinator request that has no final response yet, and the monotonic time of its first attempt. */
  #pending: { readonly kind: TransactionRequest['kind']; readonly since: number } | undefined;
  /** Monotonic time at which the current transaction began, in ms. */
  #beganAt = 0;
  #closed = false;
  #timer: Timer | undefined;
  #waiters: {
    readonly condition: () => boolean;
    readonly resolve: () => void;
    readonly reject: (error: unknown) => void;
  }[] = [];

  constructor(cluster: Cluster, config: TransactionConfig) {
    this.#cluster = cluster;
    this.#config = config;
  }

  get transactionalId(): string {
    return this.#config.transactionalId;
  }

  get maxProduceVersion(): number | undefined {
    return this.#state.protocol === 2 ? undefined : LAST_V1_PRODUCE_VERSION;
  }

  get current(): IdAndEpoch | undefined {
    return this.#state.id;
  }

  get phase(): TransactionPhase {
    return this.#state.phase;
  }

  /** Whether the producer has had a fatal error. */
  get hasFatalError(): boolean {
    return this.#state.phase === 'fatal';
  }

  /** The error that failed the transaction or the producer. */
  get error(): KafkaError | undefined {
    return this.#state.error;
  }

  /** Describes a coordinator request that has had no final response for STALL_MS, if there is one. */
  get stall(): ProducerStall | undefined {
    if (this.#pending === undefined) return undefined;
    const waitedMs = this.#cluster.clock.monotonic() - this.#pending.since;
    if (waitedMs < STALL_MS) return undefined;
    const error = this.#cluster.unreachable ?? this.retriedError;
    const reason =
      `the transaction of ${this.transactionalId} has waited ${Math.round(waitedMs)} ms for its coordinator ` +
      `(${this.#pending.kind})${error === undefined ? '' : `: ${error.message}`}`;
    return { reason, error };
  }

  ready(topic: string, partition: number): boolean {
    const { phase, error } = this.#state;
    if (phase === 'failed' || phase === 'fatal') throw error ?? this.#notOpenError();
    if (phase === 'aborting' || phase === 'idle') throw this.#notOpenError();
    if (this.#state.ensurePartitionAdded(topic, partition)) return true;
    this.#sendNext();
    return false;
  }

  acknowledged(): void {
    this.hasStoredRecords = true;
    this.#state.produced();
  }

  failed(_topic: string, _partition: number, error: KafkaError, mayBeStored: boolean): void {
    if (mayBeStored || !this.toleratesRejection || !isRecordRejection(error)) this.fail(error);
  }

  renew(): boolean {
    return false;
  }

  sendError(): KafkaError | undefined {
    const { phase, error } = this.#state;
    if (phase === 'fatal' || phase === 'failed') return error;
    if (phase === 'starting' || phase === 'open') return undefined;
    return clientError('INVALID_STATE', 'a transactional producer can send only inside a transaction', {
      hint: 'Use producer.transaction(async (tx) => { await tx.send(...) }).',
    });
  }

  /** Fails the open transaction. It can then only be aborted. */
  fail(error: KafkaError): void {
    this.#state.fail(this.#explain(classifyBatchFailure(error, this.transactionalId)));
    this.#changed();
  }

  /**
   * Begins a transaction. Resolves once the producer has an id.
   *
   * @throws KafkaError on a fatal error or when `signal` is aborted
   */
  async begin(signal?: AbortSignal): Promise<void> {
    this.#state.begin(this.#protocol());
    this.hasStoredRecords = false;
    this.#beganAt = this.#cluster.clock.monotonic();
    this.#sendNext();
    await this.#waitUntil(() => this.#state.phase !== 'starting', signal);
    if (this.#state.phase === 'fatal') throw this.#state.error ?? this.#notOpenError();
    // The cluster's features are known now that the coordinator has responded.
    this.#state.setProtocol(this.#protocol());
  }

  /**
   * Adds offsets to the open transaction.
   *
   * @throws KafkaError if the transaction fails
   */
  async addOffsets(group: GroupMetadata, offsets: readonly OffsetToCommit[]): Promise<void> {
    const renewals = announceOffsets(this.#cluster, group.groupId, offsets);
    if (renewals !== undefined) {
      let isRenewing = true;
      void renewals.then(() => {
        isRenewing = false;
        this.#settleWaiters();
      });
      // An abort ends the wait. The offsets could otherwise become part of the next transaction.
      await this.#waitUntil(() => !isRenewing || this.#state.phase !== 'open');
    }
    if (this.#state.phase !== 'open') throw this.#state.error ?? this.#notOpenError();
    const job: OffsetsJob = { group, offsets, added: false };
    this.#state.addOffsets(job);
    this.#sendNext();
    await this.#waitUntil(() => job.offsets.length === 0 || this.#state.phase !== 'open');
    if (job.offsets.length > 0 || this.#state.phase !== 'open')
      throw this.#state.error ?? this.#notOpenError();
  }

  /**
   * Commits the transaction. Call this only after all batches have been acknowledged.
   *
   * @throws KafkaError that is either fatal or abortable. After an abortable error, call `abort()`.
   */
  async commit(): Promise<void> {
    this.#state.commit();
    this.#sendNext();
    await this.#waitUntil(() => this.#state.phase !== 'committing');
    if (this.#state.phase !== 'idle') throw this.#state.error ?? this.#notOpenError();
  }

  /** Resolves when the commit in progress has succeeded or failed. */
  waitForCommit(): Promise<void> {
    return this.#waitUntil(() => this.#state.phase !== 'committing');
  }

  /**
   * Aborts the transaction.
   *
   * @param drain returns a promise that resolves once no batch is in flight
   * @throws KafkaError on a fatal error such as PRODUCER_FENCED
   */
  async abort(drain: () => Promise<unknown>): Promise<void> {
    this.#state.abort();
    this.#changed();
    if (this.#state.phase === 'aborting') {
      await drain();
      this.#state.drained();
      this.#sendNext();
      await this.#waitUntil(() => this.#state.phase !== 'aborting');
    }
    if (this.#state.phase === 'fatal') throw this.#state.error ?? this.#notOpenError();
  }

  /** Stops sending requests and rejects all waiters with CLOSED. */
  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#settleWaiters();
  }

  #protocol(): 1 | 2 {
    return this.#cluster.feature(TRANSACTION_VERSION_FEATURE) >= 2 ? 2 : 1;
  }

  #notOpenError(): KafkaError {
    return clientError(
      'INVALID_STATE',
      `the transaction of ${this.transactionalId} is being aborted or has ended`,
      { abortable: true },
    );
  }

  #sendNext(): void {
    if (this.#requestInFlight || this.#timer !== undefined || this.#isClosed) return;
    const request = this.#state.next();
    if (request === undefined) {
      this.#pending = undefined;
      return;
    }
    if (this.#pending?.kind !== request.kind)
      this.#pending = { kind: request.kind, since: this.#cluster.clock.monotonic() };
    this.#requestInFlight = true;
    this.#state.onRequestSent(request);
    void this.#send(request);
  }

  async #send(request: TransactionRequest): Promise<void> {
    let outcome: TransactionOutcome;
    let id: IdAndEpoch | undefined;
    try {
      const result = await sendTransactionRequest(this.#cluster, this.#config, this.#state.protocol, request);
      outcome = result.outcome;
      id = result.id;
      if (outcome.kind === 'retry' && outcome.errorCode !== 0)
        this.retriedError = brokerError(outcome.errorCode);
      if (outcome.kind === 'retry' && outcome.lookUp)
        this.#cluster.invalidateCoordinator(result.coordinator.type, result.coordinator.key);
    } catch (error) {
      outcome = this.#handleRequestFailure(request, error);
    }
    this.#requestInFlight = false;
    if (outcome.kind === 'retry') this.#scheduleRetry(outcome.errorCode);
    else {
      const isCommit = request.kind === 'end' && request.committed;
      const isRepeatedCommit = isCommit && this.#failures > 0;
      if (
        isRepeatedCommit &&
        outcome.kind === 'abortable' &&
        outcome.error.code === 'INVALID_PRODUCER_ID_MAPPING'
      )
        outcome = { kind: 'fatal', error: unknownCommitError(this.transactionalId, outcome.error) };
      this.#failures = 0;
      this.#pending = undefined;
      this.retriedError = undefined;
      this.#state.handleResponse(
        request,
        request.kind === 'init' ? outcome : this.#explain(outcome, isCommit),
        id,
      );
      this.#changed();
    }
  }

  #explain(outcome: TransactionOutcome, isCommit = false): TransactionOutcome {
    return explainTimeout(outcome, {
      openMs: this.#cluster.clock.monotonic() - this.#beganAt,
      timeout: this.#config.transactionTimeout,
      isV2Commit: isCommit && this.#state.protocol === 2,
    });
  }

  #handleRequestFailure(request: TransactionRequest, error: unknown): TransactionOutcome {
    const cause = error instanceof KafkaError ? error : new KafkaError('PROTOCOL_ERROR', { cause: error });
    if (cause.code === 'CLOSED') this.#settleWaiters();
    if (cause.retriable) {
      this.retriedError = cause;
      // A lost connection may mean that the coordinator has moved.
      const { transactionalId } = this.#config;
      if (request.kind === 'commit-offsets')
        this.#cluster.invalidateCoordinator('group', request.job.group.groupId);
      else this.#cluster.invalidateCoordinator('transaction', transactionalId);
      return { kind: 'retry', errorCode: 0, lookUp: false };
    }
    return {
      kind: 'fatal',
      error: new KafkaError(cause.code, {
        // Strip the code prefix, which the constructor adds again.
        message: cause.message.replace(`${cause.code}: `, ''),
        fatal: true,
        cause,
      }),
    };
  }

  #scheduleRetry(errorCode: number): void {
    if (this.#isClosed) return;
    const concurrent = errorCode === CONCURRENT;
    const limits = concurrent ? CONCURRENT_BACKOFF : this.#cluster.retryBackoff;
    const delay = backoff(limits, ++this.#failures, this.#cluster.random);
    this.#timer = this.#cluster.clock.setTimer(delay, () => {
      this.#timer = undefined;
      this.#sendNext();
    });
  }

  #changed(): void {
    this.#settleWaiters();
    this.onReady();
    this.#sendNext();
  }

  #settleWaiters(): void {
    const isClosed = this.#isClosed;
    const waiters = this.#waiters;
    this.#waiters = waiters.filter((waiter) => !waiter.condition() && !isClosed);
    for (const waiter of waiters) {
      if (waiter.condition()) waiter.resolve();
      else if (isClosed) waiter.reject(this.#closedError());
    }
  }

  /** Whether the producer or the client is closed. */
  get #isClosed(): boolean {
    return this.#closed || this.#cluster.closed.aborted;
  }

  #closedError(): KafkaError {
    const isOutcomeUnknown = this.#state.phase === 'committing' || this.#state.phase === 'aborting';
    return clientError(
      'CLOSED',
      isOutcomeUnknown
        ? `the producer was closed while the transaction of ${this.transactionalId} was ending, so its ` +
            'outcome is not known'
        : 'the producer was closed',
    );
  }

  #waitUntil(condition: () => boolean, signal?: AbortSignal): Promise<void> {
    if (condition()) return Promise.resolve();
    if (this.#isClosed) return Promise.reject(this.#closedError());
    const { closed } = this.#cluster;
    return new Promise((resolve, reject) => {
      // Listen only while waiting, because the client can outlive this producer.
      const onClosed = (): void => this.#settleWaiters();
      const removeListeners = (): void => {
        signal?.removeEventListener('abort', stop);
        closed.removeEventListener('abort', onClosed);
      };
      const waiter = {
        condition,
        resolve: () => {
          removeListeners();
          resolve();
        },
        reject: (error: unknown) => {
          removeListeners();
          reject(error);
        },
      };
      const stop = (): void => {
        this.#waiters = this.#waiters.filter((entry) => entry !== waiter);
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
