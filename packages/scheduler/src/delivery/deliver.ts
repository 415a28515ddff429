// Delivers a batch of due schedules in one transaction. Kafka has no conditional write, so the transaction
// first claims the schedules with tombstones, and then checks that nothing came before the claim:
//
//   schedule topic   ... [schedule] ... [a replacement?] [tombstones] ........... [commit]
//                                        ^ 2. read up to  ^ 1. claim               ^ 4. commit
//   target                                 the claim                   [records]   [commit]
//                                                                      ^ 3. write
//
// Without step 2, a tombstone could follow a replacement that the scheduler has not read, and compaction
// would then delete the replacement.
//
// Invariants:
// - A schedule is delivered only if no committed record with its id lies between it and its tombstone. That
//   holds for any number of schedulers, so exactly-once delivery depends on neither fencing nor leadership.
// - The target receives nothing before the check, so even a `read_uncommitted` consumer never sees a record
//   that is canceled, replaced or early.

import { KafkaError, type StoredRecord, type Transaction, type TransactionalProducer } from '@moldau/client';
import { partitionForKey } from '@moldau/client/service';
import { MAX_RECORD_HEADERS, type RecordHeader } from '@moldau/protocol/records';
import {
  decodeSchedule,
  SCHEDULE_ERROR_HEADER,
  SCHEDULE_HEADER_PREFIX,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import { StalePositionError } from '../log/schedule-log.ts';
import type { Schedule } from '../log/schedule-store.ts';
import { headersOf } from '../log/schedule-window.ts';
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
  /** Resolves with the reader's position once it has reached `offset`. Rejects if that takes too long. */
  reach(offset: number): Promise<number>;
  /** Returns whether the schedule is pending after the records that the reader has read. */
  isPending(schedule: Schedule): boolean;
}

export type DeliveryOutcome =
  | { readonly kind: 'committed' }
  /** One of the schedules was replaced, canceled or delivered. */
  | { readonly kind: 'conflict' }
  /** The tombstones did not form one batch, so the check could have missed a record between them. */
  | { readonly kind: 'split' }
  /** The broker's clock is behind the scheduler's. */
  | { readonly kind: 'early'; readonly byMs: number }
  /** One of the records can never be delivered as it is. The target has accepted the `valid` ones. */
  | { readonly kind: 'rejected'; readonly reason: string; readonly valid: readonly Schedule[] };

/**
 * @param batch schedules with distinct ids, in the order of delivery
 * @throws KafkaError, in which case the transaction may have committed, or StalePositionError
 */
export function deliver(
  context: DeliveryContext,
  batch: readonly Schedule[],
  target: TargetState,
): Promise<DeliveryOutcome> {
  const records = batch.map((schedule) => toRecord(schedule, target));
  const reason = records.find((record) => typeof record === 'string');
  if (reason !== undefined) return Promise.resolve({ kind: 'rejected', reason, valid: [] });
  const topic = scheduleTopicOf(context.target);
  return transact(context, async (tx) => {
    const claims = await Promise.all(batch.map(({ id }) => tx.send(topic, { key: id, value: null })));
    await checkClaims(context, batch, claims);
    // The claim has the broker's time, which is also the default timestamp of the records.
    const { timestamp } = claims[0]!;
    const byMs = batch.at(-1)!.dueMs - timestamp;
    if (byMs > 0) throw new Abort({ kind: 'early', byMs });
    const results = await Promise.allSettled(
      records.map((record) =>
        tx.send(context.target, { timestamp, ...(record as Exclude<typeof record, string>) }),
      ),
    );
    const errors = results.flatMap((result) =>
      result.status === 'rejected' ? [result.reason as Error] : [],
    );
    const rejection = errors.find((error) => error instanceof KafkaError && RECORD_ERRORS.has(error.code));
    if (errors.length === 0) return;
    if (rejection === undefined) throw errors[0]!;
    const valid = batch.filter((_, index) => results[index]!.status === 'fulfilled');
    throw new Abort({ kind: 'rejected', reason: rejection.message, valid });
  });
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
  reason: string,
): Promise<DeliveryOutcome> {
  // A delay would count from the time of the copy.
  const toTime = (header: RecordHeader): RecordHeader =>
    header.key === `${SCHEDULE_HEADER_PREFIX}delay`
      ? { key: `${SCHEDULE_HEADER_PREFIX}at`, value: Buffer.from(String(schedule.dueMs)) }
      : header;
  const kept = schedule.headerCount < MAX_RECORD_HEADERS ? toPairs(headersOf(schedule).map(toTime)) : [];
  const headers = [...kept, [SCHEDULE_ERROR_HEADER, reason.slice(0, MAX_ERROR_LENGTH)] as const];
  const record = { key: schedule.id, value: schedule.value, headers };
  return transact(context, async (tx) =>
    checkClaims(context, [schedule], [await tx.send(scheduleTopicOf(context.target), record)]),
  );
}

/** Returns false if the schedule must go to an unavailable partition. Requires that there is one. */
export function isDeliverable(schedule: Schedule, target: TargetState): boolean {
  const record = toRecord(schedule, target);
  if (typeof record === 'string') return true;
  const partition = record.partition ?? partitionForKey(record.key!, target.partitions);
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

async function transact(
  { producer, signal }: DeliveryContext,
  body: (tx: Transaction) => Promise<void>,
): Promise<DeliveryOutcome> {
  try {
    await producer.transaction(body, { retries: 0, signal, startTimeout: START_TIMEOUT_MS });
    return { kind: 'committed' };
  } catch (error) {
    if (error instanceof Abort) return error.outcome;
    throw error;
  }
}

async function checkClaims(
  context: DeliveryContext,
  batch: readonly Schedule[],
  claims: readonly StoredRecord[],
): Promise<void> {
  const { offset: first, topic } = claims[0]!;
  if (first < 0 || claims.some(({ offset }, index) => offset !== first + index))
    throw new Abort({ kind: 'split' });
  // The claim is the first record of an open transaction, so the reader stops exactly there.
  if ((await context.reach(first)) !== first)
    throw new StalePositionError(`The reader of ${topic} is beyond the open transaction at offset ${first}.`);
  if (!batch.every((schedule) => context.isPending(schedule))) throw new Abort({ kind: 'conflict' });
}

/** Returns the record for the target, or a sentence that says why there is none. */
function toRecord(schedule: Schedule, { partitions, unavailable }: TargetState) {
  if (schedule.headerCount >= MAX_RECORD_HEADERS) return 'The schedule has too many headers.';
  const decoded = decodeSchedule(schedule.value, headersOf(schedule));
  if (typeof decoded === 'string') return decoded;
  const { key, value, headers, timestamp } = decoded;
  let { partition } = decoded;
  if (partition === undefined && key === null && unavailable.size > 0)
    for (partition = partitions - 1; partition > 0 && unavailable.has(partition);) partition--;
  if (partition !== undefined && partition >= partitions) return `The topic has no partition ${partition}.`;
  return {
    key,
    value,
    headers: toPairs(headers),
    ...(partition !== undefined && { partition }),
    ...(timestamp !== undefined && { timestamp }),
  };
}
