// Chooses the batches of one target, delivers them, and acts on each outcome:
//
//   committed   the schedules leave the window, and the next batch may be twice as large
//   conflict    the schedules that are still pending are delivered again at once
//   early       the next delivery waits for the broker's clock
//   split       the next batch is half as large
//   rejected    the same, until the rejected schedule is alone. It is then marked as failed.
//
// Invariants:
// - A record that the target rejects is marked as failed, and does not delay the records after it.
// - An unavailable partition delays the other partitions for a bounded time.
// - A schedule leaves the window only after a commit, unless it is set aside.

import type { Kafka, Logger } from '@moldau/client';
import { InternalLimit, invariant, MoldauError, type Mutex, sleep } from '@moldau/primitives';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';
import type { Clock } from '@moldau/runtime';
import { ReloadError } from '../log/reload-error.ts';
import type { Schedule } from '../log/schedule-store.ts';
import {
  deliver,
  type DeliveryContext,
  type DeliveryOutcome,
  isDeliverable,
  markAsFailed,
  type Rejection,
  START_TIMEOUT_MS,
} from './deliver.ts';
import { DeliveryProducer } from './delivery-producer.ts';
import { Repeats } from './repeats.ts';
import type { ScheduleReader } from './schedule-reader.ts';
import { TargetMonitor, type TargetState } from './target-monitor.ts';
import { MAX_SLEEP_MS, type Watchers } from './watchers.ts';

const MAX_BATCH_RECORDS = new InternalLimit('scheduler.batch-records', 2000);
const MAX_BATCH_BYTES = new InternalLimit('scheduler.batch-bytes', 2 * 1024 * 1024, [1, 200]);
/** A delivery creates several objects for each header, although a header can have only two bytes. */
const MAX_BATCH_HEADERS = new InternalLimit('scheduler.batch-headers', 8192, [1, 7]);
/** How long a delivery waits for an earlier transaction on the schedule topic before it starts over. */
const CLAIM_TIMEOUT_MS = 20_000;
const THROTTLE_WARNING_INTERVAL_MS = 60_000;
const MAX_LISTED_PARTITIONS = 20;

export interface DispatcherContext {
  readonly kafka: Kafka;
  /** The clock by which schedules are due. */
  readonly clock: Clock;
  readonly logger: Logger;
  /** Held while a schedule is in memory that is too large for the window. */
  readonly largeDeliveries: Mutex;
  /** Held for one turn of the event loop by each evaluation of a cron expression. */
  readonly cronEvaluations: Mutex;
  /** Resolves when the target's metadata is recent, or has been awaited for long enough. */
  refreshMetadata(): Promise<void>;
  /** Called for each delivered record, with the time in ms since it was due. */
  onDelivered(latenessMs: number): void;
}

/** One pass over the schedule topic, from its start until a ReloadError. */
export interface Session {
  readonly reader: ScheduleReader;
  readonly signal: AbortSignal;
  /** The partitions whose schedules are set aside, each with the target's partition count at that time. */
  readonly awaitedPartitions: Map<number, number>;
}

export class Dispatcher {
  /** The number of records that this object has delivered. */
  delivered = 0;
  readonly #target: string;
  readonly #context: DispatcherContext;
  readonly #watchers: Watchers;
  readonly #monitor: TargetMonitor;
  readonly #producer: DeliveryProducer;
  readonly #repeats: Repeats;
  #batchRecords = MAX_BATCH_RECORDS.value;
  #nextThrottleWarningMs = -Infinity;

  /** @param watchers notified whenever the reader has advanced */
  constructor(target: string, context: DispatcherContext, watchers: Watchers) {
    this.#target = target;
    this.#context = context;
    this.#watchers = watchers;
    this.#monitor = new TargetMonitor(context.kafka, target);
    this.#producer = new DeliveryProducer(context.kafka, target, this.#monitor);
    this.#repeats = new Repeats(context.clock, context.kafka.cluster.clock, context.cronEvaluations);
  }

  /** Aborts the open transaction of a scheduler that has crashed, which would block the reader. */
  async fencePredecessor(signal: AbortSignal): Promise<void> {
    await this.#producer.use('none', signal, (producer) =>
      producer.transaction(() => {}, { signal, startTimeout: START_TIMEOUT_MS }),
    );
  }

  /**
   * Makes one attempt to deliver the first schedules that are due.
   *
   * @throws MoldauError
   */
  async deliverDue(session: Session): Promise<void> {
    const { reader, signal } = session;
    const { clock, largeDeliveries } = this.#context;
    invariant(reader.isLoaded, 'a delivery starts before the first schedule is known');
    const due = reader.window.findDue(clock.now(), this.#batchRecords, MAX_BATCH_BYTES.value);
    const [first] = due;
    if (first === undefined) return;
    if (!first.isStub) return await this.#deliverBatch(session, limitBatch(due));
    await largeDeliveries.run(async () => {
      if (signal.aborted || !reader.window.holds(first)) return;
      await this.#deliverBatch(session, [await reader.readWhole(first, signal)]);
    });
  }

  /**
   * Checks the partitions whose schedules are set aside.
   *
   * @throws ReloadError if one of them is back, and otherwise the error that names them
   */
  async reportAwaitedPartitions(session: Session): Promise<never> {
    throw this.#unavailableError(await this.#describeTarget(session));
  }

  close(): Promise<void> {
    return this.#producer.close();
  }

  async #deliverBatch(session: Session, due: readonly Schedule[]): Promise<void> {
    await this.#context.refreshMetadata();
    // Each attempt has a part of the previous one, so an id that changes constantly starves no other.
    let batch = due;
    while (batch.length > 0) {
      const remaining = await this.#attempt(session, batch);
      batch = remaining.filter((schedule) => session.reader.window.holds(schedule));
    }
  }

  /** Runs one transaction. Returns the schedules to attempt again at once. */
  async #attempt(session: Session, due: readonly Schedule[]): Promise<readonly Schedule[]> {
    const { clock } = this.#context.kafka.cluster;
    const target = await this.#describeTarget(session);
    const batch = this.#omitUnavailable(session, due, target);
    if (batch.length === 0) {
      // Setting schedules aside needs no I/O, so it must yield to the event loop.
      await sleep(clock, 1, session.signal);
      return [];
    }
    const outcome = await this.#transact(session, (context) => deliver(context, batch, target));
    switch (outcome.kind) {
      case 'conflict':
        return batch;
      case 'committed':
        this.#onCommitted(session, batch, outcome.delivered);
        break;
      case 'early':
        await sleep(clock, Math.min(outcome.byMs, MAX_SLEEP_MS), session.signal);
        break;
      case 'split':
        this.#batchRecords = Math.ceil(batch.length / 2);
        break;
      case 'rejected':
        this.#batchRecords = Math.ceil(batch.length / 2);
        invariant(outcome.accepted.length < batch.length, 'a rejected batch is repeated unchanged');
        // Each abort leaves a copy for `read_uncommitted` consumers, so the accepted ones go first.
        if (outcome.accepted.length > 0) return outcome.accepted;
        if (batch.length === 1) await this.#markAsFailed(session, batch[0]!, outcome.cause, target);
        break;
    }
    return [];
  }

  #onCommitted({ reader }: Session, batch: readonly Schedule[], delivered: readonly Schedule[]): void {
    for (const schedule of batch) reader.window.remove(schedule);
    for (const { dueMs } of delivered) this.#context.onDelivered(this.#context.clock.now() - dueMs);
    this.delivered += delivered.length;
    this.#batchRecords = Math.min(MAX_BATCH_RECORDS.value, this.#batchRecords * 2);
    this.#reportThrottle();
  }

  #reportThrottle(): void {
    const { clock, logger } = this.#context;
    const { throttleMs } = this.#repeats;
    if (throttleMs === 0 || clock.monotonic() < this.#nextThrottleWarningMs) return;
    this.#nextThrottleWarningMs = clock.monotonic() + THROTTLE_WARNING_INTERVAL_MS;
    logger.warn(
      { event: 'scheduler.repeats_throttled', topic: this.#target, throttleMs },
      'repeating schedules exceed their byte rate, skipping occurrences',
    );
  }

  async #markAsFailed(
    session: Session,
    schedule: Schedule,
    cause: Rejection,
    target: TargetState,
  ): Promise<void> {
    const { kafka, logger } = this.#context;
    // An outdated partition count can have caused the rejection.
    await kafka.cluster.refreshMetadata();
    const current = await this.#monitor.describe(session.signal);
    if (current.partitions !== target.partitions) return;
    const outcome = await this.#transact(session, (context) => markAsFailed(context, schedule, cause));
    if (outcome.kind !== 'committed') return;
    session.reader.window.remove(schedule);
    const id = Buffer.from(schedule.id).toString();
    logger.warn(
      { event: 'scheduler.schedule_failed', topic: this.#target, id, code: cause.code },
      'scheduled record was rejected',
    );
  }

  #transact(
    session: Session,
    work: (context: DeliveryContext) => Promise<DeliveryOutcome>,
  ): Promise<DeliveryOutcome> {
    const { reader, signal } = session;
    return this.#producer.use(reader.codec, signal, (producer) =>
      work({
        producer,
        target: this.#target,
        signal,
        repeats: this.#repeats,
        reach: (offset) => this.#reach(session, offset),
        isPending: (schedule) => reader.window.holds(schedule),
      }),
    );
  }

  async #reach({ reader, signal }: Session, offset: number): Promise<number> {
    const { clock } = this.#context.kafka.cluster;
    if (reader.position < offset) reader.wake();
    await this.#watchers.waitUntil(() => reader.position >= offset, signal, { clock, ms: CLAIM_TIMEOUT_MS });
    if (reader.position >= offset) return reader.position;
    const topic = scheduleTopicOf(this.#target);
    const message = reader.problem ?? `The topic ${topic} cannot be read beyond offset ${reader.position}.`;
    throw new MoldauError('TIMED_OUT', message);
  }

  /** @throws ReloadError if a schedule that is set aside can be delivered, which must come first */
  async #describeTarget({ signal, awaitedPartitions }: Session): Promise<TargetState> {
    const target = await this.#monitor.describe(signal);
    for (const [partition, partitionCount] of awaitedPartitions)
      if (!target.unavailable.has(partition) || partitionCount !== target.partitions)
        throw new ReloadError('TARGET_CHANGED', `The partitions of ${this.#target} have changed.`);
    return target;
  }

  /**
   * Returns the schedules for available partitions. During a lasting outage it sets the others aside, because
   * they would fill every batch and the window.
   *
   * @throws MoldauError if all schedules must wait for a failover
   */
  #omitUnavailable(session: Session, batch: readonly Schedule[], target: TargetState): readonly Schedule[] {
    if (target.unavailable.size === 0) return batch;
    const { deliverable = [], blocked = [] } = Object.groupBy(batch, (schedule) =>
      isDeliverable(schedule, target) ? 'deliverable' : 'blocked',
    );
    if (target.isLasting && blocked.length > 0) {
      for (const schedule of blocked) session.reader.setAside(schedule);
      for (const partition of target.unavailable) session.awaitedPartitions.set(partition, target.partitions);
    } else if (deliverable.length === 0) {
      throw this.#unavailableError(target);
    }
    return deliverable;
  }

  #unavailableError({ unavailable }: TargetState): MoldauError {
    const partitions = [...unavailable].slice(0, MAX_LISTED_PARTITIONS).join(', ');
    const message = `These partitions of ${this.#target} are unavailable: ${partitions}.`;
    return new MoldauError('LEADER_NOT_AVAILABLE', message);
  }
}

/** Returns the schedules before the first stub that fit into MAX_BATCH_HEADERS, and always the first one. */
function limitBatch(due: readonly Schedule[]): Schedule[] {
  const maxHeaders = MAX_BATCH_HEADERS.value;
  const batch: Schedule[] = [];
  let headers = 0;
  for (const schedule of due) {
    headers += schedule.headerCount;
    if (batch.length > 0 && (schedule.isStub || headers > maxHeaders)) break;
    batch.push(schedule);
  }
  return batch;
}
