// Delivers scheduled records. It is a Kafka client, so it works against any cluster. The broker and `moldau
// scheduler` choose which topics to serve. See docs/internals/scheduler.md.
//
// Invariants:
// - Each target has its own task, reader and transactional id, so a failure is confined to one target.
// - The schedules in memory take at most twice `maxBytes`, however many are pending. One large record can be
//   in delivery in addition.

import {
  type CloseOptions,
  connect,
  type ConnectOptions,
  type Kafka,
  type Logger,
  type Status,
} from '@moldau/client';
import { BaseService, mostSevereStatus } from '@moldau/client/service';
import { Histogram, type MetricFamily } from '@moldau/metrics';
import { invariant, Mutex, sleep } from '@moldau/primitives';
import { findScheduleTargetError, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import type { Clock } from '@moldau/runtime';
import { RetryLimiter } from './delivery/retry-limiter.ts';
import { ScheduleTask } from './delivery/schedule-task.ts';
import { schedulerMetrics } from './scheduler-metrics.ts';

const DEFAULT_MAX_BYTES = 24 * 1024 * 1024;
const METADATA_MAX_AGE_MS = 1000;
/** The request for metadata can go to a broker that does not respond. */
const METADATA_WAIT_MS = 500;
const LATENESS_BUCKETS_SECONDS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 60, 600, 3600];

export interface SchedulerOptions {
  readonly connection: ConnectOptions;
  /** The clock by which schedules are due. Default: the client's clock. */
  readonly clock?: Clock;
  readonly logger: Logger;
  /** The memory for the schedules that are due first, in bytes. Default: 24 MiB. */
  readonly maxBytes?: number | undefined;
  /** Closes the scheduler when it is aborted. */
  readonly signal?: AbortSignal | undefined;
}

export class Scheduler extends BaseService<CloseOptions> {
  /** The scheduler's client. */
  readonly kafka: Kafka;
  readonly #options: SchedulerOptions;
  readonly #tasks = new Map<string, ScheduleTask>();
  readonly #stopping = new Set<Promise<void>>();
  readonly #lateness = new Histogram(LATENESS_BUCKETS_SECONDS);
  readonly #largeDeliveries = new Mutex();
  readonly #cronEvaluations = new Mutex();
  readonly #retries: RetryLimiter;
  /** The memory that all tasks have reported. */
  #usedBytes = 0;
  /** The metadata refreshes since `#refreshedAtMs`, by target. */
  readonly #refreshes = new Map<string, Promise<void>>();
  /** The targets that have needed metadata since `#refreshedAtMs`. They share the next request. */
  readonly #activeTargets = new Set<string>();
  #refreshedAtMs = -Infinity;

  constructor(options: SchedulerOptions) {
    super();
    this.#options = options;
    this.kafka = connect({ clientId: 'moldau-scheduler', ...options.connection, logger: options.logger });
    this.#retries = new RetryLimiter(this.kafka.cluster.clock);
    this.closeWith(options.signal);
  }

  /** Replaces the set of topics whose schedules are delivered. */
  assign(targets: Iterable<string>): void {
    const assigned = new Set(this.closing.aborted ? [] : targets);
    for (const [target, task] of this.#tasks) {
      if (assigned.has(target)) continue;
      this.#tasks.delete(target);
      const stopped = task.stop().finally(() => this.#stopping.delete(stopped));
      this.#stopping.add(stopped);
    }
    for (const target of assigned)
      if (!this.#tasks.has(target) && findScheduleTargetError(target) === undefined)
        this.#tasks.set(target, this.#startTask(target));
    for (const task of this.#tasks.values()) task.enforceLimit();
  }

  /**
   * Returns whether the schedules of `target` are read up to `offset`, and all that are due are delivered.
   */
  isIdle(target: string, offset: number): boolean {
    return this.#tasks.get(target)?.isIdle(offset) === true;
  }

  /** Returns the first time after `nowMs` at which a target's next schedule is due, or Infinity. */
  nextDueMs(nowMs: number): number {
    const times = Array.from(this.#tasks.values(), ({ nextDueMs }) => nextDueMs);
    return Math.min(...times.filter((dueMs) => dueMs > nowMs));
  }

  collectMetrics(): MetricFamily[] {
    return schedulerMetrics([...this.#tasks.values()], this.#lateness);
  }

  protected currentStatus(): Status {
    return mostSevereStatus(Array.from(this.#tasks.values(), ({ status }) => status));
  }

  /** Aborts the open transactions, and closes the client. */
  protected async release(options: CloseOptions | undefined): Promise<void> {
    this.assign([]);
    await Promise.all([this.kafka.close(options).catch(() => {}), ...this.#stopping]);
  }

  /** A record's partition depends on the current partition count. */
  #refreshMetadata(target: string): Promise<void> {
    const { cluster } = this.kafka;
    const now = cluster.clock.monotonic();
    let targets = [target];
    if (now - this.#refreshedAtMs >= METADATA_MAX_AGE_MS) {
      targets = [...this.#activeTargets.add(target)];
      this.#activeTargets.clear();
      this.#refreshes.clear();
      this.#refreshedAtMs = now;
    }
    this.#activeTargets.add(target);
    if (!this.#refreshes.has(target)) {
      const ended = new AbortController();
      const end = (): void => ended.abort();
      cluster.refreshMetadata([...targets, ...targets.map(scheduleTopicOf)]).then(end, end);
      const done = sleep(cluster.clock, METADATA_WAIT_MS, ended.signal);
      for (const each of targets) this.#refreshes.set(each, done);
    }
    return this.#refreshes.get(target)!;
  }

  #startTask(target: string): ScheduleTask {
    const { clock = this.kafka.cluster.clock, logger } = this.#options;
    const { maxBytes = DEFAULT_MAX_BYTES } = this.#options;
    /** This task's part of `#usedBytes`. */
    let countedBytes = 0;
    return new ScheduleTask(target, {
      kafka: this.kafka,
      clock,
      logger,
      refreshMetadata: () => this.#refreshMetadata(target),
      largeDeliveries: this.#largeDeliveries,
      cronEvaluations: this.#cronEvaluations,
      retries: this.#retries,
      // A task may use what the others leave, and always an equal part.
      maxBytes: () => {
        const equalPart = maxBytes / Math.max(1, this.#tasks.size);
        const usedByOthers = this.#usedBytes - countedBytes;
        return Math.max(equalPart, maxBytes - usedByOthers);
      },
      onUsage: (bytes) => {
        this.#usedBytes += bytes - countedBytes;
        countedBytes = bytes;
        invariant(this.#usedBytes >= bytes, 'the tasks have returned more memory than they have used');
      },
      onDelivered: (latenessMs) => this.#lateness.observe(latenessMs / 1000),
    });
  }
}
