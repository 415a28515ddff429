// Implements `consumer.run()`: polls records, calls the handler as the scheduler directs and handles
// failures.
//
//   source.poll ──> TaskScheduler ──start──> handler ──> finished
//        ^              │                       └ failed ─> retry with backoff ─> onFailure: dead letter |
//                                               skip | stop
//        └ hold/release └─ done(prefix) ─> source.done ─> commits
//
// When a run ends for any reason, it:
// - stops polling, aborts each handler's `stopSignal` and waits for the handlers;
// - aborts `signal` for the handlers that exceed `drainTimeout`;
// - returns unprocessed records to the source and commits each partition's completed prefix.
//
// Invariants:
// - A record counts as processed only if its handler returned, it was skipped by policy, or its dead letter
//   was acknowledged.
// - A failing record affects only its own partition, unless the policy is `stop`.

import type { Timer } from '@moldau/runtime';

import { aborted, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import { hasMoved } from '../owned-position.ts';
import type { OwnedPartition, RecordSource } from '../record-source.ts';
import { FailedRecords } from './failed-records.ts';
import { HandlerCalls } from './handler-calls.ts';
import { RetryPolicy } from './retry-policy.ts';
import { checkedLimits } from './run-limits.ts';
import type { RunContext, RunOptions } from './run-options.ts';
import { runRecordTraits, UndecodableRecord, type RunRecord } from './run-record.ts';
import { WorkSchedule } from './work-schedule.ts';
import type { Work, WorkEntry } from './work.ts';

const DEFAULT_DRAIN_TIMEOUT = 30_000;
/** Failed attempts after which a record is reported as stalled. */
const STALLED_FROM = 3;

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
  readonly #schedule: WorkSchedule<RunRecord<R>>;
  readonly #policy: RetryPolicy;
  readonly #failed: FailedRecords<R>;
  readonly #calls: HandlerCalls<R>;
  readonly #backoffs = new Map<Work<RunRecord<R>>, Timer>();
  /** The known partitions, each with a function that removes its abort listener. */
  readonly #partitions = new Map<OwnedPartition, () => void>();
  readonly #ending = new AbortController();
  /** Conditions that are checked after every step. */
  #waiters: { readonly holds: () => boolean; readonly resolve: () => void }[] = [];
  #failure: { readonly error: unknown } | undefined;
  #leaves = false;

  constructor(source: RecordSource<R>, options: RunOptions<R>, context: RunContext) {
    this.#source = source;
    this.#options = options;
    this.#context = context;
    this.#schedule = new WorkSchedule(checkedLimits(options), runRecordTraits(source));
    this.#policy = new RetryPolicy(options.retry ?? {}, context.random);
    this.#failed = new FailedRecords(source, options.otherwise ?? 'stop', this.#policy, context);
    this.#calls = new HandlerCalls(source, options, context, this.#failed, (work, error) => {
      this.#leaves = true;
      this.#schedule.abandoned(work);
      this.#end({ error });
    });
  }

  async run(): Promise<void> {
    const { signal } = this.#options;
    const stop = (): void => this.#end();
    signal?.addEventListener('abort', stop);
    if (signal?.aborted === true) this.#end();
    const unsubscribe = this.#source.onRevoke((partitions, deadline) => this.#revoke(partitions, deadline));
    try {
      await this.#takeAll();
      await this.#drain();
      // A consumer without a group cannot commit.
      if (this.#context.group !== undefined) await this.#source.commit();
    } catch (error) {
      this.#failure ??= { error };
    } finally {
      signal?.removeEventListener('abort', stop);
      unsubscribe();
      this.#calls.close();
      for (const forget of this.#partitions.values()) forget();
    }
    if (this.#leaves) await this.#context.leave?.();
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async #takeAll(): Promise<void> {
    const { signal } = this.#ending;
    while (!signal.aborted) {
      try {
        const taken = await this.#source.take(this.#schedule.takeSize, signal);
        if (taken === undefined) return this.#end();
        this.#know(taken.partition);
        this.#schedule.taken(taken);
      } catch (error) {
        if (signal.aborted) return;
        if (!this.#takeUndecodable(error)) return this.#end({ error });
      }
      this.#apply();
    }
  }

  /** Schedules a record that failed deserialization like any other. Returns false for any other error. */
  #takeUndecodable(error: unknown): boolean {
    if (!(error instanceof KafkaError) || error.code !== 'DESERIALIZATION_FAILED') return false;
    const skipped = this.#source.skip(error);
    if (skipped === undefined) return true;
    this.#know(skipped.partition);
    this.#schedule.taken({
      partition: skipped.partition,
      records: [new UndecodableRecord(skipped, error)],
      nextOffset: skipped.nextOffset,
      highWatermark: -1,
    });
    return true;
  }

  /** Performs the scheduler's effects until there are none left. */
  #apply(): void {
    for (;;) {
      const effects = this.#schedule.drain();
      if (effects.length === 0) break;
      for (const effect of effects) {
        if (effect.kind === 'start') void this.#process(effect.work);
        else if (effect.kind === 'done') this.#source.done(effect.partition, effect.nextOffset);
        else if (effect.kind === 'hold') this.#source.hold(effect.partition);
        else if (effect.kind === 'release') this.#source.release(effect.partition);
        else if (effect.kind === 'cancel') this.#cancelBackoff(effect.work);
      }
    }
    if (this.#waiters.length === 0) return;
    const waiters = this.#waiters;
    this.#waiters = waiters.filter((waiter) => !waiter.holds());
    for (const waiter of waiters) if (!this.#waiters.includes(waiter)) waiter.resolve();
  }

  async #process(work: Work<RunRecord<R>>): Promise<void> {
    // Yield first, so that a handler never runs synchronously inside `#apply()`.
    await Promise.resolve();
    try {
      if (work.state === 'running') await this.#attempt(work);
    } catch (error) {
      // This is a failed dead letter or a bug, not a handler error. The record is unprocessed, so the run
      // must stop.
      this.#schedule.abandoned(work);
      this.#end({ error });
    }
    this.#apply();
  }

  async #attempt(work: Work<RunRecord<R>>): Promise<void> {
    if (this.#isOutdated(work)) return;
    if (work.entries.some((entry) => entry.record instanceof UndecodableRecord)) return this.#oneByOne(work);
    const outcome = await this.#calls.call(work, work.entries);
    if (work.state !== 'running' || this.#isOutdated(work)) return;
    if (outcome === undefined) this.#schedule.finished(work);
    else if (outcome.ended) this.#schedule.abandoned(work);
    else if (!this.#again(work, outcome.error)) {
      if (work.entries.length > 1) await this.#oneByOne(work);
      else await this.#settle(work, work.entries[0]!, outcome.error, work.attempt);
    }
  }

  /** Schedules a retry if the policy allows one. Returns whether it does. */
  #again(work: Work<RunRecord<R>>, error: unknown): boolean {
    const delay = this.#policy.delay(error, work.attempt);
    if (delay === undefined) return false;
    if (work.attempt >= STALLED_FROM) this.#context.stalled.stalls(work, failing(work, error));
    this.#failed.tell('retry', work.entries[0]!.record, work.attempt, { delay, error });
    this.#schedule.waits(work);
    if (work.state !== 'waiting') return true;
    const retry = (): void => {
      this.#backoffs.delete(work);
      this.#schedule.retry(work);
      this.#apply();
    };
    this.#backoffs.set(work, this.#context.clock.setTimer(delay, retry));
    return true;
  }

  /** Processes a failed batch record by record. Only records that fail on their own go to `onFailure`. */
  async #oneByOne(work: Work<RunRecord<R>>): Promise<void> {
    for (const entry of work.entries) {
      if (work.state !== 'running' || this.#isOutdated(work)) return;
      if (entry.record instanceof UndecodableRecord) {
        if (!(await this.#failed.settle(work, entry.record, entry.record.error, 0)))
          return this.#stopAt(work, entry.record.error);
      } else {
        const outcome = await this.#calls.call(work, [entry]);
        if (this.#isOutdated(work)) return;
        if (outcome?.ended === true) return this.#schedule.abandoned(work);
        if (
          outcome !== undefined &&
          !(await this.#failed.settle(work, entry.record, outcome.error, work.attempt))
        )
          return this.#stopAt(work, outcome.error);
      }
      this.#schedule.finishedEntry(work, entry);
      this.#apply();
    }
    this.#schedule.finished(work);
  }

  async #settle(
    work: Work<RunRecord<R>>,
    entry: WorkEntry<RunRecord<R>>,
    error: unknown,
    attempts: number,
  ): Promise<void> {
    this.#schedule.settles(work);
    this.#apply();
    if (await this.#failed.settle(work, entry.record, error, attempts)) this.#schedule.finished(work);
    else this.#stopAt(work, error);
  }

  #stopAt(work: Work<RunRecord<R>>, error: unknown): void {
    if (work.state === 'over' || this.#isOutdated(work)) return;
    this.#schedule.abandoned(work);
    this.#end({ error });
  }

  /** Ends the task and returns true if its partition's position has changed. */
  #isOutdated(work: Work<RunRecord<R>>): boolean {
    if (!work.lane.partition.moved) return false;
    this.#schedule.finished(work);
    return true;
  }

  /** Starts listening to a new partition's abort signal. */
  #know(partition: OwnedPartition): void {
    if (this.#partitions.has(partition)) return;
    const lost = (): void => {
      if (hasMoved(partition)) {
        this.#calls.abort(partition, partition.signal.reason);
        this.#schedule.moved(partition);
        this.#partitions.delete(partition);
      } else this.#cutOff([partition], partition.signal.reason);
      this.#apply();
    };
    partition.signal.addEventListener('abort', lost, { once: true });
    this.#partitions.set(partition, () => partition.signal.removeEventListener('abort', lost));
  }

  async #revoke(partitions: readonly OwnedPartition[], deadline: AbortSignal): Promise<void> {
    const reason = clientError('ABORTED', 'the partition is being revoked');
    for (const partition of partitions) {
      this.#schedule.giveUp(partition);
      this.#calls.end(partition, reason);
    }
    this.#apply();
    await this.#until(
      () => partitions.every((partition) => this.#schedule.inWork(partition) === 0),
      deadline,
    );
    this.#cutOff(partitions, deadline.aborted ? deadline.reason : reason);
    this.#apply();
  }

  /** Aborts the partitions' running calls and ignores their results. */
  #cutOff(partitions: Iterable<OwnedPartition>, reason: unknown): void {
    for (const partition of partitions) {
      this.#calls.abort(partition, reason);
      this.#schedule.forget(partition);
      this.#partitions.get(partition)?.();
      this.#partitions.delete(partition);
    }
  }

  /** Starts shutting down the run. The first failure is the one that `run()` throws. */
  #end(failure?: { readonly error: unknown }): void {
    this.#failure ??= failure;
    if (this.#ending.signal.aborted) return;
    const { signal } = this.#options;
    const reason = signal?.aborted === true ? aborted(signal, 'run') : clientError('CLOSED', 'the run is stopping');
    this.#schedule.stop();
    this.#calls.endAll(reason);
    this.#ending.abort(reason);
    this.#apply();
  }

  /** Waits up to `drainTimeout` for running tasks. */
  async #drain(): Promise<void> {
    const over = new AbortController();
    const timeout = this.#options.drainTimeout ?? DEFAULT_DRAIN_TIMEOUT;
    const timer = this.#context.clock.setTimer(timeout, () => over.abort());
    await this.#until(() => this.#schedule.allInWork === 0, over.signal);
    timer.cancel();
    const partitions = [...this.#partitions.keys()];
    this.#cutOff(
      partitions,
      clientError('TIMED_OUT', `the handler did not finish within ${timeout} ms after the run stopped`),
    );
    this.#schedule.forgetMoved();
    this.#apply();
    for (const partition of partitions) this.#source.giveBack(partition);
  }

  #until(holds: () => boolean, deadline: AbortSignal): Promise<void> {
    if (holds() || deadline.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiters.push({ holds: () => deadline.aborted || holds(), resolve });
      deadline.addEventListener('abort', () => this.#apply(), { once: true });
    });
  }

  #cancelBackoff(work: Work<RunRecord<R>>): void {
    this.#backoffs.get(work)?.cancel();
    this.#backoffs.delete(work);
  }
}

function failing({ lane, entries, attempt }: Work<RunRecord<ConsumerRecord>>, error: unknown): string {
  const { topic, partition } = lane.partition.partition;
  const why = error instanceof Error ? error.message : String(error);
  return `the handler has failed ${attempt} times for the record at ${topic}-${partition} offset ` + `${entries[0]!.offset}, and will be retried: ${why}`;
}
