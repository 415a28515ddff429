// Implements `shareConsumer.run()`: calls the handler for each acquired record, and acknowledges the result.
//
//                 ┌── returned ──────────────────────────────────────────────> accept
//   acquired ──> running ── threw, timed out ──> waiting ── backoff ──> running again
//                 │                 └─ no retry here ──> recovering ── retry or dead letter stored ──> accept
//                 └── lock lost: no acknowledgement                 └─ skipped ──> reject
//
// When the run stops, it releases the waiting and the buffered jobs, and waits for the others.
//
// Invariants:
// - A job is accepted only after its handler has returned, or its retry or dead letter was acknowledged.
// - A job at its last delivery does not run, and goes to `onFailure`. The broker would archive it unseen.
// - At most `concurrency` calls count as running. A call that has timed out no longer counts.
// - A job whose lock was lost is never acknowledged. The broker would reject the acknowledgement, and with it
//   the others of that partition.

import { Fifo } from '@moldau/primitives';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../../cluster/cluster.ts';
import { waitAtMost } from '../../cluster/close-options.ts';
import { runInHandlerScope } from '../../consumer/handler-scope.ts';
import type { DeserializationError } from '../../consumer/record-source.ts';
import { restoreRetry, RETRY_TOPIC_HEADER } from '../../consumer/retry-topic.ts';
import { type DeadLetter, deadLetter, describeError } from '../../consumer/run/dead-letter.ts';
import { type FailureContext, FailureHandler } from '../../consumer/run/failure-handler.ts';
import { HandlerCall, ProcessingWatchdog } from '../../consumer/run/handler-invoker.ts';
import { RetryPolicy } from '../../consumer/run/retry-policy.ts';
import { processChannel } from '../../diagnostics/channels.ts';
import { abortedError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { HeldRecord } from '../held-records.ts';
import { SUSPECT_DELIVERY_COUNT } from '../share-fetch-window.ts';
import { LastDelivery } from './last-delivery.ts';
import type { ShareRetryTarget } from './share-retry-target.ts';
import type { Job, ShareRunLimits, ShareRunOptions } from './share-run-options.ts';

const RETRY_DEFAULTS = { attempts: 10, initial: 1000, max: 60_000 };

/** An acquired record, deserialized or with the reason why it cannot be. */
export type AcquiredJob = { readonly held: HeldRecord } & (
  | { readonly record: Job; readonly error?: undefined }
  | { readonly record?: undefined; readonly error: DeserializationError }
);

/** What a run needs from its consumer. */
export interface JobSource {
  /** Returns the next buffered record, if any. */
  take(): AcquiredJob | undefined;
  /** Reports how many more jobs could start now, so that the consumer acquires about that many. */
  demand(count: number): void;
  /** Reports a finished handler call, from which the consumer estimates how much to acquire ahead. */
  finished(startedAt: number): void;
  acknowledge(held: HeldRecord, type: 'accept' | 'release' | 'reject'): void;
  /** Stops acquiring, and releases the buffered records. */
  stop(): void;
}

export interface ShareRunContext extends FailureContext {
  readonly cluster: Cluster;
  readonly group: string;
  readonly retries: ShareRetryTarget | undefined;
  /** The objects whose `close()` must not wait for a handler that calls it. */
  readonly owners: readonly object[];
}

interface ActiveJob {
  readonly held: HeldRecord;
  readonly record: Job | undefined;
  /** The attempts before this delivery, which only a scheduled retry has. */
  readonly earlierAttempts: number;
  attempts: number;
  lastError: string | undefined;
  /** Set while the job is running. */
  call: HandlerCall | undefined;
  /** Set while the job is waiting. */
  timer: Timer | undefined;
  isLost: boolean;
}

export class ShareRun {
  readonly #source: JobSource;
  readonly #options: ShareRunOptions;
  readonly #limits: ShareRunLimits;
  readonly #context: ShareRunContext;
  readonly #retryPolicy: RetryPolicy;
  readonly #failureHandler: FailureHandler;
  readonly #watchdog: ProcessingWatchdog<ActiveJob>;
  readonly #jobs = new Set<ActiveJob>();
  /** The jobs whose backoff has ended. They start before new jobs. */
  readonly #ready = new Fifo<ActiveJob>();
  readonly #stalls = new Map<ActiveJob, string>();
  readonly #stopping = new AbortController();
  readonly #stopped = Promise.withResolvers<void>();
  readonly #drained = Promise.withResolvers<void>();
  readonly #lastDelivery: LastDelivery;
  #isPrepared = false;
  /**
   * The first job is acquired alone, and a suspect one also runs alone. A job that crashes each new process
   * then does not use up the deliveries of other jobs.
   */
  #first: ActiveJob | 'awaited' | 'passed' = 'awaited';
  #running = 0;
  #failure: { readonly error: unknown } | undefined;

  /** @throws KafkaError INVALID_ARGUMENT if a retry option is invalid */
  constructor(source: JobSource, options: ShareRunOptions, limits: ShareRunLimits, context: ShareRunContext) {
    this.#source = source;
    this.#options = options;
    this.#limits = limits;
    this.#context = context;
    this.#lastDelivery = new LastDelivery(context.cluster, context.group, options.onFailure !== 'skip');
    this.#retryPolicy = new RetryPolicy(options.retry ?? {}, context.cluster.random, RETRY_DEFAULTS);
    const onFailure = options.onFailure ?? defaultDeadLetter(this.#lastDelivery, context);
    this.#failureHandler = new FailureHandler(onFailure, this.#retryPolicy, context);
    this.#watchdog = new ProcessingWatchdog(context.clock, limits.timeout, (job) => this.#timeOut(job));
  }

  /** Why the worker makes no progress, if it does not. */
  get stallReason(): string | undefined {
    const [reason] = this.#stalls.values();
    if (reason !== undefined || this.#jobs.size - this.#running < this.#limits.maxJobs) return reason;
    const lastError = this.#jobs.values().next().value?.lastError;
    return `all ${this.#jobs.size} acquired jobs have failed and wait for a retry: ${lastError}`;
  }

  /**
   * Resolves when the run has stopped and all its jobs are acknowledged or released.
   *
   * @throws the error that has stopped the run
   */
  async run(): Promise<void> {
    const { signal } = this.#options;
    const stop = (): void => this.stop();
    signal?.addEventListener('abort', stop);
    if (signal?.aborted === true) stop();
    this.#failureHandler.writer
      .createRetryTopic(this.#stopping.signal)
      .catch((error: unknown) => this.stop({ error }));
    this.startJobs();
    void this.#lastDelivery.prepare().then(() => {
      this.#isPrepared = true;
      if (!this.#stopping.signal.aborted) this.startJobs();
    });
    await this.#stopped.promise;
    signal?.removeEventListener('abort', stop);
    const { drainTimeout } = this.#limits;
    if (Number.isFinite(drainTimeout))
      await waitAtMost(this.#context.clock, drainTimeout, this.#drained.promise);
    else await this.#drained.promise;
    this.abandon();
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Starts as many jobs as the concurrency allows. The consumer calls it when records have arrived. */
  startJobs(): void {
    const { concurrency } = this.#limits;
    while (this.#running < concurrency && !this.#stopping.signal.aborted) {
      const ready = this.#ready.shift();
      if (ready !== undefined) {
        if (this.#jobs.has(ready)) this.#start(ready);
        continue;
      }
      const acquired = this.#source.take();
      if (acquired === undefined) break;
      this.#admit(acquired);
    }
    // A fetch that was in flight can still bring records after the stop.
    if (this.#stopping.signal.aborted) this.#stopSource();
    else if (this.#first === 'passed') this.#source.demand(concurrency - this.#running);
    else this.#source.demand(Number(this.#first === 'awaited' && this.#isPrepared));
  }

  #stopSource(): void {
    for (let acquired = this.#source.take(); acquired !== undefined; acquired = this.#source.take()) {
      if (acquired.held.raw.deliveryCount >= SUSPECT_DELIVERY_COUNT) this.#admit(acquired);
      else this.#source.acknowledge(acquired.held, 'release');
    }
    this.#source.stop();
  }

  /** Starts to shut down. The first failure is the one that `run()` throws. */
  stop(failure?: { readonly error: unknown }): void {
    this.#failure ??= failure;
    if (this.#stopping.signal.aborted) return;
    const { signal } = this.#options;
    const reason =
      signal?.aborted === true ? abortedError(signal, 'run') : clientError('CLOSED', 'the run is stopping');
    this.#stopping.abort(reason);
    this.#context.retries?.stop();
    this.#stopSource();
    for (const job of this.#ready.drain()) this.#finish(job, 'release');
    for (const job of this.#jobs) {
      if (job.timer !== undefined) this.#finish(job, 'release');
      else job.call?.requestStop(reason);
    }
    if (this.#jobs.size === 0) this.#drained.resolve();
    this.#stopped.resolve();
  }

  /** Aborts the remaining handler calls, and releases their jobs. */
  abandon(): void {
    this.stop();
    for (const job of this.#jobs) {
      this.#endCall(job)?.abort(clientError('TIMED_OUT', 'the handler did not finish before the shutdown'));
      this.#finish(job, 'release');
    }
    this.#watchdog.close();
  }

  #admit({ held, record, error }: AcquiredJob): void {
    const isRetry = held.topic === this.#context.retries?.topic;
    // A probe of the retry topic.
    if (isRetry && !held.raw.headers.has(RETRY_TOPIC_HEADER)) return this.#source.acknowledge(held, 'accept');
    const retried = isRetry && record !== undefined ? restoreRetry(record) : undefined;
    const job: ActiveJob = {
      held,
      record: retried?.record ?? record,
      earlierAttempts: retried?.attempts ?? 0,
      attempts: 0,
      lastError: retried?.lastError,
      call: undefined,
      timer: undefined,
      isLost: false,
    };
    this.#jobs.add(job);
    held.onLost = () => this.#lose(job);
    const isSuspect = held.raw.deliveryCount >= SUSPECT_DELIVERY_COUNT;
    if (this.#first === 'awaited') {
      this.#first = isSuspect && error === undefined ? job : 'passed';
      // The setup has failed if the brokers were unreachable when the run started.
      void this.#lastDelivery.prepare();
    }
    if (error !== undefined) void this.#recover(job, error);
    else if (isSuspect) void this.#admitSuspect(job);
    else this.#start(job);
  }

  async #admitSuspect(job: ActiveJob): Promise<void> {
    const { deliveryCount } = job.held.raw;
    const isLast = deliveryCount >= (await this.#lastDelivery.prepare());
    if (!this.#jobs.has(job)) return this.startJobs();
    if (isLast) {
      const message = `the job has no result after ${deliveryCount - 1} deliveries, because its workers crashed, stopped or lost its lock`;
      await this.#recover(job, clientError('ABORTED', message));
    } else if (this.#stopping.signal.aborted) this.#finish(job, 'release');
    else this.#ready.push(job);
    this.startJobs();
  }

  #start(job: ActiveJob): void {
    this.#running++;
    job.attempts++;
    job.call = new HandlerCall(job.earlierAttempts + job.attempts, job.lastError);
    this.#watchdog.begin(job);
    void this.#process(job, job.call);
  }

  async #process(job: ActiveJob, call: HandlerCall): Promise<void> {
    // Yield first, so that a handler never runs synchronously inside `startJobs()`.
    await Promise.resolve();
    const startedAt = this.#context.clock.monotonic();
    let failure: { readonly error: unknown } | undefined;
    try {
      await this.#invoke(job.record!, call);
    } catch (error) {
      failure = { error };
    }
    if (job.call !== call) return;
    this.#endCall(job);
    this.#source.finished(startedAt);
    if (failure === undefined) this.#finish(job, 'accept');
    else if (call.interrupted) this.#finish(job, 'release');
    else this.#fail(job, failure.error);
    this.startJobs();
  }

  #invoke(record: Job, call: HandlerCall): Promise<void> {
    const invoke = async (): Promise<void> => void (await this.#options.handler(record, call));
    const { clientId, group, owners } = this.#context;
    if (!processChannel.hasSubscribers) return runInHandlerScope(owners, invoke);
    const { topic, partition, offset, key, value, headers } = record;
    const trace = { clientId, group, topic, partition, offset, key, headers, tombstone: value === null };
    return runInHandlerScope(owners, () => processChannel.tracePromise(invoke, trace));
  }

  /** Returns the job's call, if it was running. Its result is ignored from now on. */
  #endCall(job: ActiveJob): HandlerCall | undefined {
    const { call } = job;
    if (call === undefined) return undefined;
    job.call = undefined;
    if (this.#first === job) this.#first = 'passed';
    this.#running--;
    this.#watchdog.end(job);
    return call;
  }

  #timeOut(job: ActiveJob): void {
    const call = this.#endCall(job);
    if (call === undefined) return;
    const { topic, partition, offset } = job.record!;
    const message = `the handler did not finish within ${this.#limits.timeout} ms`;
    const error = clientError('TIMED_OUT', message, { topic, partition, offset });
    call.abort(error);
    this.#fail(job, error);
    this.startJobs();
  }

  #lose(job: ActiveJob): void {
    if (job.isLost) return;
    job.isLost = true;
    const { topic, partition, raw } = job.held;
    const details = { topic, partition: partition.partition, offset: raw.offset };
    // A running call keeps its slot until it ends.
    if (job.call === undefined) this.#finish(job, 'release');
    else
      job.call.abort(clientError('ABORTED', "the job's lock was lost, so it will be redelivered", details));
  }

  #fail(job: ActiveJob, error: unknown): void {
    if (job.isLost) return this.#finish(job, 'release');
    job.lastError = describeError(error).message;
    let delay: number | undefined;
    try {
      delay = this.#retryPolicy.nextDelay(error, job.attempts);
    } catch (thrown) {
      this.#finish(job, 'release');
      return this.stop({ error: thrown });
    }
    if (delay === undefined) return void this.#recover(job, error);
    if (this.#stopping.signal.aborted) return this.#finish(job, 'release');
    this.#failureHandler.publish('retry', job.record!, job.earlierAttempts + job.attempts, { delay, error });
    job.timer = this.#context.clock.setTimer(delay, () => {
      job.timer = undefined;
      this.#ready.push(job);
      this.startJobs();
    });
  }

  async #recover(job: ActiveJob, error: unknown): Promise<void> {
    const { topic, partition, raw } = job.held;
    const bytes = { ...raw, topic, partition: partition.partition };
    try {
      const outcome = await this.#failureHandler.recover({
        record: { ...bytes, key: job.record === undefined ? raw.key : job.record.key },
        raw: () => bytes,
        error,
        attempts: job.attempts,
        isObsolete: () => !this.#jobs.has(job),
        onStall: (reason) =>
          void (reason === undefined ? this.#stalls.delete(job) : this.#stalls.set(job, reason)),
      });
      if (outcome === 'stopped') throw error;
      this.#finish(job, outcome === 'skipped' ? 'reject' : 'accept');
    } catch (failure) {
      this.#finish(job, 'release');
      const isCanceled = failure !== error && failure instanceof KafkaError && failure.code === 'CLOSED';
      this.stop(isCanceled && this.#stopping.signal.aborted ? undefined : { error: failure });
    }
  }

  /** Does nothing if the job has already finished. */
  #finish(job: ActiveJob, type: 'accept' | 'release' | 'reject'): void {
    if (!this.#jobs.delete(job)) return;
    if (this.#first === job) this.#first = 'passed';
    job.timer?.cancel();
    job.held.onLost = undefined;
    if (!job.isLost) this.#source.acknowledge(job.held, type);
    if (this.#jobs.size === 0 && this.#stopping.signal.aborted) this.#drained.resolve();
  }
}

function defaultDeadLetter(lastDelivery: LastDelivery, { deadLetters }: ShareRunContext): DeadLetter {
  return deadLetter(lastDelivery.topic, {
    producer: {
      async send(topic, record) {
        await lastDelivery.createTopic();
        return await deadLetters!().send(topic, record);
      },
    },
  });
}
