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
// Invariants:
// - The task never ends by itself. While it cannot work, its status is `stalled`.
// - A record that the target rejects is marked as failed, and does not delay the records after it.
// - An unavailable partition delays the other partitions for a bounded time.
// - No timer is longer than MAX_SLEEP_MS, so a jump of the wall clock is noticed in that time.

import type { Kafka, Logger, Status } from '@moldau/client';
import { mostSevereStatus, SupervisedLoop } from '@moldau/client/service';
import { type Mutex, sleep } from '@moldau/primitives';
import { findScheduleConfigError, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import type { Clock } from '@moldau/runtime';
import { type Checkpoint, readCheckpoints, writeCheckpoint } from '../log/checkpoint.ts';
import { ScheduleLog, StalePositionError } from '../log/schedule-log.ts';
import { END_OF_TIME, type Floor, NO_FLOOR } from '../log/schedule-window.ts';
import type { Schedule } from '../log/schedule-store.ts';
import { deliver, type DeliveryContext, isDeliverable, markAsFailed, START_TIMEOUT_MS } from './deliver.ts';
import { DeliveryProducer } from './delivery-producer.ts';
import { ScheduleReader, WrongFloorError } from './schedule-reader.ts';
import { TargetMonitor, type TargetState } from './target-monitor.ts';

const MAX_SLEEP_MS = 5000;
const MAX_BATCH_RECORDS = 2000;
const MAX_BATCH_BYTES = 2 * 1024 * 1024;
/** A delivery creates several objects for each header, although a header can have only two bytes. */
const MAX_BATCH_HEADERS = 8192;
/** How long a delivery waits for an earlier transaction on the schedule topic before it starts over. */
const CLAIM_TIMEOUT_MS = 20_000;
const RETRY_BACKOFF = { initial: 50, max: 5000 };
const CHECKPOINT_INTERVAL_MS = 1000;
/** An unchanged checkpoint is written this often, because committed offsets expire. */
const CHECKPOINT_RENEWAL_MS = 3_600_000;
/** A problem is logged after this many consecutive failures. A failover causes fewer. */
const LOGGED_FAILURES = 5;

export interface TaskContext {
  readonly kafka: Kafka;
  /** The clock by which schedules are due. */
  readonly clock: Clock;
  readonly logger: Logger;
  /** Held while a schedule is in memory that is too large for the window. */
  readonly largeDeliveries: Mutex;
  /** Resolves when the client's metadata is recent, or has been awaited for long enough. */
  refreshMetadata(): Promise<void>;
  /** Returns the task's current memory limit, in bytes. */
  maxBytes(): number;
  /** Called with the estimated memory of the schedules that the task holds, in bytes. */
  onUsage(bytes: number): void;
  /** Called for each delivered record, with the time in ms since it was due. */
  onDelivered(latenessMs: number): void;
}

export type TaskStatus = Status & {
  /** Undefined while the task reads the topic at its start. */
  readonly pending: number | undefined;
  readonly failed: number | undefined;
  /** For how long the first pending schedule has been due, in ms. */
  readonly overdueMs: number;
};

interface Session {
  readonly reader: ScheduleReader;
  readonly signal: AbortSignal;
  /** The partitions whose schedules are set aside, each with the target's partition count at that time. */
  readonly awaited: Map<number, number>;
}

type Step = 'session' | 'follow' | 'refill' | 'deliver' | 'watch' | 'checkpoint';

export class ScheduleTask {
  readonly target: string;
  /** The number of records that this task has delivered. */
  delivered = 0;
  readonly #topic: string;
  readonly #context: TaskContext;
  readonly #monitor: TargetMonitor;
  readonly #producer: DeliveryProducer;
  readonly #stopping = new AbortController();
  /** The loop that runs the sessions, and the loops of the current session. */
  readonly #loops = new Map<Step, SupervisedLoop>();
  /** Each is called after every change of the window, the position or the status. */
  readonly #watchers = new Set<() => void>();
  readonly #ended: Promise<void>;
  #reader: ScheduleReader | undefined;
  #usesCheckpoint = true;
  #batchRecords = MAX_BATCH_RECORDS;

  constructor(target: string, context: TaskContext) {
    this.target = target;
    this.#topic = scheduleTopicOf(target);
    this.#context = context;
    this.#monitor = new TargetMonitor(context.kafka, target);
    this.#producer = new DeliveryProducer(context.kafka, target, this.#monitor);
    this.#ended = this.#run();
  }

  get status(): TaskStatus {
    const reader = this.#reader?.isLoaded === true ? this.#reader : undefined;
    const { pending, failed } = reader?.describe() ?? {};
    const overdueMs = Math.max(0, this.#context.clock.now() - (reader?.nextDueMs ?? Infinity));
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
    await this.#producer.close();
  }

  async #runSession(): Promise<void> {
    const { kafka } = this.#context;
    const ended = new AbortController();
    const signal = AbortSignal.any([this.#stopping.signal, ended.signal]);
    await this.#checkTopic(signal);
    // This aborts the open transaction of a scheduler that has crashed, which would block the reader.
    await this.#producer.use('none', signal, (producer) =>
      producer.transaction(() => {}, { signal, startTimeout: START_TIMEOUT_MS }),
    );
    const log = await ScheduleLog.open(kafka, this.#topic, signal);
    const floor = await this.#readFloor(log, signal);
    const reader = (this.#reader = new ScheduleReader(kafka, log, floor, () => this.#context.maxBytes()));
    const session: Session = { reader, signal, awaited: new Map() };
    let written: { readonly text: string; readonly atMs: number } | undefined;
    this.#loops.get('session')!.reportProgress();
    const steps: [Step, () => Promise<void>][] = [
      ['follow', () => reader.follow()],
      ['refill', () => this.#refill(session)],
      ['deliver', () => this.#deliverNext(session)],
      ['watch', () => this.#watchTarget(session)],
      ['checkpoint', async () => void (written = await this.#checkpoint(session, written))],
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
    if (this.#stopping.signal.aborted) return;
    const reason = ended.signal.reason as StalePositionError;
    this.#usesCheckpoint = !(reason instanceof WrongFloorError);
    this.#context.logger.info(
      { event: 'scheduler.reloading', topic: this.target, reason: reason.message },
      'reading the schedules again',
    );
  }

  /** A StalePositionError ends the loops of a session. */
  #createLoop(step: Step, signal: AbortSignal): SupervisedLoop {
    const { kafka, logger } = this.#context;
    const { clock, random } = kafka.cluster;
    const topic = this.target;
    const loop = new SupervisedLoop({
      clock,
      random,
      signal,
      backoff: RETRY_BACKOFF,
      retryIf: (error) => step === 'session' || !(error instanceof StalePositionError),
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
      throw new Error(`The topic ${name} has ${partitions.length} partitions. Create it with one partition.`);
    const configs = await admin.configs.describe({ type: 'topic', name }, { signal });
    const error = findScheduleConfigError(name, (config) => configs.get(config)?.value);
    if (error !== undefined) throw new Error(error);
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
    if (await this.#waitForTime(() => reader.refillAtMs, signal)) await reader.refill(signal);
  }

  async #deliverNext(session: Session): Promise<void> {
    const { reader, signal } = session;
    const dueMs = (): number => (reader.isLoaded ? (reader.window.first?.dueMs ?? Infinity) : Infinity);
    // A problem ends when the schedules that had it are canceled.
    const isStalled = this.#loops.get('deliver')!.status.state === 'stalled';
    if (isStalled && dueMs() > this.#context.clock.now()) return;
    if (!(await this.#waitForTime(dueMs, signal))) return;
    const batch = reader.window.findDue(this.#context.clock.now(), this.#batchRecords, MAX_BATCH_BYTES);
    const [first] = batch;
    if (first === undefined) return;
    if (!first.isStub) return await this.#deliverBatch(session, limitBatch(batch));
    await this.#context.largeDeliveries.run(async () => {
      if (signal.aborted || !reader.window.holds(first)) return;
      const loaded = await reader.load(first, signal);
      await this.#deliverBatch(session, [loaded]);
    });
  }

  /** Reports the partitions whose schedules are set aside, and ends the session when one is back. */
  async #watchTarget(session: Session): Promise<void> {
    const { signal, awaited } = session;
    await this.#waitUntil(() => awaited.size > 0, undefined, signal);
    if (!signal.aborted) throw this.#toUnavailableError(await this.#describeTarget(session));
  }

  /** @throws StalePositionError if a schedule that is set aside can be delivered, which must come first */
  async #describeTarget({ signal, awaited }: Session): Promise<TargetState> {
    const target = await this.#monitor.describe(signal);
    for (const [partition, count] of awaited)
      if (!target.unavailable.has(partition) || count !== target.partitions)
        throw new StalePositionError(`The partitions of ${this.target} have changed.`);
    return target;
  }

  #toUnavailableError({ unavailable }: TargetState): Error {
    const partitions = [...unavailable].slice(0, 20).join(', ');
    return new Error(`These partitions of ${this.target} are unavailable: ${partitions}.`);
  }

  /** Omits the schedules for unavailable partitions. In time, they would fill every batch and the window. */
  #selectDeliverable(session: Session, batch: readonly Schedule[], target: TargetState): readonly Schedule[] {
    if (target.unavailable.size === 0) return batch;
    const { yes = [], no = [] } = Object.groupBy(batch, (each) =>
      isDeliverable(each, target) ? 'yes' : 'no',
    );
    if (target.isLasting && no.length > 0) {
      for (const schedule of no) session.reader.setAside(schedule);
      for (const partition of target.unavailable) session.awaited.set(partition, target.partitions);
    } else if (yes.length === 0) throw this.#toUnavailableError(target);
    return yes;
  }

  async #deliverBatch(session: Session, due: Schedule[]): Promise<void> {
    const { reader, signal } = session;
    const { kafka, clock, logger } = this.#context;
    const transact = <T>(work: (context: DeliveryContext) => Promise<T>): Promise<T> =>
      this.#producer.use(reader.codec, signal, (producer) =>
        work({
          producer,
          target: this.target,
          signal,
          reach: (offset) => this.#reach(session, offset),
          isPending: (schedule) => reader.window.holds(schedule),
        }),
      );
    await this.#context.refreshMetadata();
    // A conflict only removes schedules from the batch, so an id that changes constantly starves no other.
    for (
      let batch: readonly Schedule[] = due;
      batch.length > 0;
      batch = batch.filter((each) => reader.window.holds(each))
    ) {
      const target = await this.#describeTarget(session);
      batch = this.#selectDeliverable(session, batch, target);
      // Setting schedules aside needs no I/O, so it must yield to the event loop.
      if (batch.length === 0) return await sleep(kafka.cluster.clock, 1, signal);
      const outcome = await transact((context) => deliver(context, batch, target));
      if (outcome.kind === 'conflict') continue;
      if (outcome.kind === 'early')
        return await sleep(kafka.cluster.clock, Math.min(outcome.byMs, MAX_SLEEP_MS), signal);
      if (outcome.kind === 'committed') {
        for (const schedule of batch) {
          reader.window.remove(schedule);
          this.#context.onDelivered(clock.now() - schedule.dueMs);
        }
        this.delivered += batch.length;
        this.#batchRecords = Math.min(MAX_BATCH_RECORDS, this.#batchRecords * 2);
        return;
      }
      // Halving the batch isolates a rejected record, and makes the tombstones fit into one batch.
      this.#batchRecords = Math.ceil(batch.length / 2);
      // Each abort leaves a copy for `read_uncommitted` consumers, so the accepted records are not risked
      // again.
      if (outcome.kind === 'rejected' && outcome.valid.length > 0) {
        batch = outcome.valid;
        continue;
      }
      if (batch.length > 1 || outcome.kind === 'split') return;
      // The partition count can be outdated.
      await kafka.cluster.refreshMetadata();
      if (target.partitions !== (await this.#monitor.describe(signal)).partitions) return;
      const marked = await transact((context) => markAsFailed(context, batch[0]!, outcome.reason));
      if (marked.kind !== 'committed') return;
      reader.window.remove(batch[0]!);
      const id = Buffer.from(batch[0]!.id).toString();
      logger.warn(
        { event: 'scheduler.schedule_failed', topic: this.target, id },
        'scheduled record was rejected',
      );
    }
  }

  async #reach({ reader, signal }: Session, offset: number): Promise<number> {
    const { clock } = this.#context.kafka.cluster;
    if (reader.position < offset) reader.wake();
    await this.#waitUntil(() => reader.position >= offset, { clock, ms: CLAIM_TIMEOUT_MS }, signal);
    if (reader.position >= offset) return reader.position;
    throw new Error(
      reader.problem ?? `The topic ${this.#topic} cannot be read beyond offset ${reader.position}.`,
    );
  }

  /** Returns the checkpoint that was written last. */
  async #checkpoint(
    { reader, signal }: Session,
    written: { readonly text: string; readonly atMs: number } | undefined,
  ): Promise<typeof written> {
    const { kafka } = this.#context;
    const { clock } = kafka.cluster;
    const describe = (): Checkpoint => {
      const steps = [...this.#loops.keys()].filter((step) => step !== 'checkpoint');
      return { ...reader.describe(), problem: this.#findStall(steps) ?? null };
    };
    const hasChanged = (): boolean => reader.isLoaded && JSON.stringify(describe()) !== written?.text;
    if (written !== undefined)
      await sleep(clock, written.atMs + CHECKPOINT_INTERVAL_MS - clock.monotonic(), signal);
    await this.#waitUntil(hasChanged, { clock, ms: CHECKPOINT_RENEWAL_MS }, signal);
    if (!reader.isLoaded || signal.aborted) return written;
    const checkpoint = describe();
    await writeCheckpoint(kafka, this.#topic, checkpoint, signal);
    return { text: JSON.stringify(checkpoint), atMs: clock.monotonic() };
  }

  /** Waits for a while, and returns whether the wall clock has reached `atMs()`, which can change. */
  async #waitForTime(atMs: () => number, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#context;
    const first = atMs();
    const ms = first - clock.now();
    if (ms <= 0) return true;
    const timeout = first >= END_OF_TIME.dueMs ? undefined : { clock, ms: Math.min(ms, MAX_SLEEP_MS) };
    await this.#waitUntil(() => atMs() < first || first <= clock.now(), timeout, signal);
    return !signal.aborted && atMs() <= clock.now();
  }

  #waitUntil(
    condition: () => boolean,
    timeout: { readonly clock: Clock; readonly ms: number } | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    if (signal.aborted || condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        timer?.cancel();
        this.#watchers.delete(check);
        signal.removeEventListener('abort', end);
        resolve();
      };
      const check = (): void => void (condition() && end());
      const timer = timeout?.clock.setTimer(timeout.ms, end);
      this.#watchers.add(check);
      signal.addEventListener('abort', end);
    });
  }

  #notify(): void {
    this.#context.onUsage(this.#reader?.bytes ?? 0);
    for (const watcher of this.#watchers) watcher();
  }
}

/** Returns the schedules before the first stub that fit into MAX_BATCH_HEADERS, and always the first one. */
function limitBatch(due: Schedule[]): Schedule[] {
  let headers = 0;
  const end = due.findIndex(
    ({ isStub, headerCount }) => isStub || (headers += headerCount) > MAX_BATCH_HEADERS,
  );
  return end < 0 ? due : due.slice(0, Math.max(1, end));
}
