// Implements `consumer.run()`: polls records, calls the handler as the scheduler directs and handles
// failures.
//
//   source.poll ──> TaskScheduler ──start──> handler ──> finished
//        ^              │                       └ failed ─> retry with backoff ─> onFailure
//        └ hold/release └─ done(offset) ─> source.done ─> commits
//
// When a run ends for any reason, it:
// - stops polling, aborts each handler's `stopSignal` and waits for the handlers;
// - aborts `signal` for the handlers that exceed `drainTimeout`;
// - returns unprocessed records to the source and commits each partition up to its first unprocessed record.
//
// Invariants:
// - A record counts as processed only if its handler returned, it was skipped by policy, or its dead letter
//   or scheduled retry was acknowledged.
// - A failing record affects only its own partition, unless the policy is `stop`.

import type { Timer } from '@moldau/runtime';
import { abortedError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import { hasMoved } from '../assigned-partition.ts';
import type { OwnedPartition, RecordSource } from '../record-source.ts';
import { FailureHandler } from './failure-handler.ts';
import { HandlerInvoker } from './handler-invoker.ts';
import { RetryPolicy } from './retry-policy.ts';
import { resolveLimits, type RunContext, type RunOptions } from './run-options.ts';
import { diagnosticFields, type RunRecord, runRecordTraits, UndecodableRecord } from './run-record.ts';
import { type Task, type TaskEntry, TaskScheduler } from './task-scheduler.ts';

const DEFAULT_DRAIN_TIMEOUT_MS = 30_000;
/** Failed attempts after which a record is reported as stalled. */
const STALL_THRESHOLD = 3;

/**
 * Processes records until `options.signal` is aborted, the consumer closes or a failure stops the run.
 * Resolves after the final commit.
 *
 * @throws KafkaError if the consumer fails, or the handler's error with `onFailure: 'stop'`
 */
export function runConsumer<R extends ConsumerRecord>(
  source: RecordSource<R>,
  options: RunOptions<R>,
  context: RunContext,
): Promise<void> {
  return new ConsumerRun(source, options, context).run();
}

class ConsumerRun<R extends ConsumerRecord> {
  readonly #source: RecordSource<R>;
  readonly #options: RunOptions<R>;
  readonly #context: RunContext;
  readonly #scheduler: TaskScheduler<RunRecord<R>>;
  readonly #retryPolicy: RetryPolicy;
  readonly #failureHandler: FailureHandler;
  readonly #invoker: HandlerInvoker<R>;
  readonly #backoffs = new Map<Task<RunRecord<R>>, Timer>();
  /** The partitions whose abort signal the run listens to, each with a function that removes the listener. */
  readonly #partitions = new Map<OwnedPartition, () => void>();
  readonly #stopping = new AbortController();
  /**
   * Callers of `#waitUntil()`. Their conditions are checked each time the scheduler's effects have been
   * applied.
   */
  #waiters: { readonly condition: () => boolean; readonly resolve: () => void }[] = [];
  #failure: { readonly error: unknown } | undefined;
  #shouldLeave = false;

  constructor(source: RecordSource<R>, options: RunOptions<R>, context: RunContext) {
    this.#source = source;
    this.#options = options;
    this.#context = context;
    this.#scheduler = new TaskScheduler(resolveLimits(options), runRecordTraits(source));
    this.#retryPolicy = new RetryPolicy(options.retry ?? {}, context.random);
    this.#failureHandler = new FailureHandler(options.onFailure ?? 'stop', this.#retryPolicy, context);
    this.#invoker = new HandlerInvoker(source, options, context, this.#failureHandler, (task, error) => {
      this.#shouldLeave = true;
      this.#scheduler.abandon(task);
      this.#end({ error });
    });
  }

  async run(): Promise<void> {
    const { signal } = this.#options;
    const stop = (): void => this.#end();
    signal?.addEventListener('abort', stop);
    if (signal?.aborted === true) this.#end();
    const unsubscribe = this.#source.onRevoke((partitions, deadline) => this.#revoke(partitions, deadline));
    this.#failureHandler.writer
      .createRetryTopic(this.#stopping.signal)
      .catch((error: unknown) => this.#end({ error }));
    try {
      await this.#pollLoop();
      await this.#drain();
      // A consumer without a group cannot commit.
      if (this.#context.group !== undefined) await this.#source.commit();
    } catch (error) {
      this.#failure ??= { error };
    } finally {
      signal?.removeEventListener('abort', stop);
      unsubscribe();
      this.#invoker.close();
      for (const removeListener of this.#partitions.values()) removeListener();
    }
    if (this.#shouldLeave) await this.#context.leave?.();
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async #pollLoop(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        const polled = await this.#source.poll(this.#scheduler.pollSize, signal);
        if (polled === undefined) return this.#end();
        this.#track(polled.partition);
        this.#scheduler.add(polled);
      } catch (error) {
        if (signal.aborted) return;
        if (!this.#scheduleUndecodable(error)) return this.#end({ error });
      }
      this.#applyEffects();
    }
  }

  /**
   * Schedules a record that failed deserialization, in order with the other records. Returns false if `error`
   * is not a deserialization error.
   */
  #scheduleUndecodable(error: unknown): boolean {
    if (!(error instanceof KafkaError) || error.code !== 'DESERIALIZATION_FAILED') return false;
    const skipped = this.#source.skip(error);
    if (skipped === undefined) return true;
    this.#track(skipped.partition);
    this.#scheduler.add({
      partition: skipped.partition,
      records: [new UndecodableRecord(skipped, error)],
      nextOffset: skipped.nextOffset,
      highWatermark: -1,
    });
    return true;
  }

  /** Performs the scheduler's effects until there are none left. */
  #applyEffects(): void {
    for (;;) {
      const effects = this.#scheduler.takeEffects();
      if (effects.length === 0) break;
      for (const effect of effects) {
        if (effect.kind === 'start') void this.#process(effect.task);
        else if (effect.kind === 'done') this.#source.done(effect.partition, effect.nextOffset);
        else if (effect.kind === 'hold') this.#source.hold(effect.partition);
        else if (effect.kind === 'release') this.#source.release(effect.partition);
        else if (effect.kind === 'cancel') this.#cancelBackoff(effect.task);
      }
    }
    if (this.#waiters.length === 0) return;
    const waiters = this.#waiters;
    this.#waiters = waiters.filter((waiter) => !waiter.condition());
    for (const waiter of waiters) if (!this.#waiters.includes(waiter)) waiter.resolve();
  }

  async #process(task: Task<RunRecord<R>>): Promise<void> {
    // Yield first, so that a handler never runs synchronously inside `#applyEffects()`.
    await Promise.resolve();
    try {
      if (task.state === 'running') await this.#attempt(task);
    } catch (error) {
      // A dead letter could not be sent, a callback such as `retryIf` threw, or there is a bug. Handler
      // errors do not reach this point. The record is unprocessed, so the run must stop.
      this.#scheduler.abandon(task);
      this.#end({ error });
    }
    this.#applyEffects();
  }

  async #attempt(task: Task<RunRecord<R>>): Promise<void> {
    if (this.#finishIfOutdated(task)) return;
    // Each retry has its own attempt count, so it is not part of a batch.
    const isRetry = task.queue.partition.partition.topic === this.#context.retries?.topic;
    if (
      (isRetry && task.entries.length > 1) ||
      task.entries.some(({ record }) => record instanceof UndecodableRecord)
    )
      return this.#processIndividually(task);
    const outcome = await this.#invoker.call(task, task.entries);
    if (task.state !== 'running' || this.#finishIfOutdated(task)) return;
    if (outcome === undefined) this.#scheduler.finish(task);
    else if (outcome.interrupted) this.#scheduler.abandon(task);
    else if (!this.#scheduleRetry(task, outcome.error)) {
      if (task.entries.length > 1) await this.#processIndividually(task);
      else await this.#recover(task, task.entries[0]!, outcome.error, task.attempt);
    }
  }

  /** Schedules a retry if the policy allows one. Returns false if the policy allows none. */
  #scheduleRetry(task: Task<RunRecord<R>>, error: unknown): boolean {
    const delay = this.#retryPolicy.nextDelay(error, task.attempt);
    if (delay === undefined) return false;
    if (task.attempt >= STALL_THRESHOLD)
      this.#context.stallTracker.report(task, describeFailure(task, error));
    this.#failureHandler.publish('retry', diagnosticFields(task.entries[0]!.record), task.attempt, {
      delay,
      error,
    });
    this.#scheduler.backOff(task);
    if (task.state !== 'waiting') return true;
    const retry = (): void => {
      this.#backoffs.delete(task);
      this.#scheduler.retry(task);
      this.#applyEffects();
    };
    this.#backoffs.set(task, this.#context.clock.setTimer(delay, retry));
    return true;
  }

  /**
   * Processes a batch record by record, because it failed or contains a record that could not be
   * deserialized. Only records that fail on their own go to `onFailure`.
   */
  async #processIndividually(task: Task<RunRecord<R>>): Promise<void> {
    for (const entry of task.entries) {
      if (task.state !== 'running' || this.#finishIfOutdated(task)) return;
      if (entry.record instanceof UndecodableRecord) {
        if (!(await this.#applyFailurePolicy(task, entry.record, entry.record.error, 0)))
          return this.#stopAt(task, entry.record.error);
      } else {
        const outcome = await this.#invoker.call(task, [entry]);
        if (this.#finishIfOutdated(task)) return;
        if (outcome?.interrupted === true) return this.#scheduler.abandon(task);
        if (
          outcome !== undefined &&
          !(await this.#applyFailurePolicy(task, entry.record, outcome.error, task.attempt))
        )
          return this.#stopAt(task, outcome.error);
      }
      this.#scheduler.finishEntry(task, entry);
      this.#applyEffects();
    }
    this.#scheduler.finish(task);
  }

  async #recover(
    task: Task<RunRecord<R>>,
    entry: TaskEntry<RunRecord<R>>,
    error: unknown,
    attempts: number,
  ): Promise<void> {
    this.#scheduler.startRecovery(task);
    this.#applyEffects();
    if (await this.#applyFailurePolicy(task, entry.record, error, attempts)) this.#scheduler.finish(task);
    else this.#stopAt(task, error);
  }

  /** Returns true if the record now counts as processed. */
  async #applyFailurePolicy(
    task: Task<RunRecord<R>>,
    record: RunRecord<R>,
    error: unknown,
    attempts: number,
  ): Promise<boolean> {
    const { stallTracker } = this.#context;
    const outcome = await this.#failureHandler.recover({
      record: diagnosticFields(record),
      raw: () => (record instanceof UndecodableRecord ? record.raw : this.#source.raw(record)),
      error,
      attempts,
      isObsolete: () => task.state === 'ended' || task.queue.partition.moved,
      onStall: (reason) =>
        reason === undefined ? stallTracker.clear(task) : stallTracker.report(task, reason),
    });
    return outcome !== 'stopped' && outcome !== 'obsolete';
  }

  #stopAt(task: Task<RunRecord<R>>, error: unknown): void {
    if (task.state === 'ended' || this.#finishIfOutdated(task)) return;
    this.#scheduler.abandon(task);
    this.#end({ error });
  }

  /** Ends the task and returns true if its partition's position has changed. */
  #finishIfOutdated(task: Task<RunRecord<R>>): boolean {
    if (!task.queue.partition.moved) return false;
    this.#scheduler.finish(task);
    return true;
  }

  /** Starts listening to a new partition's abort signal. */
  #track(partition: OwnedPartition): void {
    if (this.#partitions.has(partition)) return;
    const onAbort = (): void => {
      if (hasMoved(partition)) {
        this.#invoker.abort(partition, partition.signal.reason);
        this.#scheduler.moved(partition);
        this.#partitions.delete(partition);
      } else this.#abortPartitions([partition], partition.signal.reason);
      this.#applyEffects();
    };
    partition.signal.addEventListener('abort', onAbort, { once: true });
    this.#partitions.set(partition, () => partition.signal.removeEventListener('abort', onAbort));
  }

  async #revoke(partitions: readonly OwnedPartition[], deadline: AbortSignal): Promise<void> {
    const reason = clientError('ABORTED', 'the partition is being revoked');
    for (const partition of partitions) {
      this.#scheduler.stopPartition(partition);
      this.#invoker.requestStop(partition, reason);
    }
    this.#applyEffects();
    await this.#waitUntil(
      () => partitions.every((partition) => this.#scheduler.activeTasks(partition) === 0),
      deadline,
    );
    this.#abortPartitions(partitions, deadline.aborted ? deadline.reason : reason);
    this.#applyEffects();
  }

  /** Aborts the partitions' running calls and ignores their results. */
  #abortPartitions(partitions: Iterable<OwnedPartition>, reason: unknown): void {
    for (const partition of partitions) {
      this.#invoker.abort(partition, reason);
      this.#scheduler.remove(partition);
      this.#partitions.get(partition)?.();
      this.#partitions.delete(partition);
    }
  }

  /** Starts shutting down the run. The first failure is the one that `run()` throws. */
  #end(failure?: { readonly error: unknown }): void {
    this.#failure ??= failure;
    if (this.#stopping.signal.aborted) return;
    const { signal } = this.#options;
    const reason =
      signal?.aborted === true ? abortedError(signal, 'run') : clientError('CLOSED', 'the run is stopping');
    this.#scheduler.stop();
    this.#invoker.requestStopAll(reason);
    this.#stopping.abort(reason);
    this.#applyEffects();
  }

  /** Waits up to `drainTimeout` for running tasks. */
  async #drain(): Promise<void> {
    const drainTimeout = new AbortController();
    const timeout = this.#options.drainTimeout ?? DEFAULT_DRAIN_TIMEOUT_MS;
    const timer = this.#context.clock.setTimer(timeout, () => drainTimeout.abort());
    await this.#waitUntil(() => this.#scheduler.totalActiveTasks === 0, drainTimeout.signal);
    timer.cancel();
    const partitions = [...this.#partitions.keys()];
    this.#abortPartitions(
      partitions,
      clientError('TIMED_OUT', `the handler did not finish within ${timeout} ms after the run stopped`),
    );
    this.#scheduler.dropOutdated();
    this.#applyEffects();
    for (const partition of partitions) this.#source.redeliver(partition);
  }

  #waitUntil(condition: () => boolean, deadline: AbortSignal): Promise<void> {
    if (condition() || deadline.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiters.push({ condition: () => deadline.aborted || condition(), resolve });
      deadline.addEventListener('abort', () => this.#applyEffects(), { once: true });
    });
  }

  #cancelBackoff(task: Task<RunRecord<R>>): void {
    this.#backoffs.get(task)?.cancel();
    this.#backoffs.delete(task);
  }
}

function describeFailure(
  { queue, entries, attempt }: Task<RunRecord<ConsumerRecord>>,
  error: unknown,
): string {
  const { topic, partition } = queue.partition.partition;
  const reason = error instanceof Error ? error.message : String(error);
  return (
    `the handler has failed ${attempt} times for the record at ${topic}-${partition} offset ` +
    `${entries[0]!.offset}, and will be retried: ${reason}`
  );
}
