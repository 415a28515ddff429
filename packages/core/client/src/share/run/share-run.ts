// Implements `shareConsumer.run()`: calls the handler for each acquired record, and acknowledges the result.
//
// A job, its lock and its handler call do not end together, because a call cannot be killed. For example:
//
//    0 s   the call for offset 7 starts
//   10 s   it times out but keeps running, and the job is scheduled for a retry
//   11 s   the retry arrives as another record, with another lock
//
// Starting the retry would run the job twice at once, and counting the old call against `concurrency` would
// let a few hung calls stop the worker. The run therefore tracks calls apart from jobs, by the job's origin,
// which all its retries share. The retry is blocked until the old call ends, and other jobs use the slot.
//
//   acquired ──> ready ──> running ──┬── returned ──> accept
//                 ^  │               ├── interrupted by a stop ──> return, which uses no attempt
//                 │  v               └── threw, timed out ──┬──> recovering: stores a retry or dead letter
//          blocked by its earlier call                      └──> waiting ──> ready, if there is no scheduler
//
// When the run stops, it returns the jobs that are neither running nor recovering, and waits for the others.
//
// Invariants:
// - A job is accepted only after its handler has returned, or its retry or dead letter was acknowledged.
// - A job at its last delivery does not run, and goes to `onFailure`. The broker would archive it unseen.
// - A job has at most one unfinished call, even after a timeout or a lost lock.
// - At most `concurrency` jobs are running. With those that have timed out, there are at most twice as many
//   unfinished calls.
// - A job that was in two crashes runs alone, so that a third crash counts against no other job.
// - On Apache Kafka, a job whose lock was lost is never acknowledged. The broker would reject the
//   acknowledgement, and with it the others of that partition.

import assert from 'node:assert/strict';
import { Fifo } from '@moldau/primitives';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../../cluster/cluster.ts';
import { waitAtMost } from '../../cluster/close-options.ts';
import { isSerdeLoadError } from '../../cluster/load-serde.ts';
import { createHandlerRunner, type HandlerRunner } from '../../consumer/handler-scope.ts';
import type { DeserializationError } from '../../consumer/record-source.ts';
import { restoreRetry, RETRY_TOPIC_HEADER } from '../../consumer/retry-topic.ts';
import { type DeadLetter, deadLetter, describeError } from '../../consumer/run/dead-letter.ts';
import {
  type FailedRecord,
  type FailureContext,
  FailureHandler,
} from '../../consumer/run/failure-handler.ts';
import { HandlerCall, ProcessingWatchdog } from '../../consumer/run/handler-invoker.ts';
import { RetryPolicy } from '../../consumer/run/retry-policy.ts';
import { processChannel } from '../../diagnostics/channels.ts';
import { abortedError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import { PostponedError } from '../../errors/postponed-error.ts';
import type { HeldRecord } from '../held-records.ts';
import { SUSPECT_DELIVERY_COUNT } from '../share-fetch-window.ts';
import { LastDelivery } from './last-delivery.ts';
import type { ShareRetryTarget } from './share-retry-target.ts';
import {
  type ShareJob,
  type ShareRunLimits,
  type ShareRunOptions,
  UNTIMED,
  type Untimed,
} from './share-run-options.ts';
import { TimeSlice } from './time-slice.ts';

const RETRY_DEFAULTS = { attempts: 10, initial: 1000, max: 60_000 };

/** An acquired record, deserialized or with the reason why it cannot be. */
export type AcquiredJob = { readonly held: HeldRecord } & (
  | { readonly record: ShareJob; readonly error?: undefined }
  | { readonly record?: undefined; readonly error: DeserializationError }
);

/** `release` counts as a delivery, and `return` does not. */
type JobAcknowledgement = 'accept' | 'reject' | 'release' | 'return';

/** What a run needs from its consumer. */
export interface JobSource {
  /** Returns the next buffered record, if any. */
  take(): AcquiredJob | undefined;
  /** Reports how many more jobs could start now, so that the consumer acquires about that many. */
  demand(count: number): void;
  /** Reports a finished handler call, from which the consumer estimates how much to acquire ahead. */
  finished(startedAt: number): void;
  acknowledge(held: HeldRecord, type: JobAcknowledgement): void;
  /** Whether returning a job is free, and a result counts even after the job's lock was lost. */
  hasWorkerSessions(): boolean;
  /** Stops acquiring ahead, and returns the buffered records if that is free. */
  shed(): void;
  /** Resolves when the acknowledgements have their results. */
  flush(): Promise<unknown>;
  /** Stops acquiring, and releases the buffered records. */
  stop(): void;
}

export interface ShareRunContext extends Omit<FailureContext, 'retries'> {
  readonly cluster: Cluster;
  readonly group: string;
  /** Resolves once jobs may be acquired, with the retry topic if retries wait in the scheduler. */
  readonly prepare: (stopping: AbortSignal) => Promise<ShareRetryTarget | undefined>;
  /** The objects whose `close()` must not wait for a handler that calls it. */
  readonly owners: readonly object[];
}

type JobPhase =
  | { readonly state: 'ready' | 'blocked' | 'recovering' | 'finished' }
  /**
   * A suspect job may have crashed its previous workers. Before it runs alone, it waits for the delivery
   * limit (`checking`), for the other calls (`isolating`), and for their acknowledgements (`flushing`).
   */
  | { readonly state: 'checking' | 'isolating' | 'flushing' }
  | { readonly state: 'running'; readonly call: HandlerCall }
  | { readonly state: 'waiting'; readonly timer: Timer };

interface ActiveJob {
  /** Where the job was first read. Its retries have the same origin. */
  readonly origin: string;
  held: HeldRecord;
  readonly record: ShareJob | undefined;
  /** The attempts before this delivery, which only a scheduled retry has. */
  readonly earlierAttempts: number;
  attempts: number;
  lastError: string | undefined;
  phase: JobPhase;
  /** Whether the lock has ended, so that another worker can have the job. */
  isLost: boolean;
}

export class ShareRun {
  readonly #source: JobSource;
  readonly #options: ShareRunOptions;
  readonly #limits: ShareRunLimits;
  readonly #context: ShareRunContext & { retries?: ShareRetryTarget | undefined };
  readonly #runHandler: HandlerRunner;
  readonly #retryPolicy: RetryPolicy;
  readonly #failureHandler: FailureHandler;
  readonly #watchdog: ProcessingWatchdog<ActiveJob>;
  readonly #jobs = new Set<ActiveJob>();
  /** The job of each unfinished call, by origin. */
  readonly #calls = new Map<string, ActiveJob>();
  readonly #blocked = new Set<ActiveJob>();
  readonly #timeSlice: TimeSlice;
  /** The jobs that have waited. They start before new jobs. */
  readonly #ready = new Fifo<ActiveJob>();
  readonly #stalls = new Map<ActiveJob, string>();
  readonly #stopping = new AbortController();
  readonly #stopped = Promise.withResolvers<void>();
  readonly #drained = Promise.withResolvers<void>();
  readonly #lastDelivery: LastDelivery;
  /** The first job is acquired alone, because it may be the one that has crashed the previous process. */
  #acquires: 'nothing' | 'first' | 'all' = 'nothing';
  /** The job that runs alone. No other job is admitted until its call ends. */
  #suspect: ActiveJob | undefined;
  #running = 0;
  #failure: { readonly error: unknown } | undefined;

  /** @throws KafkaError INVALID_ARGUMENT if a retry option is invalid */
  constructor(source: JobSource, options: ShareRunOptions, limits: ShareRunLimits, context: ShareRunContext) {
    this.#source = source;
    this.#options = options;
    this.#limits = limits;
    this.#context = { ...context };
    this.#runHandler = createHandlerRunner(context.owners);
    this.#timeSlice = new TimeSlice(context.clock);
    this.#lastDelivery = new LastDelivery(context.cluster, context.group, options.onFailure !== 'skip');
    this.#retryPolicy = new RetryPolicy(options.retry ?? {}, context.cluster.random, RETRY_DEFAULTS);
    const onFailure = options.onFailure ?? defaultDeadLetter(this.#lastDelivery, context);
    this.#failureHandler = new FailureHandler(onFailure, this.#retryPolicy, this.#context);
    this.#watchdog = new ProcessingWatchdog(context.clock, limits.timeout, (job) => this.#timeOut(job));
  }

  /** Why the worker makes no progress, if it does not. */
  get stallReason(): string | undefined {
    if (this.#running === 0 && this.#freeSlots === 0)
      return `${this.#calls.size} handler calls have timed out and not ended. Make the handler obey its signal, or restart the worker.`;
    const [reason] = this.#stalls.values();
    if (reason !== undefined || this.#jobs.size - this.#running < this.#limits.maxJobs) return reason;
    const lastError = this.#jobs.values().next().value?.lastError;
    return `all ${this.#jobs.size} acquired jobs have failed and wait for a retry: ${lastError}`;
  }

  get #freeSlots(): number {
    const { concurrency } = this.#limits;
    // A call that has timed out frees its slot, but such calls must not pile up without a limit.
    return Math.min(concurrency - this.#running, 2 * concurrency - this.#calls.size);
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
    this.startJobs();
    this.#prepare().catch((error: unknown) => this.#stopping.signal.aborted || this.stop({ error }));
    await this.#stopped.promise;
    signal?.removeEventListener('abort', stop);
    const { drainTimeout } = this.#limits;
    if (Number.isFinite(drainTimeout))
      await waitAtMost(this.#context.clock, drainTimeout, this.#drained.promise);
    else await this.#drained.promise;
    this.abandon();
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async #prepare(): Promise<void> {
    const { signal } = this.#stopping;
    const [retries] = await Promise.all([this.#context.prepare(signal), this.#lastDelivery.prepare()]);
    this.#context.retries = retries;
    if (this.#acquires === 'nothing') this.#acquires = 'first';
    if (!signal.aborted) this.startJobs();
  }

  /** Starts as many jobs as the concurrency allows. The consumer calls it when records have arrived. */
  startJobs(): void {
    while (this.#freeSlots > 0 && this.#suspect === undefined && !this.#stopping.signal.aborted) {
      const ready = this.#ready.shift();
      if (ready !== undefined) {
        if (ready.phase.state === 'ready') this.#start(ready);
        continue;
      }
      const acquired = this.#source.take();
      if (acquired === undefined) break;
      this.#admit(acquired);
    }
    // A fetch that was in flight can still bring records after the stop.
    if (this.#stopping.signal.aborted) return this.#stopSource();
    if (this.#suspect !== undefined) return this.#isolate(this.#suspect);
    this.#source.demand(this.#acquires === 'all' ? this.#freeSlots : Number(this.#acquires === 'first'));
  }

  #stopSource(): void {
    for (let acquired = this.#source.take(); acquired !== undefined; acquired = this.#source.take()) {
      // Without a worker session, returning a job uses a delivery. At the last one, it needs a dead letter.
      const mayBeLast = acquired.held.raw.deliveryCount >= SUSPECT_DELIVERY_COUNT;
      if (mayBeLast && !this.#source.hasWorkerSessions()) this.#admit(acquired);
      else this.#source.acknowledge(acquired.held, 'return');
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
    for (const job of this.#jobs) {
      const { phase } = job;
      if (phase.state === 'running') phase.call.requestStop(reason);
      else if (phase.state !== 'recovering' && phase.state !== 'checking') this.#finish(job, 'return');
    }
    if (this.#jobs.size === 0) this.#drained.resolve();
    this.#stopped.resolve();
  }

  /** Aborts the remaining handler calls, and returns their jobs. */
  abandon(): void {
    this.stop();
    const { logger, group } = this.#context;
    if (this.#jobs.size > 0)
      logger.warn(
        { event: 'consumer.jobs_abandoned', group, jobs: this.#jobs.size },
        'worker has stopped before it stored the results of its jobs, so they can run again',
      );
    for (const job of this.#jobs) {
      this.#leavePhase(job)?.abort(
        clientError('TIMED_OUT', 'the handler did not finish before the shutdown'),
      );
      this.#finish(job, 'return');
    }
    this.#watchdog.close();
  }

  #admit({ held, record, error }: AcquiredJob): void {
    const isRetry = held.topic === this.#context.retries?.topic;
    // A probe of the retry topic.
    if (isRetry && !held.raw.headers.has(RETRY_TOPIC_HEADER)) return this.#source.acknowledge(held, 'accept');
    const retried = isRetry && record !== undefined ? restoreRetry(record) : undefined;
    const first = retried?.record ?? record;
    // In a recreated or restored topic, the offset can belong to another job.
    const origin = `${first?.topic}-${first?.partition}@${first?.offset}/${first?.timestamp}`;
    if (this.#adopt(origin, held)) return;
    const job: ActiveJob = {
      origin,
      held,
      record: first,
      earlierAttempts: retried?.attempts ?? 0,
      attempts: 0,
      lastError: retried?.lastError,
      phase: { state: 'ready' },
      isLost: false,
    };
    this.#jobs.add(job);
    held.onLost = () => this.#lose(job);
    if (this.#acquires !== 'all') {
      this.#acquires = 'all';
      // The setup has failed if the brokers were unreachable when the run started.
      void this.#lastDelivery.prepare();
    }
    if (error !== undefined) void this.#recover(job, error);
    else if (held.raw.deliveryCount >= SUSPECT_DELIVERY_COUNT) void this.#admitSuspect(job);
    else this.#start(job);
  }

  /** Gives a new lock to the running job that has lost it. Returns false if there is no such job. */
  #adopt(origin: string, held: HeldRecord): boolean {
    const job = this.#calls.get(origin);
    if (job?.phase.state !== 'running' || !job.isLost) return false;
    const { raw, topic } = job.held;
    // After a restore, the offset can belong to another record.
    if (topic !== held.topic || raw.offset !== held.raw.offset || raw.timestamp !== held.raw.timestamp)
      return false;
    job.held.onLost = undefined;
    job.held = held;
    job.isLost = false;
    held.onLost = () => this.#lose(job);
    return true;
  }

  async #admitSuspect(job: ActiveJob): Promise<void> {
    const { deliveryCount } = job.held.raw;
    job.phase = { state: 'checking' };
    this.#suspect = job;
    const isLast = deliveryCount >= (await this.#lastDelivery.prepare());
    if (!this.#jobs.has(job)) return this.startJobs();
    if (isLast) {
      const message = `the job has no result after ${deliveryCount - 1} deliveries, because its workers crashed or lost its lock`;
      void this.#recover(job, clientError('ABORTED', message));
    } else if (this.#stopping.signal.aborted) this.#finish(job, 'return');
    else job.phase = { state: 'isolating' };
    this.startJobs();
  }

  /** Starts the suspect job once the other calls have ended and the broker has their results. */
  #isolate(job: ActiveJob): void {
    this.#source.shed();
    this.#source.demand(0);
    if (job.phase.state !== 'isolating' || this.#running > 0 || this.#freeSlots === 0) return;
    job.phase = { state: 'flushing' };
    void this.#source.flush().then(() => job.phase.state === 'flushing' && this.#start(job));
  }

  #start(job: ActiveJob): void {
    if (this.#calls.has(job.origin)) {
      job.phase = { state: 'blocked' };
      this.#blocked.add(job);
      return this.#watchdog.begin(job);
    }
    assert(this.#freeSlots > 0, 'a job starts without a free slot');
    this.#running++;
    job.attempts++;
    const call = new HandlerCall(job.earlierAttempts + job.attempts, job.lastError);
    job.phase = { state: 'running', call };
    this.#calls.set(job.origin, job);
    void this.#process(job, call);
  }

  async #process(job: ActiveJob, call: HandlerCall): Promise<void> {
    // Yield first, so that a handler never runs synchronously inside `startJobs()`.
    let turn: Promise<void> | undefined = Promise.resolve();
    for (; turn !== undefined; turn = this.#timeSlice.yieldIfNeeded()) await turn;
    const startedAt = this.#context.clock.monotonic();
    // The job can have lost its lock, or have been abandoned, while it has waited for its turn.
    const isCalled = job.phase.state === 'running' && !job.isLost;
    let failure: { readonly error: unknown } | undefined;
    try {
      if (isCalled) {
        this.#watchdog.begin(job);
        await this.#invoke(job, call);
      }
    } catch (error) {
      failure = { error };
    }
    this.#calls.delete(job.origin);
    // After a timeout or a shutdown, the job has moved on, and the call's result is ignored.
    if (job.phase.state === 'running') {
      this.#leavePhase(job);
      this.#source.finished(startedAt);
      // A handler that has seen its signal can have returned before it was done.
      if (!isCalled || call.sawAbort) this.#finish(job, 'return');
      else if (failure === undefined) this.#finish(job, 'accept');
      else if (call.interrupted) this.#finish(job, 'return');
      else this.#fail(job, failure.error);
    }
    for (const blocked of this.#blocked) {
      if (blocked.origin !== job.origin) continue;
      this.#leavePhase(blocked);
      this.#ready.push(blocked);
    }
    this.startJobs();
  }

  #invoke(job: ActiveJob, call: HandlerCall): Promise<void> {
    const record = job.record!;
    const untimed: Untimed = (work) => {
      const isCurrent = (): boolean => job.phase.state === 'running' && job.phase.call === call;
      if (isCurrent()) this.#watchdog.end(job);
      return work.finally(() => isCurrent() && this.#watchdog.begin(job));
    };
    const context = this.#context.hooks === undefined ? call : Object.assign(call, { [UNTIMED]: untimed });
    const invoke = async (): Promise<void> => void (await this.#options.handler(record, context));
    const { clientId, group } = this.#context;
    if (!processChannel.hasSubscribers) return this.#runHandler(invoke);
    const { topic, partition, offset, key, value, headers } = record;
    const trace = { clientId, group, topic, partition, offset, key, headers, tombstone: value === null };
    return this.#runHandler(() => processChannel.tracePromise(invoke, trace));
  }

  /** Makes the job `ready`. Returns its call, if it was running. That call's result is then ignored. */
  #leavePhase(job: ActiveJob): HandlerCall | undefined {
    const { phase } = job;
    job.phase = { state: 'ready' };
    if (this.#suspect === job) this.#suspect = undefined;
    this.#watchdog.end(job);
    if (phase.state === 'blocked') this.#blocked.delete(job);
    if (phase.state === 'waiting') phase.timer.cancel();
    if (phase.state !== 'running') return undefined;
    this.#running--;
    return phase.call;
  }

  #timeOut(job: ActiveJob): void {
    if (job.phase.state !== 'running' && job.phase.state !== 'blocked') return;
    const call = this.#leavePhase(job);
    // A blocked job uses an attempt too. It would otherwise wait forever for a call that never ends.
    if (call === undefined) job.attempts++;
    const { topic, partition, offset } = job.record!;
    const subject = call === undefined ? "the job's earlier call" : 'the handler';
    const message = `${subject} did not finish within ${this.#limits.timeout} ms`;
    const error = clientError('TIMED_OUT', message, { topic, partition, offset });
    call?.abort(error);
    this.#fail(job, error);
    this.startJobs();
  }

  #lose(job: ActiveJob): void {
    if (job.isLost) return;
    job.isLost = true;
    const { topic, partition, raw } = job.held;
    const details = { topic, partition: partition.partition, offset: raw.offset };
    if (job.phase.state !== 'running') {
      this.#finish(job, 'return');
      // The consumer is in the middle of updating its records.
      return queueMicrotask(() => this.startJobs());
    }
    const { logger, group } = this.#context;
    logger.warn(
      { event: 'consumer.job_lock_lost', group, ...details },
      'running job has lost its lock, so it can run twice',
    );
    // The call keeps its slot until it ends.
    job.phase.call.abort(
      clientError('ABORTED', "the job's lock was lost, so it will be redelivered", details),
    );
  }

  #fail(job: ActiveJob, error: unknown): void {
    if (job.isLost) return this.#finish(job, 'return');
    // A serde that cannot load is this worker's problem and not the job's, so the job waits here.
    const waitsInScheduler = this.#context.retries !== undefined && !isSerdeLoadError(error);
    if (waitsInScheduler || error instanceof PostponedError) return void this.#recover(job, error);
    job.lastError = describeError(error).message;
    let delay: number | undefined;
    try {
      const policy = this.#retryPolicy.with(this.#context.hooks?.retryOf(job.held.raw.headers));
      // Without a scheduler, a job's own list of delays also waits here.
      delay = isSerdeLoadError(error)
        ? policy.nextDelay(error, job.attempts)
        : policy.scheduledDelay(error, job.attempts);
    } catch (thrown) {
      this.#finish(job, 'return');
      return this.stop({ error: thrown });
    }
    if (delay === undefined) return void this.#recover(job, error);
    if (this.#stopping.signal.aborted) return this.#finish(job, 'return');
    const attempts = job.earlierAttempts + job.attempts;
    const { key, value } = job.held.raw;
    const { topic, partition, offset, timestamp, headers, leaderEpoch } = job.record!;
    const raw = { topic, partition, offset, timestamp, headers, leaderEpoch, key, value };
    this.#context.hooks
      ?.afterFailure(raw, { attempts, error, delay })
      .catch((thrown: unknown) => this.#stopping.signal.aborted || this.stop({ error: thrown }));
    this.#failureHandler.publish('retry', job.record!, attempts, { delay, error });
    this.#wait(job, delay);
  }

  async #postpone(job: ActiveJob, failed: FailedRecord, delay: number): Promise<void> {
    job.attempts--;
    if (await this.#failureHandler.postpone(failed, delay)) this.#finish(job, 'accept');
    else if (this.#stopping.signal.aborted) this.#finish(job, 'return');
    else if (this.#jobs.has(job)) this.#wait(job, delay);
  }

  #wait(job: ActiveJob, delay: number): void {
    const timer = this.#context.clock.setTimer(delay, () => {
      job.phase = { state: 'ready' };
      this.#ready.push(job);
      this.startJobs();
    });
    job.phase = { state: 'waiting', timer };
  }

  async #recover(job: ActiveJob, error: unknown): Promise<void> {
    this.#leavePhase(job);
    job.phase = { state: 'recovering' };
    const { topic, partition, raw } = job.held;
    const bytes = { ...raw, topic, partition: partition.partition };
    const failed: FailedRecord = {
      record: { ...bytes, key: job.record === undefined ? raw.key : job.record.key },
      raw: () => bytes,
      error,
      attempts: job.attempts,
      isObsolete: () => !this.#jobs.has(job),
      onStall: (reason) =>
        void (reason === undefined ? this.#stalls.delete(job) : this.#stalls.set(job, reason)),
    };
    try {
      if (error instanceof PostponedError) return await this.#postpone(job, failed, error.delay);
      const outcome = await this.#failureHandler.recover(failed);
      if (outcome === 'stopped') throw error;
      if (outcome === 'dead-lettered' || outcome === 'skipped') await this.#reportDead(job, error);
      this.#finish(job, outcome === 'skipped' ? 'reject' : 'accept');
    } catch (failure) {
      this.#finish(job, failure === error ? 'release' : 'return');
      const isCanceled = failure !== error && failure instanceof KafkaError && failure.code === 'CLOSED';
      this.stop(isCanceled && this.#stopping.signal.aborted ? undefined : { error: failure });
    }
  }

  async #reportDead({ record, earlierAttempts, attempts }: ActiveJob, error: unknown): Promise<void> {
    const { logger, group } = this.#context;
    try {
      await this.#runHandler(() =>
        this.#options.onDead?.({ job: record, error, attempts: earlierAttempts + attempts }),
      );
    } catch (err) {
      logger.warn({ event: 'consumer.on_dead_failed', group, err }, 'callback for a dead job failed');
    }
  }

  /** Does nothing if the job has already finished. */
  #finish(job: ActiveJob, type: JobAcknowledgement): void {
    if (!this.#jobs.delete(job)) return;
    this.#leavePhase(job);
    job.phase = { state: 'finished' };
    job.held.onLost = undefined;
    // In a worker session, a success counts even without the lock, and saves the job another run.
    const countsWithoutLock = type === 'accept' && this.#source.hasWorkerSessions();
    if (!job.isLost || countsWithoutLock) this.#source.acknowledge(job.held, type);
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
