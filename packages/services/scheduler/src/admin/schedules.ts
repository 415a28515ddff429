// Lists, cancels and advances schedules. Everything goes through the schedule topic with the caller's own
// permissions, so it works against any Kafka, and whether or not a scheduler is running.
//
// Invariant: `deliverNow` never revives a schedule that was delivered, canceled or replaced meanwhile. It
// checks its write as a delivery does (see delivery/deliver.ts).

import { type Kafka, KafkaError, type State } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import type { RecordCursor } from '@moldau/protocol/records';
import {
  encodeSchedule,
  type RepeatRule,
  SCHEDULE_ERROR_HEADER,
  SCHEDULER_GROUP,
  scheduleTargetOf,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import { MAX_RECORD_BYTES, toPairs } from '../delivery/deliver.ts';
import { type Checkpoint, readCheckpoints } from '../log/checkpoint.ts';
import { toText } from '../log/schedule-counter.ts';
import { ScheduleLog, type ScheduleVisitor } from '../log/schedule-log.ts';
import type { Schedule } from '../log/schedule-store.ts';
import {
  copySchedule,
  decodeStored,
  END_OF_TIME,
  type Floor,
  NO_FLOOR,
  ScheduleWindow,
  viewSchedule,
  viewStub,
} from '../log/schedule-window.ts';

const MAX_LIST_BYTES = 8 * 1024 * 1024;
const MAX_ERROR_BYTES = 1000;
const ERROR_HEADER = Buffer.from(SCHEDULE_ERROR_HEADER);
/** A schedule that no scheduler has read in this time is reported as a problem. */
const MAX_UNREAD_MS = 60_000;
const NO_SCHEDULER = 'No scheduler has read the latest schedules. Start one, or see its log.';
const FETCH_WAIT_MS = 500;
/** How many empty fetches a call waits for an earlier transaction to end. */
const MAX_BLOCKED_FETCHES = 20;

export interface CallOptions {
  readonly signal: AbortSignal;
  /** The timeout of each request, in ms. */
  readonly timeout: number;
}

export interface ScanOptions extends CallOptions {
  /** Awaited after each fetch, with the number of fetched bytes. It can slow the scan down. */
  readonly pace?: (bytes: number) => Promise<void>;
}

/** A topic that has a schedule topic. The counts are null until a scheduler has reported them. */
export interface ScheduledTopic {
  readonly topic: string;
  readonly pending: number | null;
  /** False if `pending` is an estimate. */
  readonly isExact: boolean;
  readonly failed: number | null;
  /** When the first pending schedule is due, in ms since the Unix epoch. Null if there is none. */
  readonly nextDueMs: number | null;
  /** `starting` means that no scheduler has reported yet. */
  readonly state: Extract<State, 'starting' | 'running' | 'stalled'>;
  /** Why the scheduler is `stalled`. */
  readonly reason: string | null;
}

export interface ListedSchedule {
  readonly id: string;
  /** Milliseconds since the Unix epoch. */
  readonly dueMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  /** Null if the record is delivered once. */
  readonly repeat: RepeatRule | null;
  /** True for a large record, which is listed with the start of its value, and without `key` and `repeat`. */
  readonly isTruncated: boolean;
  /** Why the schedule could not be delivered, or null if it is pending. */
  readonly error: string | null;
}

/**
 * Returns the scheduler's latest report for each topic that the caller may describe.
 *
 * @throws KafkaError
 */
export async function describeScheduledTopics(kafka: Kafka, call: CallOptions): Promise<ScheduledTopic[]> {
  const reports = await readReports(kafka, call);
  const names = reports.map(({ topic }) => scheduleTopicOf(topic));
  const offsetsAt = async (at: 'latest' | { time: number }): Promise<Map<string, number>> => {
    const queries = names.map((topic) => ({ topic, partition: 0, at }));
    const results = [...(await kafka.admin.offsets.list(queries, call))];
    return new Map(
      results.flatMap(({ item, value }) =>
        value !== undefined && value.offset >= 0 ? [[item.topic, value.offset]] : [],
      ),
    );
  };
  const ends = await offsetsAt('latest');
  const firstRecent = await offsetsAt({ time: Math.floor(kafka.cluster.clock.now()) - MAX_UNREAD_MS });
  return reports.map(({ topic, checkpoint }) => {
    const name = scheduleTopicOf(topic);
    const end = ends.get(name);
    // A scheduler should have read every record before this offset.
    const oldEnd = end === undefined ? 0 : Math.min(firstRecent.get(name) ?? end, end);
    return toScheduledTopic(topic, checkpoint, oldEnd);
  });
}

/**
 * Returns each topic that has a schedule topic, with the scheduler's checkpoint if the caller may see one.
 *
 * @throws KafkaError
 */
export async function readReports(
  kafka: Kafka,
  call: CallOptions,
): Promise<{ readonly topic: string; readonly checkpoint: Checkpoint | undefined }[]> {
  const topics = (await kafka.admin.topics.list(call)).filter(
    ({ name }) => scheduleTargetOf(name) !== undefined,
  );
  const names = topics.map(({ name }) => name);
  const checkpoints = await readCheckpoints(kafka, names, call.signal).catch(ignoreDenial);
  return topics.map(({ name, id }) => {
    const found = checkpoints?.get(name);
    const checkpoint = id === undefined || found?.topicId === id ? found : undefined;
    return { topic: scheduleTargetOf(name)!, checkpoint };
  });
}

/**
 * Returns the failed schedules of a topic, and then those that are due first: at most `limit` of each. It
 * reads the whole schedule topic.
 *
 * @throws KafkaError
 */
export async function listSchedules(
  kafka: Kafka,
  target: string,
  limit: number,
  options: ScanOptions,
): Promise<ListedSchedule[]> {
  const topic = scheduleTopicOf(target);
  if (!(await hasSchedules(kafka, target, options))) return [];
  const checkpoint = (await readCheckpoints(kafka, [topic], options.signal).catch(ignoreDenial))?.get(topic);
  const failed = new Map<string, ListedSchedule>();
  let floor: Floor | undefined;
  for (;;) {
    const log = await ScheduleLog.open(kafka, topic, options.signal);
    floor ??= checkpoint?.topicId === log.topicId ? checkpoint.floor : NO_FLOOR;
    const window: ScheduleWindow = new ScheduleWindow(floor, () => MAX_LIST_BYTES);
    await readToEnd(log, options, (record) => {
      if (failed.size > 0) failed.delete(toText(record.key!));
      const kind = window.apply(record);
      if (kind === 'failed' && failed.size < limit)
        failed.set(toText(record.key!), toFailed(record, MAX_LIST_BYTES / limit));
    });
    if (window.size > 0 || window.isComplete)
      return [...failed.values(), ...window.findDue(Infinity, limit).map((each) => toListed(each, null))];
    // Every schedule that fitted into the window was canceled later in the log.
    floor = { point: window.horizon, endOffset: Infinity };
  }
}

/**
 * Cancels a pending or failed schedule, even if its topic no longer exists. An unknown id has no effect.
 *
 * @throws KafkaError, with code UNKNOWN_TOPIC_OR_PARTITION if the topic has never had a schedule
 */
export async function cancelSchedule(
  kafka: Kafka,
  target: string,
  id: string,
  call: CallOptions,
): Promise<void> {
  const topic = scheduleTopicOf(target);
  if (!(await hasSchedules(kafka, target, call)))
    throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
      message: 'the topic has no schedules',
      topic: target,
    });
  await using producer = kafka.producer({ autoCreateTopics: false, maxBlock: call.timeout });
  await producer.send(topic, { key: id, value: null }, { signal: call.signal });
}

/**
 * Makes a pending or failed schedule due now. Resolves to false if there is no schedule with this id. It
 * reads the whole schedule topic, and uses a transactional id that starts with `moldau-scheduler-admin.`.
 *
 * @throws KafkaError
 */
export async function deliverNow(
  kafka: Kafka,
  target: string,
  id: string,
  options: ScanOptions,
): Promise<boolean> {
  if (!(await hasSchedules(kafka, target, options))) return false;
  const topic = scheduleTopicOf(target);
  const wanted = Buffer.from(id);
  /** The latest version that has been read. */
  let current: Schedule | undefined;
  const visit: ScheduleVisitor = (record) => {
    if (wanted.equals(record.key!))
      current = record.hasValue ? copySchedule(viewSchedule(record)) : undefined;
  };
  const log = await ScheduleLog.open(kafka, topic, options.signal);
  await readToEnd(log, options, visit);
  const found = current;
  if (found === undefined) return false;
  const decoded = decodeStored(found);
  if (!decoded.ok) throw new KafkaError('INVALID_RECORD', { message: decoded.message, topic });
  const repeat = decoded.schedule.repeat && { ...decoded.schedule.repeat, isStarted: true };
  const { value, headers } = encodeSchedule({ ...decoded.schedule, repeat, due: { delayMs: 0 } });
  await using producer = kafka.producer({
    transactionalId: `${SCHEDULER_GROUP}-admin.${target}`,
    autoCreateTopics: false,
    maxRequestSize: MAX_RECORD_BYTES,
    bufferMemory: MAX_RECORD_BYTES,
  });
  const changed = new KafkaError('INVALID_STATE', {
    message: `the schedule ${id} has just changed`,
    topic: target,
  });
  try {
    await producer.transaction(
      async (tx) => {
        const { offset } = await tx.send(topic, { key: id, value, headers: toPairs(headers) });
        await readToClaim(log, offset, visit);
        invariant(log.position === offset, 'a schedule is rewritten before the log is read up to its copy');
        if (current !== found) throw changed;
      },
      { retries: 0, signal: options.signal },
    );
    return true;
  } catch (error) {
    // The schedule was delivered or canceled meanwhile.
    if (error === changed && current === undefined) return false;
    throw error;
  }
}

/** Resolves to undefined if the caller may not see an optional part of a result. */
export function ignoreDenial(error: unknown): undefined {
  if (error instanceof KafkaError && error.code.endsWith('_AUTHORIZATION_FAILED')) return undefined;
  throw error;
}

async function hasSchedules({ cluster }: Kafka, target: string, call: CallOptions): Promise<boolean> {
  const topic = scheduleTopicOf(target);
  return (await cluster.topics([topic], { ...call, allowMissing: true })).has(topic);
}

/** Reads up to the end that the log had at the start. */
async function readToEnd(log: ScheduleLog, { pace }: ScanOptions, visit: ScheduleVisitor): Promise<void> {
  const first = await log.read(visit, 0);
  const endOffset = log.highWatermark!;
  await pace?.(first);
  let blockedFetches = 0;
  while (log.position < endOffset) {
    if (blockedFetches === MAX_BLOCKED_FETCHES)
      throw new KafkaError('TIMED_OUT', { message: log.describeBlock() });
    const bytes = await log.read(visit, FETCH_WAIT_MS);
    blockedFetches = log.isBlocked && bytes === 0 ? blockedFetches + 1 : 0;
    await pace?.(bytes);
  }
}

/** Reads every record before the first one of the caller's open transaction. */
async function readToClaim(log: ScheduleLog, claimOffset: number, visit: ScheduleVisitor): Promise<void> {
  let emptyFetches = 0;
  while (log.position < claimOffset && emptyFetches < MAX_BLOCKED_FETCHES) {
    const bytes = await log.read(visit, FETCH_WAIT_MS);
    if (bytes === 0) emptyFetches++;
  }
  if (log.position !== claimOffset) throw new KafkaError('TIMED_OUT', { message: log.describeBlock() });
}

function toScheduledTopic(topic: string, checkpoint: Checkpoint | undefined, oldEnd: number): ScheduledTopic {
  if (checkpoint === undefined)
    return {
      topic,
      pending: null,
      isExact: true,
      failed: null,
      nextDueMs: null,
      state: 'starting',
      reason: null,
    };
  const { floor, pending, isExact, failed, problem } = checkpoint;
  const isUnread = floor.endOffset < oldEnd;
  const reason = problem ?? (isUnread ? NO_SCHEDULER : null);
  const nextDueMs = floor.point.dueMs === END_OF_TIME.dueMs ? null : floor.point.dueMs;
  return {
    topic,
    pending,
    isExact,
    failed,
    nextDueMs,
    state: reason === null ? 'running' : 'stalled',
    reason,
  };
}

/** A record of more than `maxBytes` is truncated. */
function toFailed(record: RecordCursor, maxBytes: number): ListedSchedule {
  const view = record.sizeInBytes > maxBytes ? viewStub(record) : viewSchedule(record);
  const error = record.findHeader(ERROR_HEADER)?.subarray(0, MAX_ERROR_BYTES);
  return toListed(copySchedule(view), Buffer.from(error ?? []).toString());
}

function toListed(schedule: Schedule, error: string | null): ListedSchedule {
  const decoded = decodeStored(schedule);
  const { key, value } = decoded.ok ? decoded.schedule : { key: null, value: schedule.value };
  return {
    id: Buffer.from(schedule.id).toString(),
    dueMs: schedule.dueMs,
    key,
    value,
    repeat: (decoded.ok ? decoded.schedule.repeat?.rule : undefined) ?? null,
    isTruncated: schedule.isStub,
    error,
  };
}
