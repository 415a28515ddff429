// The public transactional producer. It wraps the batching producer, and runs each transaction around a
// callback.
//
//   transaction(body)   begin ──> body(tx) ── returned ──> flush ──> commit ──> value
//                                    │            └ a send failed ─┐  └ abortable ─┐
//                                    └ threw ──────────────────────┴──> abort <────┘ ──> throw or retry
//
// Invariants:
// - The transaction commits only if the callback returned and all its records were acknowledged.
// - The application's errors are rethrown unchanged and are not retried.
// - The transaction has ended when the promise settles.
// - `close()` aborts an open transaction even if its callback hangs. The transaction would otherwise block
//   `read_committed` consumers until it times out.

import { backoff, type BackoffPolicy } from '@moldau/primitives';
import { MAX_INT32 } from '@moldau/protocol';
import type { Clock, Random } from '@moldau/runtime';
import { CLOSE_RULES, type CloseOptions, waitAtMost } from '../../cluster/close-options.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { cancellableSleep } from '../../cluster/wait.ts';
import { checkOptions } from '../../errors/check-options.ts';
import { abortedError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import {
  type GroupMetadata,
  OFFSET_RULES,
  type OffsetToCommit,
  type RecordFor,
  type RecordToSend,
  type StoredRecord,
} from '../../record.ts';
import type { AnyTopic } from '../../topic.ts';
import type { SendManyResult } from '../batch/record-group.ts';
import type { ProducerStatus } from '../producer-api.ts';
import type { ProducerOptions } from '../producer-options.ts';
import { createProducer } from '../producer.ts';
import { isRecordRejection, isTransactionRetriable } from './transaction-errors.ts';
import { TransactionManager } from './transaction-manager.ts';

/** The key and value types of a topic that is given by name. */
type Plain = Uint8Array | string | null;

/** The record type that `tx.send()` accepts for a typed topic or a topic name. */
type RecordInTransaction<T extends AnyTopic | string> = T extends AnyTopic
  ? RecordFor<T>
  : RecordToSend<Plain, Plain>;

/** An offset for `sendOffsets()`. `offset` is the offset of the next record to read. */
export type OffsetInTransaction = Omit<OffsetToCommit, 'leaderEpoch'> & { readonly leaderEpoch?: number };

/** An open transaction. It is valid only until its callback returns. */
export interface Transaction {
  /**
   * Sends a record in the transaction. The commit waits for the record even if the promise is not awaited. A
   * failed send aborts the transaction even if its error is caught.
   */
  send<T extends AnyTopic | string>(topic: T, record: RecordInTransaction<T>): Promise<StoredRecord>;
  sendMany<T extends AnyTopic | string>(
    topic: T,
    records: Iterable<RecordInTransaction<T>> | AsyncIterable<RecordInTransaction<T>>,
  ): Promise<SendManyResult>;
  /**
   * Like `send()`, but the transaction continues if the record is invalid or too large, or if its topic is
   * denied. Each call costs a round trip. A rejection still aborts the transaction if another call is
   * pending, or if the transaction stores no other record.
   */
  trySend<T extends AnyTopic | string>(
    topic: T,
    record: RecordInTransaction<T>,
  ): Promise<
    { readonly ok: true; readonly record: StoredRecord } | { readonly ok: false; readonly error: KafkaError }
  >;
  /** Cancels the pending schedule with this id if the transaction commits. */
  cancelSchedule(topic: AnyTopic | string, scheduleId: string): Promise<void>;
  /**
   * Commits consumer offsets as part of the transaction, like `sendOffsetsToTransaction()` in Java. Pass the
   * consumer or its `groupMetadata`, so that the coordinator can fence a stale member (KIP-447).
   */
  sendOffsets(
    consumer: GroupMetadata | { readonly groupMetadata: GroupMetadata | undefined },
    offsets: readonly OffsetInTransaction[],
  ): Promise<void>;
  /**
   * A signal that is aborted when the transaction can no longer commit. It is also aborted just before the
   * commit starts, because no more records can be sent from then on.
   */
  readonly signal: AbortSignal;
  /** The producer id in the batches of this transaction. */
  readonly producerId: number;
}

export interface TransactionOptions {
  /** A signal that aborts the transaction, unless the commit has already started. */
  readonly signal?: AbortSignal | undefined;
  /** How many times the callback is rerun after a transient error aborts its transaction. Default: 3. */
  readonly retries?: number;
  /** Maximum time in ms to wait for the coordinator and a producer id. Default: 60,000. */
  readonly startTimeout?: number;
}

const DEFAULT_RETRIES = 3;
const DEFAULT_START_TIMEOUT = 60_000;

export interface TransactionalProducerOptions extends ProducerOptions {
  /**
   * Identifies the producer across restarts (`transactional.id`). A new producer with the same id fences the
   * previous one.
   */
  readonly transactionalId: string;
  /**
   * Time in ms after which the coordinator aborts an open transaction (`transaction.timeout.ms`). Default:
   * 60,000. Brokers allow up to 900,000 by default.
   */
  readonly transactionTimeout?: number;
}

export interface TransactionalProducer extends AsyncDisposable {
  readonly transactionalId: string;
  /** The time in ms after which the coordinator aborts an open transaction. */
  readonly transactionTimeout: number;
  readonly status: ProducerStatus;
  /**
   * Runs `body` in a transaction (KIP-98). Commits when `body` returns and aborts when it throws.
   *
   *     await producer.transaction(async (tx) => {
   *       await tx.send(orders, { key: 'o-1', value: order });
   *       await tx.send(payments, { key: 'o-1', value: payment });
   *     });
   *
   * If a transient error aborts the transaction, `body` is called again, at most `retries` times.
   *
   * @throws the error of `body`, KafkaError INVALID_STATE if another transaction is open, or KafkaError
   *   PRODUCER_FENCED (fatal) if another producer has started with the same transactional id
   */
  transaction<T>(body: (tx: Transaction) => Promise<T> | T, options?: TransactionOptions): Promise<T>;
  /**
   * Closes the producer. An open transaction is aborted, and its `transaction()` call rejects with CLOSED.
   *
   * `close()` waits at most `timeout` ms or the producer's `closeTimeout`, whichever is shorter. If the
   * coordinator is unreachable, the transaction stays open until `transactionTimeout` expires.
   */
  close(options?: CloseOptions): Promise<void>;
}

const DEFAULT_TRANSACTION_TIMEOUT = 60_000;

/** @throws KafkaError INVALID_ARGUMENT if an option is invalid */
export function createTransactionalProducer(
  cluster: Cluster,
  options: TransactionalProducerOptions,
): TransactionalProducer {
  const { transactionalId, transactionTimeout = DEFAULT_TRANSACTION_TIMEOUT, ...rest } = options;
  if (typeof transactionalId !== 'string' || transactionalId === '')
    throw clientError('INVALID_ARGUMENT', 'transactionalId must be a non-empty string');
  if (!Number.isInteger(transactionTimeout) || transactionTimeout < 1 || transactionTimeout > MAX_INT32)
    throw clientError(
      'INVALID_ARGUMENT',
      `transactionTimeout must be a positive integer number of ms, got ${String(transactionTimeout)}`,
    );
  if (rest.idempotent === false)
    throw clientError('INVALID_ARGUMENT', 'a transactional producer must be idempotent', {
      hint: 'Remove the `idempotent` option.',
    });
  const manager = new TransactionManager(cluster, { transactionalId, transactionTimeout });
  const producer = createProducer(cluster, { ...rest, idempotent: true }, manager);
  const transactions = new TransactionRunner(manager, producer, cluster);
  let closing: Promise<void> | undefined;
  const shutDown = async ({ timeout }: CloseOptions): Promise<void> => {
    cluster.closed.removeEventListener('abort', onClientClosed);
    const { closeTimeout = timeout ?? cluster.closeTimeout } = rest;
    const deadline = cluster.clock.monotonic() + Math.min(closeTimeout, timeout ?? Infinity);
    const remaining = (): number => Math.max(0, deadline - cluster.clock.monotonic());
    await transactions.close(remaining());
    // Ignore the error. Unacknowledged records belong to a failed transaction, whose caller already gets an
    // error.
    await producer.close({ timeout: remaining() }).catch(() => {});
    manager.close();
  };
  const close = async (options: CloseOptions = {}): Promise<void> => {
    checkOptions('close()', options, CLOSE_RULES);
    await (closing ??= cluster.trackClose(shutDown(options)));
  };
  const transactional: TransactionalProducer = {
    transactionalId,
    transactionTimeout,
    get status() {
      const { status } = producer;
      const stall = status.state === 'running' ? manager.stall : undefined;
      return stall === undefined ? status : { ...status, state: 'stalled' as const, ...stall };
    },
    transaction: (body, transactionOptions) => transactions.run(body, transactionOptions),
    close,
    [Symbol.asyncDispose]: () => close(),
  };
  // This listener also keeps the producer from being garbage collected while a transaction is open.
  const onClientClosed = (): void => void transactional.close({ timeout: 0 });
  cluster.closed.addEventListener('abort', onClientClosed, { once: true });
  return transactional;
}

/** The underlying producer that sends a transaction's records. */
interface TransactionSender {
  send(topic: never, record: never): Promise<StoredRecord>;
  sendMany(topic: never, records: never): Promise<SendManyResult>;
  cancelSchedule(topic: AnyTopic | string, scheduleId: string): Promise<void>;
  /** Resolves when all earlier records have been acknowledged or have failed. */
  flush(): Promise<unknown>;
  /** Fails the records that were never sent. */
  abortUnsent(error: KafkaError): void;
}

interface TransactionDeps {
  readonly clock: Clock;
  /** Aborted when the client closes. */
  readonly closed: AbortSignal;
  readonly random: Random;
  readonly retryBackoff: BackoffPolicy;
  /** The connection error if no broker is reachable. */
  readonly unreachable: KafkaError | undefined;
}

class TransactionRunner {
  readonly #manager: TransactionManager;
  readonly #producer: TransactionSender;
  readonly #deps: TransactionDeps;
  #open = false;
  #tx: OpenTransaction | undefined;
  #closedError: KafkaError | undefined;

  constructor(manager: TransactionManager, producer: TransactionSender, deps: TransactionDeps) {
    this.#manager = manager;
    this.#producer = producer;
    this.#deps = deps;
  }

  /**
   * Runs `body` in a transaction and commits it.
   *
   * @returns the result of `body`
   * @throws the error of `body`, KafkaError INVALID_STATE if another transaction is open, or a fatal
   *   KafkaError such as PRODUCER_FENCED
   */
  async run<T>(body: (tx: Transaction) => Promise<T> | T, options: TransactionOptions = {}): Promise<T> {
    checkOptions('transaction()', options, { signal: true, retries: true, startTimeout: 'duration' });
    if (this.#closedError !== undefined) throw this.#closedError;
    if (this.#open)
      throw clientError('INVALID_STATE', `${this.#manager.transactionalId} already has an open transaction`, {
        hint:
          'A producer runs one transaction at a time. Await the first, or use another producer with a ' +
          'different transactional id.',
      });
    this.#open = true;
    try {
      for (let failures = 1; ; failures++) {
        const outcome = await this.#attempt(body, options);
        if (outcome.committed) return outcome.value;
        const canRetry = failures <= (options.retries ?? DEFAULT_RETRIES) && options.signal?.aborted !== true;
        if (!canRetry || this.#manager.hasFatalError || !isTransactionRetriable(outcome.error))
          throw outcome.error;
        const delay = backoff(this.#deps.retryBackoff, failures, this.#deps.random);
        await cancellableSleep(this.#deps, delay, options.signal, 'the transaction');
      }
    } finally {
      this.#open = false;
    }
  }

  /**
   * Aborts an open transaction or waits for a commit in progress, for at most `timeout` ms. Later
   * transactions are rejected.
   */
  async close(timeout: number): Promise<void> {
    if (this.#closedError !== undefined) return;
    const error = clientError('CLOSED', `the producer ${this.#manager.transactionalId} was closed`);
    this.#closedError = error;
    const { phase } = this.#manager;
    if (phase !== 'open' && phase !== 'failed' && phase !== 'aborting' && phase !== 'committing') return;
    if (phase === 'open') this.#tx?.fail(error);
    const ending = phase === 'committing' ? this.#manager.waitForCommit() : this.#abort(error);
    await waitAtMost(this.#deps.clock, timeout, ending);
  }

  async #attempt<T>(
    body: (tx: Transaction) => Promise<T> | T,
    options: TransactionOptions,
  ): Promise<
    { readonly committed: true; readonly value: T } | { readonly committed: false; readonly error: unknown }
  > {
    const { signal } = options;
    if (signal?.aborted === true) throw abortedError(signal, 'the transaction');
    await this.#begin(options);
    const tx = new OpenTransaction(this.#manager, this.#producer);
    this.#tx = tx;
    const stop = (): void => tx.fail(abortedError(signal!, 'the transaction'));
    signal?.addEventListener('abort', stop, { once: true });
    try {
      if (this.#closedError !== undefined) throw this.#closedError;
      const value = await body(tx);
      await tx.settled();
      tx.end();
      signal?.removeEventListener('abort', stop);
      await this.#manager.commit();
      return { committed: true, value };
    } catch (error) {
      tx.end(error);
      // The manager may know the cause of a failed send, such as the transaction timeout.
      const explained = this.#manager.error;
      const reported = await this.#abort(
        explained !== undefined && explained.cause === error ? explained : error,
      );
      return { committed: false, error: reported };
    } finally {
      this.#tx = undefined;
      signal?.removeEventListener('abort', stop);
    }
  }

  async #begin(options: TransactionOptions): Promise<void> {
    if (this.#manager.hasFatalError) throw this.#manager.error;
    const { signal, startTimeout: timeout = DEFAULT_START_TIMEOUT } = options;
    const cancel = new AbortController();
    let timedOut = false;
    const timer = this.#deps.clock.setTimer(timeout, () => {
      timedOut = true;
      cancel.abort();
    });
    const stop = (): void => cancel.abort(signal?.reason);
    signal?.addEventListener('abort', stop, { once: true });
    try {
      await this.#manager.begin(cancel.signal);
    } catch (error) {
      if (!this.#manager.hasFatalError) await this.#manager.abort(async () => {});
      if (!timedOut) throw error;
      const { unreachable } = this.#deps;
      const reason = unreachable === undefined ? '' : `; the last attempt failed with ${unreachable.message}`;
      throw clientError(
        'TIMED_OUT',
        `the transaction coordinator of ${this.#manager.transactionalId} returned no producer id ` +
          `within ${timeout} ms${reason}`,
        { retriable: true, cause: unreachable ?? error },
      );
    } finally {
      timer.cancel();
      signal?.removeEventListener('abort', stop);
    }
  }

  /**
   * Aborts the transaction and returns the error to throw, which is normally `error`. If the abort fails and
   * `error` is a KafkaError, returns the abort's error instead.
   */
  async #abort(error: unknown): Promise<unknown> {
    // The client closed during the commit, so the outcome is unknown and cannot be changed.
    if (this.#manager.phase === 'committing') return error;
    try {
      await this.#manager.abort(() => {
        this.#producer.abortUnsent(
          clientError('ABORTED', 'the transaction was aborted', { abortable: true, cause: error }),
        );
        return this.#producer.flush().catch(ignore);
      });
      return error;
    } catch (fatal) {
      return error instanceof KafkaError ? fatal : error;
    }
  }
}

class OpenTransaction implements Transaction {
  readonly producerId: number;
  readonly #manager: TransactionManager;
  readonly #producer: TransactionSender;
  readonly #endController = new AbortController();
  /** Number of pending `send()` and `sendOffsets()` calls. */
  #pending = 0;
  #onIdle: (() => void) | undefined;
  #failure: { readonly error: unknown } | undefined;
  /** The last error that `trySend()` has returned. */
  #rejection: KafkaError | undefined;

  constructor(manager: TransactionManager, producer: TransactionSender) {
    this.producerId = manager.current?.producerId ?? -1;
    this.#manager = manager;
    this.#producer = producer;
  }

  get signal(): AbortSignal {
    return this.#endController.signal;
  }

  send(topic: AnyTopic | string, record: unknown, options?: object): Promise<StoredRecord> {
    return this.#tracked(() => {
      checkOptions('send() of a transaction', options, {});
      return this.#producer.send(topic as never, record as never);
    });
  }

  sendMany(topic: AnyTopic | string, records: unknown, options?: object): Promise<SendManyResult> {
    return this.#tracked(() => {
      checkOptions('sendMany() of a transaction', options, {});
      return this.#producer.sendMany(topic as never, records as never);
    });
  }

  trySend(topic: AnyTopic | string, record: unknown, options?: object): ReturnType<Transaction['trySend']> {
    const manager = this.#manager;
    return this.#tracked(async () => {
      checkOptions('trySend() of a transaction', options, {});
      manager.toleratesRejection = this.#pending === 1;
      try {
        return { ok: true, record: await this.#producer.send(topic as never, record as never) };
      } catch (error) {
        if (!(error instanceof KafkaError && isRecordRejection(error))) throw error;
        if (!manager.toleratesRejection || manager.phase !== 'open') throw error;
        this.#rejection = error;
        return { ok: false, error };
      } finally {
        manager.toleratesRejection = false;
      }
    });
  }

  cancelSchedule(topic: AnyTopic | string, scheduleId: string): Promise<void> {
    return this.#tracked(() => this.#producer.cancelSchedule(topic, scheduleId));
  }

  sendOffsets(
    consumer: GroupMetadata | { readonly groupMetadata: GroupMetadata | undefined },
    offsets: readonly OffsetInTransaction[],
  ): Promise<void> {
    return this.#tracked(async () => {
      for (const offset of offsets)
        checkOptions<Omit<OffsetInTransaction, 'topicId'>>(
          'an offset of sendOffsets()',
          offset,
          OFFSET_RULES,
        );
      const group = 'groupMetadata' in consumer ? consumer.groupMetadata : consumer;
      if (group === undefined)
        throw clientError(
          'INVALID_STATE',
          'cannot commit offsets because the consumer is not currently a member of its group',
          {
            abortable: true,
          },
        );
      if (offsets.length === 0) return;
      await this.#manager.addOffsets(
        group,
        offsets.map((entry) => ({ ...entry, leaderEpoch: entry.leaderEpoch ?? -1 })),
      );
    });
  }

  /**
   * Waits for all pending calls.
   *
   * @throws the first failure
   */
  async settled(): Promise<void> {
    while (this.#pending > 0) {
      await this.#producer.flush().catch(ignore);
      if (this.#pending > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    }
    // A rejected batch may or may not have begun the transaction at the coordinator. Only an abort fits both.
    if (this.#rejection !== undefined && !this.#manager.hasStoredRecords) this.fail(this.#rejection);
    if (this.#failure !== undefined) throw this.#failure.error;
    if (this.#manager.phase !== 'open') throw this.#manager.error;
  }

  /** Marks the transaction as failed, so that it cannot commit. */
  fail(error: KafkaError): void {
    this.#failure ??= { error };
    this.#endController.abort(error);
    this.#manager.fail(error);
  }

  end(error?: unknown): void {
    this.#endController.abort(error);
  }

  /**
   * Tracks a call until it settles. A failure is recorded here, so the caller does not have to await the
   * promise.
   */
  #tracked<T>(call: () => Promise<T>): Promise<T> {
    if (this.#endController.signal.aborted && this.#failure === undefined)
      return Promise.reject(
        clientError('INVALID_STATE', 'the transaction has ended; send records before its callback returns'),
      );
    const promise = this.#failure === undefined ? this.#call(call) : Promise.reject(this.#failure.error);
    promise.catch(ignore);
    return promise;
  }

  async #call<T>(call: () => Promise<T>): Promise<T> {
    this.#pending++;
    this.#manager.toleratesRejection = false;
    try {
      return await call();
    } catch (error) {
      this.#failure ??= { error: this.#manager.error ?? error };
      this.#endController.abort(this.#failure.error);
      throw error;
    } finally {
      this.#pending--;
      if (this.#pending === 0) {
        this.#onIdle?.();
        this.#onIdle = undefined;
      }
    }
  }
}

function ignore(): void {
  // Each failure is already reported through the promise of the failed call, and recorded by the transaction.
}
