// Delivers a batch of due schedules in one transaction. Kafka has no conditional write, so the transaction
// first claims the schedules with tombstones, and then checks that nothing came before the claim:
//
//   schedule topic   ... [schedule] ... [a replacement?] [tombstones] ........... [commit]
//                                        ^ 2. read up to  ^ 1. claim               ^ 4. commit
//   target                                 the claim                   [records]   [commit]
//                                                                      ^ 3. write
//
// Without step 2, a tombstone could follow a replacement that the scheduler has not read, and compaction
// would then delete the replacement. The claim of a repeating schedule is its successor (see repeats.ts).
//
// Invariants:
// - A schedule is delivered only if no committed record with its id lies between it and its tombstone. That
//   holds for any number of schedulers, so exactly-once delivery depends on neither fencing nor leadership.
// - The target receives nothing before the check, so even a `read_uncommitted` consumer never sees a record
//   that is canceled, replaced or early.

import { KafkaError, type StoredRecord, type Transaction, type TransactionalProducer } from '@moldau/client';
import { partitionForKey } from '@moldau/client/records';
import { invariant } from '@moldau/primitives';
import { MAX_RECORD_HEADERS, type RecordHeader } from '@moldau/protocol/records';
import {
  encodeSchedule,
  OCCURRENCE_HEADER,
  SCHEDULE_ERROR_HEADER,
  SCHEDULE_HEADER_PREFIX,
  type ScheduleRecord,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import { ReloadError } from '../log/reload-error.ts';
import type { Schedule } from '../log/schedule-store.ts';
import { decodeStored, headersOf } from '../log/schedule-window.ts';
import type { Repeats } from './repeats.ts';
import type { TargetState } from './target-monitor.ts';

/** A producer must accept the largest record that a schedule topic does. It allocates on demand. */
export const MAX_RECORD_BYTES = 65 * 1024 * 1024;
/** How long a transaction waits for the previous one of its id to end, before another id is used. */
export const START_TIMEOUT_MS = 10_000;
const MAX_ERROR_LENGTH = 1000;
/** The errors that one record causes. Any other error would also fail the records after it. */
const RECORD_ERRORS: ReadonlySet<string> = new Set([
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'RECORD_TOO_LARGE',
]);

export interface DeliveryContext {
  readonly producer: TransactionalProducer;
  readonly target: string;
  readonly signal: AbortSignal;
  readonly repeats: Repeats;
  /** Resolves with the reader's position once it has reached `offset`. Rejects if that takes too long. */
  reach(offset: number): Promise<number>;
  /** Returns whether the schedule is pending after the records that the reader has read. */
  isPending(schedule: Schedule): boolean;
}

export type DeliveryOutcome =
  | { readonly kind: 'committed'; readonly delivered: readonly Schedule[] }
  /** One of the schedules was replaced, canceled or delivered. */
  | { readonly kind: 'conflict' }
  /** The tombstones did not form one batch, so the check could have missed a record between them. */
  | { readonly kind: 'split' }
  /** The broker's clock is behind the scheduler's. */
  | { readonly kind: 'early'; readonly byMs: number }
  /** One of the records can never be delivered as it is. The target had no error for the `accepted` ones. */
  | { readonly kind: 'rejected'; readonly cause: Rejection; readonly accepted: readonly Schedule[] };

/** Why a schedule cannot be delivered. */
export interface Rejection {
  readonly code: string;
  readonly message: string;
}

interface TargetRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: ReturnType<typeof toPairs>;
  readonly partition?: number;
  readonly timestamp?: number;
}

type RecordResult =
  | { readonly ok: true; readonly record: TargetRecord; readonly decoded: ScheduleRecord }
  | ({ readonly ok: false } & Rejection);

/**
 * @param batch schedules with distinct ids, in the order of delivery
 * @throws KafkaError, in which case the transaction may have committed, or ReloadError
 */
export async function deliver(
  context: DeliveryContext,
  batch: readonly Schedule[],
  target: TargetState,
): Promise<DeliveryOutcome> {
  invariant(!batch.some(({ isStub }) => isStub), 'a stub is delivered instead of its record');
  const claimRecords: TargetRecord[] = [];
  /** Undefined for a repeating schedule that only starts. */
  const records: (TargetRecord | undefined)[] = [];
  const occurrences: ScheduleRecord[] = [];
  for (const [index, schedule] of batch.entries()) {
    const result = toRecord(schedule, target);
    if (!result.ok) return { kind: 'rejected', cause: result, accepted: [] };
    const { record, decoded } = result;
    records.push(decoded.repeat?.isStarted === false ? undefined : record);
    if (decoded.repeat === undefined) {
      claimRecords.push({ key: schedule.id, value: null, headers: [] });
      continue;
    }
    if (decoded.repeat.isStarted) occurrences.push(decoded);
    const next = await context.repeats.findSuccessor(decoded, schedule.dueMs);
    context.signal.throwIfAborted();
    if (!next.ok) return { kind: 'rejected', cause: next, accepted: batch.slice(0, index) };
    const { value, headers } = encodeSchedule(next.schedule);
    claimRecords.push({ key: schedule.id, value, headers: toPairs(headers) });
  }
  const topic = scheduleTopicOf(context.target);
  const outcome = await transact(context, async (tx) => {
    const onBrokerTime = context.repeats.compareClocks();
    // The broker validates a successor as a send to the target, so it can reject a claim.
    const claims = await settleSends(
      batch,
      claimRecords.map((record) => tx.send(topic, record)),
    );
    await checkClaims(context, batch, claims);
    // The claim has the broker's time, which is also the default timestamp of the records.
    const { timestamp } = claims[0]!;
    onBrokerTime(timestamp);
    const byMs = batch.at(-1)!.dueMs - timestamp;
    if (byMs > 0) throw new Abort({ kind: 'early', byMs });
    invariant(
      batch.every(({ dueMs }) => dueMs <= timestamp),
      'a record is delivered before it is due',
    );
    await settleSends<unknown>(
      batch,
      records.map((record) =>
        record === undefined ? Promise.resolve() : tx.send(context.target, { timestamp, ...record }),
      ),
    );
    return batch.filter((_, index) => records[index] !== undefined);
  });
  if (outcome.kind === 'committed') for (const each of occurrences) context.repeats.onDelivered(each);
  return outcome;
}

/**
 * Replaces a schedule with a copy that has the reason for its failure. An operator can then retry or cancel
 * it.
 *
 * @throws as `deliver` does
 */
export function markAsFailed(
  context: DeliveryContext,
  schedule: Schedule,
  { message }: Rejection,
): Promise<DeliveryOutcome> {
  invariant(!schedule.isStub, 'a stub would replace its schedule');
  // A delay would count from the time of the copy.
  const toTime = (header: RecordHeader): RecordHeader =>
    header.key === `${SCHEDULE_HEADER_PREFIX}delay`
      ? { key: `${SCHEDULE_HEADER_PREFIX}at`, value: Buffer.from(String(schedule.dueMs)) }
      : header;
  const kept = schedule.headerCount < MAX_RECORD_HEADERS ? toPairs(headersOf(schedule).map(toTime)) : [];
  const headers = [...kept, [SCHEDULE_ERROR_HEADER, message.slice(0, MAX_ERROR_LENGTH)] as const];
  const record = { key: schedule.id, value: schedule.value, headers };
  return transact(context, async (tx) => {
    const claim = await tx.send(scheduleTopicOf(context.target), record);
    await checkClaims(context, [schedule], [claim]);
    return [];
  });
}

/** Returns false if the schedule must go to an unavailable partition. Requires that there is one. */
export function isDeliverable(schedule: Schedule, target: TargetState): boolean {
  const result = toRecord(schedule, target);
  // An invalid schedule is marked as failed, which needs no partition of the target.
  if (!result.ok) return true;
  const { key, partition = partitionForKey(key!, target.partitions) } = result.record;
  return !target.unavailable.has(partition);
}

export function toPairs(headers: readonly RecordHeader[]): (readonly [string, Uint8Array | null])[] {
  return headers.map(({ key, value }) => [key, value] as const);
}

/** Aborts the transaction with an outcome. */
class Abort extends Error {
  readonly outcome: DeliveryOutcome;

  constructor(outcome: DeliveryOutcome) {
    super(outcome.kind);
    this.outcome = outcome;
  }
}

/** @param body returns the schedules whose records it has sent to the target */
async function transact(
  { producer, signal }: DeliveryContext,
  body: (tx: Transaction) => Promise<readonly Schedule[]>,
): Promise<DeliveryOutcome> {
  try {
    const delivered = await producer.transaction(body, {
      retries: 0,
      signal,
      startTimeout: START_TIMEOUT_MS,
    });
    return { kind: 'committed', delivered };
  } catch (error) {
    if (error instanceof Abort) return error.outcome;
    throw error;
  }
}

/** Waits for one send per schedule. It aborts the transaction if a record is rejected. */
async function settleSends<T>(batch: readonly Schedule[], sends: readonly Promise<T>[]): Promise<T[]> {
  const results = await Promise.allSettled(sends);
  if (results.every((result) => result.status === 'fulfilled')) return results.map(({ value }) => value);
  const errors = results.flatMap((result): unknown[] =>
    result.status === 'rejected' ? [result.reason] : [],
  );
  const cause = errors.find(isRecordError);
  if (cause === undefined) throw errors[0];
  const accepted = batch.filter((_, index) => results[index]!.status === 'fulfilled');
  throw new Abort({ kind: 'rejected', cause, accepted });
}

/** Step 2. It aborts the transaction unless each claim directly follows the version in `batch`. */
async function checkClaims(
  context: DeliveryContext,
  batch: readonly Schedule[],
  claims: readonly StoredRecord[],
): Promise<void> {
  const { offset: first, topic } = claims[0]!;
  // A broker can acknowledge a repeated batch without its offsets.
  const isContiguous = first >= 0 && claims.every(({ offset }, index) => offset === first + index);
  if (!isContiguous) throw new Abort({ kind: 'split' });
  // The claim is the first record of an open transaction, so the reader stops exactly there.
  if ((await context.reach(first)) !== first)
    throw new ReloadError(
      'OFFSET_REMOVED',
      `The reader of ${topic} is beyond the open transaction at offset ${first}.`,
    );
  if (!batch.every((schedule) => context.isPending(schedule))) throw new Abort({ kind: 'conflict' });
}

function isRecordError(error: unknown): error is KafkaError {
  return error instanceof KafkaError && RECORD_ERRORS.has(error.code);
}

function toRecord(schedule: Schedule, target: TargetState): RecordResult {
  const decoded = decodeStored(schedule);
  if (!decoded.ok) return decoded;
  const { key, value, headers, timestamp, repeat } = decoded.schedule;
  const partition = decoded.schedule.partition ?? (key === null ? choosePartition(target) : undefined);
  if (partition !== undefined && partition >= target.partitions)
    return { ok: false, code: 'UNKNOWN_PARTITION', message: `The topic has no partition ${partition}.` };
  const record = {
    key,
    value,
    headers: toPairs(headers),
    ...(partition !== undefined && { partition }),
    ...(timestamp !== undefined && { timestamp }),
  };
  if (repeat !== undefined) record.headers.push([OCCURRENCE_HEADER, Buffer.from(String(schedule.dueMs))]);
  return { ok: true, record, decoded: decoded.schedule };
}

/** Chooses a partition for a record without a key. Returns undefined if the producer may choose any. */
function choosePartition({ partitions, unavailable }: TargetState): number | undefined {
  if (unavailable.size === 0) return undefined;
  let partition = partitions - 1;
  while (partition > 0 && unavailable.has(partition)) partition--;
  return partition;
}
