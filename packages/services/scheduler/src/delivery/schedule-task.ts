// Delivers the schedules of one target, until it is stopped. A session runs five loops on one reader:
//
//   follow       applies the log to the window
//   refill       extends the window before its horizon is due
//   deliver      waits for the first schedule, and delivers everything that is due
//   watch        waits for the partitions whose schedules are set aside
//   checkpoint   publishes the floor, the counts and the current problem
//
// Each loop retries its own errors with a backoff. If the topic must be read again, a new session starts.
//
// Invariant: the task never ends by itself. While it cannot work, its status is `stalled`.

import { isDeepStrictEqual } from 'node:util';
import type { Status } from '@moldau/client';
import { mostSevereStatus, SupervisedLoop } from '@moldau/client/service';
import { invariant, MoldauError, sleep } from '@moldau/primitives';
import { findScheduleConfigError, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import { type Checkpoint, readCheckpoints, writeCheckpoint } from '../log/checkpoint.ts';
import { ReloadError } from '../log/reload-error.ts';
import { ScheduleLog } from '../log/schedule-log.ts';
import { type Floor, NO_FLOOR } from '../log/schedule-window.ts';
import { Dispatcher, type DispatcherContext, type Session } from './dispatcher.ts';
import type { RetryLimiter } from './retry-limiter.ts';
import { ScheduleReader } from './schedule-reader.ts';
import { Watchers } from './watchers.ts';

const RETRY_BACKOFF = { initial: 50, max: 5000 };
const CHECKPOINT_INTERVAL_MS = 1000;
/** An unchanged checkpoint is written this often, because committed offsets expire. */
const CHECKPOINT_RENEWAL_MS = 3_600_000;
/** A problem is logged after this many consecutive failures. A failover causes fewer. */
const LOGGED_FAILURES = 5;

export interface TaskContext extends DispatcherContext {
  readonly retries: RetryLimiter;
  /** Returns the task's current memory limit, in bytes. */
  maxBytes(): number;
  /** Called with the estimated memory of the schedules that the task holds, in bytes. */
  onUsage(bytes: number): void;
}

export type TaskStatus = Status & {
  /** Undefined while the task reads the topic at its start. */
  readonly pending: number | undefined;
  readonly failed: number | undefined;
  /** For how long the first pending schedule has been due, in ms. */
  readonly overdueMs: number;
};

type Step = 'session' | 'follow' | 'refill' | 'deliver' | 'watch' | 'checkpoint';

export class ScheduleTask {
  readonly target: string;
  readonly #topic: string;
  readonly #context: TaskContext;
  readonly #dispatcher: Dispatcher;
  readonly #stopping = new AbortController();
  /** The loop that runs the sessions, and the loops of the current session. */
  readonly #loops = new Map<Step, SupervisedLoop>();
  /** The number of consecutive failures of each step, across sessions. */
  readonly #failures = new Map<Step, number>();
  /** Notified after every change of the window, the position or the status. */
  readonly #watchers = new Watchers();
  readonly #ended: Promise<void>;
  #reader: ScheduleReader | undefined;
  /** False after a checkpoint has turned out to be wrong. */
  #usesCheckpoint = true;
  /** The checkpoint that the current session has written last, and the monotonic time of that. */
  #written: { readonly checkpoint: Checkpoint; readonly atMs: number } | undefined;

  constructor(target: string, context: TaskContext) {
    this.target = target;
    this.#topic = scheduleTopicOf(target);
    this.#context = context;
    this.#dispatcher = new Dispatcher(target, context, this.#watchers);
    this.#ended = this.#run();
  }

  /** The number of records that this task has delivered. */
  get delivered(): number {
    return this.#dispatcher.delivered;
  }

  get status(): TaskStatus {
    const reader = this.#reader?.isLoaded === true ? this.#reader : undefined;
    const { pending, failed } = reader?.describe() ?? {};
    const overdueMs = reader === undefined ? 0 : Math.max(0, this.#context.clock.now() - reader.nextDueMs);
    const reason = this.#findStall([...this.#loops.keys()]);
    if (reason !== undefined) return { state: 'stalled', reason, pending, failed, overdueMs };
    return { state: reader === undefined ? 'starting' : 'running', pending, failed, overdueMs };
  }

  /** Returns whether the task has read up to `offset`, and has delivered everything that is due. */
  isIdle(offset: number): boolean {
    // A test's clock can stop between the due time and the timer for it.
    this.#notify();
    const reader = this.#reader;
    return (
      reader?.isLoaded === true && reader.position >= offset && reader.nextDueMs > this.#context.clock.now()
    );
  }

  /** When the first schedule is due, in ms since the Unix epoch. Infinity if none is known. */
  get nextDueMs(): number {
    return this.#reader?.nextDueMs ?? Infinity;
  }

  /** Applies a lower memory limit. */
  enforceLimit(): void {
    this.#reader?.enforceLimit();
    this.#notify();
  }

  /** Aborts a delivery that has not begun to commit. */
  stop(): Promise<void> {
    this.#stopping.abort();
    return this.#ended;
  }

  async #run(): Promise<void> {
    await this.#createLoop('session', this.#stopping.signal).repeat(() => this.#runSession());
    invariant(this.#stopping.signal.aborted, 'a task has ended by itself');
    await this.#dispatcher.close();
  }

  async #runSession(): Promise<void> {
    const { kafka } = this.#context;
    const ended = new AbortController();
    const signal = AbortSignal.any([this.#stopping.signal, ended.signal]);
    const log = await this.#attempt('session', signal, async () => {
      await this.#checkTopic(signal);
      await this.#dispatcher.fencePredecessor(signal);
      return await ScheduleLog.open(kafka, this.#topic, signal);
    });
    const floor = await this.#readFloor(log, signal);
    const reader = new ScheduleReader(kafka, log, floor, () => this.#context.maxBytes());
    const session: Session = { reader, signal, awaitedPartitions: new Map() };
    this.#reader = reader;
    this.#written = undefined;
    this.#loops.get('session')!.reportProgress();
    const steps: [Step, () => Promise<void>][] = [
      ['follow', () => reader.follow()],
      ['refill', () => this.#refill(session)],
      ['deliver', () => this.#deliverNext(session)],
      ['watch', () => this.#watchTarget(session)],
      ['checkpoint', () => this.#checkpoint(session)],
    ];
    await Promise.all(
      steps.map(([step, work]) =>
        this.#createLoop(step, signal)
          .repeat(work)
          .catch((error: unknown) => ended.abort(error)),
      ),
    );
    for (const [step] of steps) this.#loops.delete(step);
    this.#reader = undefined;
    reader.window.clear();
    // This returns the window's memory to the other tasks.
    this.#notify();
    if (this.#stopping.signal.aborted) return;
    const reason: unknown = ended.signal.reason;
    invariant(reason instanceof ReloadError, `a session has ended with ${String(reason)}`);
    this.#usesCheckpoint = reason.code !== 'WRONG_FLOOR';
    this.#context.logger.info(
      { event: 'scheduler.reloading', topic: this.target, reason: reason.message },
      'reading the schedules again',
    );
  }

  /** A ReloadError ends the loops of a session. */
  #createLoop(step: Step, signal: AbortSignal): SupervisedLoop {
    const { kafka, logger } = this.#context;
    const { clock, random } = kafka.cluster;
    const topic = this.target;
    const loop = new SupervisedLoop({
      clock,
      random,
      signal,
      backoff: RETRY_BACKOFF,
      retryIf: (error) => step === 'session' || !(error instanceof ReloadError),
      reportAfter: LOGGED_FAILURES,
      onStalled: (_, err) =>
        logger.warn(
          { event: 'scheduler.stalled', topic, step, err },
          'scheduler cannot make progress, will retry',
        ),
      onRecovered: () =>
        logger.info({ event: 'scheduler.recovered', topic, step }, 'scheduler has recovered'),
      onAttempt: () => this.#notify(),
    });
    this.#loops.set(step, loop);
    return loop;
  }

  /** Runs the requests of a step. After a failure, they wait for the retries of the other tasks. */
  async #attempt<T>(step: Step, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const failures = this.#failures.get(step) ?? 0;
    this.#failures.set(step, failures + 1);
    const result = await this.#context.retries.run(failures, signal, work);
    this.#failures.delete(step);
    return result;
  }

  /** Returns why one of the steps or the reader makes no progress, if that is the case. */
  #findStall(steps: readonly Step[]): string | undefined {
    const statuses = steps.map((step) => this.#loops.get(step)!.status);
    return mostSevereStatus(statuses).reason ?? this.#reader?.problem;
  }

  /** On Apache Kafka, a producer can have auto-created the topic with the broker's defaults. */
  async #checkTopic(signal: AbortSignal): Promise<void> {
    const { admin } = this.#context.kafka;
    const name = this.#topic;
    const { partitions } = await admin.topics.describe(name, { signal });
    if (partitions.length !== 1)
      throw new MoldauError(
        'INVALID_PARTITIONS',
        `The topic ${name} has ${partitions.length} partitions. Create it with one partition.`,
      );
    const configs = await admin.configs.describe({ type: 'topic', name }, { signal });
    const problem = findScheduleConfigError(name, (config) => configs.get(config)?.value);
    if (problem !== undefined) throw new MoldauError('INVALID_CONFIG', problem);
  }

  async #readFloor(log: ScheduleLog, signal: AbortSignal): Promise<Floor> {
    if (!this.#usesCheckpoint) return NO_FLOOR;
    // Without its checkpoint, the scheduler is only slower. The checkpoint loop reports a lasting error.
    const checkpoints = await readCheckpoints(this.#context.kafka, [this.#topic], signal).catch(
      () => undefined,
    );
    const checkpoint = checkpoints?.get(this.#topic);
    return checkpoint?.topicId === log.topicId ? checkpoint.floor : NO_FLOOR;
  }

  async #refill({ reader, signal }: Session): Promise<void> {
    const isDue = await this.#watchers.waitForTime(this.#context.clock, () => reader.refillAtMs, signal);
    if (isDue) await reader.refill(signal);
  }

  async #deliverNext(session: Session): Promise<void> {
    const { reader, signal } = session;
    const { clock } = this.#context;
    const readDueMs = (): number | undefined => (reader.isLoaded ? reader.window.first?.dueMs : undefined);
    const isStalled = this.#loops.get('deliver')!.status.state === 'stalled';
    const hasDue = (readDueMs() ?? Infinity) <= clock.now();
    // Returning ends the stall, whose schedules were canceled meanwhile.
    if (isStalled && !hasDue) return;
    const isDue = await this.#watchers.waitForTime(clock, readDueMs, signal);
    if (isDue) await this.#attempt('deliver', signal, () => this.#dispatcher.deliverDue(session));
  }

  /** Reports the partitions whose schedules are set aside, and ends the session when one is back. */
  async #watchTarget(session: Session): Promise<void> {
    const { signal, awaitedPartitions } = session;
    await this.#watchers.waitUntil(() => awaitedPartitions.size > 0, signal);
    if (signal.aborted) return;
    await this.#attempt('watch', signal, () => this.#dispatcher.reportAwaitedPartitions(session));
  }

  /** Waits until the checkpoint has changed or needs a renewal, and writes it. */
  async #checkpoint({ reader, signal }: Session): Promise<void> {
    const { kafka } = this.#context;
    const { clock } = kafka.cluster;
    const written = this.#written;
    const describe = (): Checkpoint => {
      const steps = [...this.#loops.keys()].filter((step) => step !== 'checkpoint');
      return { ...reader.describe(), problem: this.#findStall(steps) ?? null };
    };
    const hasChanged = (): boolean => reader.isLoaded && !isDeepStrictEqual(describe(), written?.checkpoint);
    if (written !== undefined)
      await sleep(clock, written.atMs + CHECKPOINT_INTERVAL_MS - clock.monotonic(), signal);
    await this.#watchers.waitUntil(hasChanged, signal, { clock, ms: CHECKPOINT_RENEWAL_MS });
    if (!reader.isLoaded || signal.aborted) return;
    await this.#attempt('checkpoint', signal, async () => {
      const checkpoint = describe();
      await writeCheckpoint(kafka, this.#topic, checkpoint, signal);
      this.#written = { checkpoint, atMs: clock.monotonic() };
    });
  }

  #notify(): void {
    this.#context.onUsage(this.#reader?.bytes ?? 0);
    this.#watchers.notify();
  }
}
