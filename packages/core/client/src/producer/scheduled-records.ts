// Turns a record with `deliverAt` or `delay` into a record of its topic's schedule topic. The record is
// serialized and waits for metadata like any other record of its topic, and is converted when it is appended
// to a batch.
//
// Invariant: the schedules and cancellations of one topic are stored in call order.

import { uuidToString } from '@moldau/protocol';
import {
  encodeSchedule,
  findScheduleTargetError,
  MAX_SCHEDULE_ID_BYTES,
  MAX_SCHEDULE_MS,
  SCHEDULE_HEADER_PREFIX,
  type ScheduleRecord,
} from '@moldau/protocol/records/schedule';
import type { RecordHeader } from '@moldau/protocol/records';
import type { Random } from '@moldau/runtime';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { ScheduleOptions } from '../record.ts';

export interface ScheduleRequest {
  readonly id: Uint8Array;
  /** Undefined for a cancellation. */
  readonly due: ScheduleRecord['due'] | undefined;
}

/** What `toScheduleRecord` reads. The partition and the timestamp are -1 unless they are fixed. */
interface RecordBytes {
  readonly keyBytes: Uint8Array | null;
  readonly valueBytes: Uint8Array | null;
  readonly headers: readonly RecordHeader[] | undefined;
  readonly partition: number;
  readonly timestamp: number;
}

/**
 * Validates the scheduling fields of a record. Returns undefined if it has none.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function resolveSchedule(
  topic: string,
  { deliverAt, delay, scheduleId }: ScheduleOptions,
  headers: readonly RecordHeader[] | undefined,
  random: Random,
): ScheduleRequest | undefined {
  if (deliverAt === undefined && delay === undefined) {
    if (scheduleId === undefined) return undefined;
    throw invalid(topic, 'a record with `scheduleId` needs `deliverAt` or `delay`');
  }
  if (deliverAt !== undefined && delay !== undefined)
    throw invalid(topic, 'a record cannot have both `deliverAt` and `delay`');
  const reserved = headers?.find(({ key }) => key.startsWith(SCHEDULE_HEADER_PREFIX));
  if (reserved !== undefined)
    throw invalid(topic, `a scheduled record cannot have the header ${reserved.key}`);
  const due =
    delay === undefined
      ? { atMs: toMs(topic, 'deliverAt', deliverAt instanceof Date ? deliverAt.getTime() : deliverAt) }
      : { delayMs: toMs(topic, 'delay', delay) };
  return { id: resolveScheduleId(topic, scheduleId ?? uuidToString(random.bytes(16))), due };
}

/** @throws KafkaError INVALID_ARGUMENT if the id is invalid, or if the topic cannot have schedules */
export function resolveScheduleId(topic: string, scheduleId: string): Uint8Array {
  const targetError = findScheduleTargetError(topic);
  if (targetError !== undefined) throw invalid(topic, targetError);
  // UTF-8 would give two ill-formed strings the same bytes.
  const id =
    typeof scheduleId === 'string' && scheduleId.isWellFormed() ? Buffer.from(scheduleId) : undefined;
  if (id !== undefined && id.length > 0 && id.length <= MAX_SCHEDULE_ID_BYTES) return id;
  throw invalid(topic, `\`scheduleId\` must be a string of 1 to ${MAX_SCHEDULE_ID_BYTES} bytes in UTF-8`);
}

/** Returns the key, value and headers of the record in the schedule topic. */
export function toScheduleRecord(
  { id, due }: ScheduleRequest,
  { keyBytes: key, valueBytes: value, headers = [], partition, timestamp }: RecordBytes,
): { keyBytes: Uint8Array; valueBytes: Uint8Array | null; headers: RecordHeader[] | undefined } {
  if (due === undefined) return { keyBytes: id, valueBytes: null, headers: undefined };
  const encoded = encodeSchedule({
    due,
    key,
    value,
    headers,
    partition: partition < 0 ? undefined : partition,
    timestamp: timestamp < 0 ? undefined : timestamp,
  });
  return { keyBytes: id, valueBytes: encoded.value, headers: encoded.headers };
}

/** Rounds up, so that the record is never early. */
function toMs(topic: string, name: string, ms: unknown): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= MAX_SCHEDULE_MS) return Math.ceil(ms);
  throw invalid(
    topic,
    `\`${name}\` must be a number of ms from 0 to ${MAX_SCHEDULE_MS}, got ${typeof ms} ${String(ms)}`,
  );
}

function invalid(topic: string, message: string): KafkaError {
  return clientError('INVALID_ARGUMENT', message, { topic });
}
