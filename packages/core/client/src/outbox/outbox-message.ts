// The format of a record on its way through a PostgreSQL outbox. It is JSON text, with bytes in base64:
//
//     {"topic":"orders","key":"bzE=","value":"e30=","headers":[["trace","YQ=="]]}
//
// A key or value is an object if the application could not get the id of its schema. The source adds the id.
//
//     {"subject":"orders-value","schemaType":"AVRO","schema":"...","body":"AmE=",...}
//
// A scheduled record also has `"schedule":{"id":"cart-1","due":{"delayMs":1000}}`, or `atMs` instead of
// `delayMs`.

import { MAX_RECORD_HEADERS } from '@moldau/protocol/records';
import {
  MAX_SCHEDULE_MS,
  SCHEDULE_HEADER_PREFIX,
  type ScheduleRecord,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import { resolveScheduleId, type ScheduleRequest, toScheduleRecord } from '../producer/scheduled-records.ts';
import type { BytesWithoutId } from '../serde/serde.ts';

/** The default outbox, which the source creates. Its function writes such a record to its table. */
export const OUTBOX_SCHEMA = '_moldau_outbox';
export const OUTBOX_TABLE = `${OUTBOX_SCHEMA}.messages`;
export const OUTBOX_FUNCTION = `${OUTBOX_SCHEMA}.send`;

/** The prefix of the logical messages that hold such a record. A source accepts them only on request. */
export const OUTBOX_PREFIX = 'moldau.outbox';

/** The maximum size of a message. Its record then fits into a topic with the default limit. */
export const MAX_OUTBOX_BYTES = 1_000_000;

type Bytes = Uint8Array | null;

export type OutboxPart = Bytes | BytesWithoutId;

export interface OutboxMessage {
  readonly topic: string;
  /** Any other partition could be missing, which would stall the source. */
  readonly partition?: 0;
  readonly key: OutboxPart;
  readonly value: OutboxPart;
  readonly headers: readonly (readonly [name: string, value: Bytes])[];
  readonly schedule?: ScheduleRequest | undefined;
}

/** A message whose key and value have their schema ids. */
export interface CompleteMessage extends OutboxMessage {
  readonly key: Bytes;
  readonly value: Bytes;
}

export function formatOutboxMessage({
  topic,
  partition,
  key,
  value,
  headers,
  schedule,
}: OutboxMessage): string {
  const encode = (bytes: Bytes): string | null => bytes && Buffer.from(bytes).toString('base64');
  const encodePart = (part: OutboxPart): unknown =>
    lacksId(part) ? { ...part, body: encode(part.body) } : encode(part);
  return JSON.stringify({
    topic,
    partition,
    key: encodePart(key),
    value: encodePart(value),
    headers: headers.map(([name, bytes]) => [name, encode(bytes)]),
    schedule: schedule && { id: Buffer.from(schedule.id).toString(), due: schedule.due },
  });
}

/** Returns undefined if the message is malformed or too large. */
export function parseOutboxMessage(content: Uint8Array): OutboxMessage | undefined {
  if (content.length > MAX_OUTBOX_BYTES) return undefined;
  try {
    const {
      topic,
      partition,
      key = null,
      value,
      headers = [],
      schedule,
    } = JSON.parse(Buffer.from(content).toString()) as Record<string, unknown>;
    if (typeof topic !== 'string' || !/^(?!\.\.?$)[\w.-]{1,249}$/.test(topic)) return undefined;
    if (!Array.isArray(headers) || (partition !== undefined && partition !== 0)) return undefined;
    const pairs = (headers as [unknown, unknown][]).map(
      ([name, bytes]) => [name as string, decode(bytes)] as const,
    );
    if (pairs.length > MAX_RECORD_HEADERS || pairs.some(([name]) => typeof name !== 'string'))
      return undefined;
    const message: OutboxMessage = {
      topic,
      ...(partition === 0 && { partition }),
      key: decodePart(key),
      value: decodePart(value),
      headers: pairs,
    };
    if (schedule === undefined) return message;
    // Such a header could make the record repeat forever.
    if (pairs.some(([name]) => name.startsWith(SCHEDULE_HEADER_PREFIX))) return undefined;
    return { ...message, schedule: parseSchedule(topic, schedule) };
  } catch {
    return undefined;
  }
}

/** Returns the record that the source writes. That of a scheduled message is for the schedule topic. */
export function toPublishedRecord({
  schedule,
  ...record
}: CompleteMessage): Omit<CompleteMessage, 'schedule'> {
  if (schedule === undefined) return record;
  const {
    keyBytes,
    valueBytes,
    headers = [],
  } = toScheduleRecord(schedule, {
    keyBytes: record.key,
    valueBytes: record.value,
    headers: record.headers.map(([key, value]) => ({ key, value })),
    partition: record.partition ?? -1,
    timestamp: -1,
  });
  const pairs = headers.map(({ key, value }) => [key, value] as const);
  return { topic: scheduleTopicOf(record.topic), key: keyBytes, value: valueBytes, headers: pairs };
}

export function lacksId(part: OutboxPart): part is BytesWithoutId {
  return part !== null && !(part instanceof Uint8Array);
}

function parseSchedule(topic: string, schedule: unknown): ScheduleRequest {
  const { id, due } = schedule as { id: string; due: Record<string, unknown> };
  return { id: resolveScheduleId(topic, id), due: parseDue(due) };
}

function parseDue({ atMs, delayMs }: Record<string, unknown>): ScheduleRecord['due'] {
  const ms = atMs ?? delayMs;
  if (typeof ms !== 'number' || !Number.isInteger(ms) || ms < 0 || ms > MAX_SCHEDULE_MS)
    throw new TypeError('invalid time');
  return ms === atMs ? { atMs: ms } : { delayMs: ms };
}

function decodePart(part: unknown): OutboxPart {
  if (typeof part !== 'object' || part === null) return decode(part);
  const { registry, subject, schemaType, schema, autoRegister, normalize, body } = part as Record<
    string,
    unknown
  >;
  if (
    typeof registry !== 'string' ||
    typeof subject !== 'string' ||
    (schemaType !== 'AVRO' && schemaType !== 'PROTOBUF' && schemaType !== 'JSON') ||
    typeof schema !== 'string' ||
    typeof autoRegister !== 'boolean' ||
    typeof normalize !== 'boolean' ||
    typeof body !== 'string'
  )
    throw new TypeError('invalid schema');
  return { registry, subject, schemaType, schema, autoRegister, normalize, body: decode(body)! };
}

function decode(text: unknown): Bytes {
  if (text === null) return null;
  // Buffer.from would allocate the `length` of any object.
  if (typeof text !== 'string') throw new TypeError('not a string');
  const bytes = Buffer.from(text, 'base64');
  if (bytes.toString('base64') !== text) throw new TypeError('invalid base64');
  return bytes;
}
