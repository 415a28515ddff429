// Converts the change events of `moldau cdc` and Debezium to the changes of a table.

import { isDeepStrictEqual } from 'node:util';
import {
  BIGINTS_HEADER,
  ChangeEvent,
  DELETE_HEADER,
  type EventHeaders,
  FORMER_VALUE_HEADER,
  IDENTITY_HEADER,
  KEY_VALUES_HEADER,
  REPAIR_HEADER,
  unwrapPayload,
} from '@moldau/change-events';
import { SerdeNotReadyError } from '@moldau/client';
import type { TableNode } from '../operators/tables.ts';
import type { RowMapping } from '../state/omitted-fields.ts';
import { backdateTimeZero, readBackdating, readHeader, withBackdating } from '../time/backdating.ts';
import type { Backdate, Backdating, Forward, Source, TaskContext } from '../topology/node.ts';
import { hasLargeNumber, parseExactJson } from './change-event-json.ts';
import { type KeyWidths, toNarrowKey, WIDTHS_PARTITION_HEADER, withBigints } from './key-widths.ts';
import { addHeader, SENT_HEADER, takeHeader, UNVERIFIED_KEY_HEADER } from './key-versions.ts';
import { markUnavailableColumns } from './unavailable-columns.ts';

const NIL_UUID = '00000000-0000-0000-0000-000000000000';
/** A zero byte and the id of a schema. */
const REGISTRY_PREFIX_BYTES = 5;
/** In a delete event, the values of the required columns that PostgreSQL has not sent. */
const STAND_INS = new Set<unknown>([0, 0n, '', NIL_UUID]);
const UNTYPED_KEY =
  'a migration has replaced a key whose types are unknown, because its row is large or has hidden columns. ' +
  'Delete the topic, so that the source copies the table again, and reset the application';
const NOT_AN_EVENT = 'the value is not a change event with `op`, `before` and `after`';
const TRUNCATED =
  'the table was truncated, and the event does not name the deleted rows. Skipping it would keep them. Create ' +
  'the topic again with cleanup.policy=compact, copy the table with "moldau cdc --copy", and reset the application';

/** Forwards each event as its row's key, and the row or null. */
export function readChangeEvents(
  context: TaskContext,
  source: Source,
  keyOf: (row: object) => unknown,
  widths: KeyWidths | undefined,
  forward: Forward,
): Forward {
  /** The record key of the previous event, if that was a deletion. */
  let deletedKey: unknown;
  const applyEvent = (
    recordKey: unknown,
    event: ChangeEvent,
    timestamp: number,
    isTombstone = false,
  ): void => {
    if (event.op === 't') throw new TypeError(TRUNCATED);
    const { row } = event;
    if (row === undefined) throw new TypeError(NOT_AN_EVENT);
    const key = keyOf(row);
    checkKey(key, row);
    const identity = event.op === 'd' ? takeHeader(context, IDENTITY_HEADER) : undefined;
    if (identity !== undefined) checkIdentity(key, row, parseExactJson(identity) as string[], findKey);
    widths?.observe(key);
    if (event.op === 'r') takeHeader(context, REPAIR_HEADER);
    if (source.changeTime === 'option') addHeader(context, SENT_HEADER, String(event.sentAtMs));
    markUnavailableColumns(context, event, source.value);
    const partitions =
      event.op === 'c' ? widths?.listKnownPartitions(key) : widths?.listPossiblePartitions(key);
    deleteOtherWidths(key, partitions, timestamp);
    if (event.op === 'd' && identity === undefined && !isTombstone) checkDeletedKey(key, row, recordKey);
    forward(key, event.op === 'd' ? null : row, timestamp);
  };
  /** Like `checkIdentity`, for an event that does not name its columns, such as Debezium's. */
  const checkDeletedKey = (key: unknown, row: object, recordKey: unknown): void => {
    if (!(recordKey instanceof Uint8Array)) return;
    const columns = decodeKey(source, recordKey);
    if (columns === undefined) return checkOpaqueKey(key, recordKey);
    const names = Object.keys(columns);
    if (partsOf(key).some((part) => STAND_INS.has(part))) checkIdentity(key, row, names, findKey);
    // A null or a default can be a stand-in too. Only the table can tell that from a full replica identity.
    else if (!isDeepStrictEqual(findKey(pick(row, names)), key))
      addHeader(context, UNVERIFIED_KEY_HEADER, '1');
  };
  const deleteOtherWidths = (key: unknown, partitions: number[] | undefined, timestamp: number): void => {
    if (partitions === undefined) return;
    for (const partition of partitions) {
      const { headers } = context;
      addHeader(context, WIDTHS_PARTITION_HEADER, String(partition));
      forward(key, null, timestamp);
      context.headers = headers;
    }
  };
  const decode = (bytes: Uint8Array): ChangeEvent =>
    toEvent(source.value.deserialize(bytes, source.topic, 'value'))!;
  /** `key` need not accept the columns of a former key, or their JSON. */
  const findKey = (row: object | null | undefined): unknown => {
    try {
      return (row && keyOf(row)) ?? null;
    } catch {
      return null;
    }
  };
  const deleteFormerKey = (values: Uint8Array, timestamp: number): void => {
    const [former, current] = parseExactJson(values) as object[];
    const last = takeHeader(context, FORMER_VALUE_HEADER);
    const bigints = takeHeader(context, BIGINTS_HEADER);
    const key = findKey(last === undefined ? former : decode(last).row);
    if (isIncomplete(key)) return context.count('dropped');
    if (!isDeepStrictEqual(toNarrowKey(key), toNarrowKey(findKey(current)))) {
      if (last === undefined && widths !== undefined) throw new TypeError(UNTYPED_KEY);
      deleteOtherWidths(key, widths?.listPossiblePartitions(key), timestamp);
      forward(key, null, timestamp);
    } else if (widths !== undefined && bigints !== undefined) {
      // A late event of this partition can have restored another width after the row's next event.
      const kept = findKey(withBigints(current!, parseExactJson(bigints) as string[])) ?? key;
      deleteOtherWidths(kept, widths.listAllPartitions(), timestamp);
    }
  };
  const applyTombstone = (recordKey: unknown, deletion: Uint8Array | undefined, timestamp: number): void => {
    if (deletion !== undefined) return applyEvent(recordKey, decode(deletion), timestamp, true);
    const columns = parseJsonKey(recordKey);
    const key = columns && keyOf(columns);
    if (isIncomplete(key)) return context.count('dropped');
    deleteOtherWidths(key, widths?.listPossiblePartitions(key), timestamp);
    forward(key, null, timestamp);
  };
  /** Older versions of Debezium write a delete without `before`. Its record key has the row's key. */
  const withDeletedRow = (event: ChangeEvent, recordKey: unknown): ChangeEvent => {
    if (event.op !== 'd' || event.row !== undefined || !(recordKey instanceof Uint8Array)) return event;
    const before = decodeKey(source, recordKey);
    return toEvent({ op: 'd', before, source: event.source, ts_ms: event.sentAtMs }, event.headers)!;
  };
  return (recordKey, value, timestamp) => {
    const event = toEvent(value, headersOf(context));
    // A tombstone follows the event of each deletion, and remains when compaction has removed that.
    if (event === null && isDeepStrictEqual(recordKey, deletedKey)) return;
    // A producer must not choose the partition.
    if (widths !== undefined) takeHeader(context, WIDTHS_PARTITION_HEADER);
    const isDeletion = event === null || event.op === 'd';
    const deletion = isDeletion ? takeHeader(context, DELETE_HEADER) : undefined;
    const keyValues = isDeletion ? takeHeader(context, KEY_VALUES_HEADER) : undefined;
    if (keyValues !== undefined) deleteFormerKey(keyValues, timestamp);
    else if (event === null) applyTombstone(recordKey, deletion, timestamp);
    else applyEvent(recordKey, withDeletedRow(event, recordKey), timestamp);
    deletedKey = isDeletion ? recordKey : undefined;
  };
}

/**
 * Gives each event the time of its commit in the database. The record's timestamp is the time at which the
 * connector sent it, so a delayed connector would make the row newer than the records that refer to it.
 *
 * @param timeOfRow replaces that time. It receives null for a deletion.
 */
export function readChangeTime(
  keyOf: (row: object) => unknown,
  timeOfRow: Source['timestamp'],
): NonNullable<Source['timestamp']> {
  return (value, _key, sentAt, highest) => {
    const event = toEvent(value);
    // A tombstone has no commit time, and must not delay the events after it.
    if (event === null) return Math.max(highest, 0);
    const { committedAtMs, row } = event;
    // The clock of the database can be ahead.
    const time = committedAtMs > 0 && committedAtMs < sentAt ? committedAtMs : sentAt;
    if (timeOfRow === undefined || row === undefined) return time;
    return timeOfRow(event.op === 'd' ? null : row, keyOf(row), time, highest);
  };
}

/** A row of a snapshot has existed since an unknown time, so it follows the previous event at once. */
export const backdateEvent: Backdate = (value, time, record, highest) => {
  const event = toEvent(value);
  if (event?.op !== 'r') return backdateUpdate(event, time, record.timestamp);
  const since = Math.min(time, Math.max(highest, 0));
  if (readHeader(record.headers, REPAIR_HEADER) !== undefined)
    return { kind: 'repair', since, timestamp: time };
  // An incremental snapshot follows other events of its rows, which compaction can have removed.
  const kind = event.isIncremental ? 'uncertain' : 'snapshot';
  return { kind, since, timestamp: time };
};

/** Like `backdateEvent`, for a table whose `timestamp` option says since when a row has existed. */
export const backdateTimedEvent: Backdate = (value, time, record, highest) => {
  const atZero = backdateTimeZero(value, time, record, highest);
  if (atZero !== undefined) return atZero;
  const event = toEvent(value);
  return event?.op === 'r' && readHeader(record.headers, REPAIR_HEADER) !== undefined
    ? { kind: 'repair', since: time, timestamp: time }
    : backdateUpdate(event, time, record.timestamp);
};

/** Makes a table correct the backdating of each event by its known row. */
export function withKnownRows(table: TableNode, changeTime: Source['changeTime']): TableNode {
  const { name, values } = table.stores![0]!;
  return {
    ...table,
    create(context, forward) {
      const rows = context.store(name);
      const operator = table.create(context, forward);
      const correct = (backdating: Backdating, key: unknown, row: unknown): Backdating | undefined => {
        const known = rows.get(rows.keyOf(key));
        if (backdating.kind === 'update')
          return known === undefined ? { ...backdating, kind: 'uncertain' } : undefined;
        if (changeTime === 'option') return backdating;
        // No event has inserted the row, so it is older than all of them.
        if (known === undefined) return { ...backdating, since: 0 };
        // An equal row proves nothing here, because an update can have replaced the migrated row.
        if (backdating.kind === 'repair') return backdating;
        const isRepeated = isDeepStrictEqual(values.decode(known.value), row);
        return { ...backdating, kind: isRepeated ? 'assumed' : 'uncertain' };
      };
      const input: Forward = (key, row, timestamp) => {
        const backdating = readBackdating(context.headers, timestamp);
        // A tombstone repeats a deletion, or is all that is left of a row.
        if (row === null && backdating?.kind === 'assumed' && rows.get(rows.keyOf(key)) === undefined) return;
        if (backdating !== undefined && backdating.kind !== 'assumed')
          context.headers = withBackdating(context.headers, correct(backdating, key, row));
        operator.inputs[0]!(key, row, timestamp);
      };
      return { ...operator, inputs: [input] };
    },
  };
}

const WRAPPED_FIELDS = ['op', 'before', 'after'];

/** A table stores the `after` of each event. */
export const EVENT_ROWS: RowMapping = {
  select: (value) => unwrapPayload(value)?.after,
  wrap: (after) => ({ op: 'c', before: null, after }),
  // `json(schema)` validates the whole event.
  needsRecord: (value, { name }) =>
    name.includes('json') && Object.keys(value as object).some((field) => !WRAPPED_FIELDS.includes(field)),
};

/** @throws TypeError if different rows could get this key */
function checkKey(key: unknown, row: object): void {
  if (isIncomplete(key))
    throw new TypeError(
      `\`key\` returned no complete primary key for a row with the columns ${Object.keys(row).join(', ')}. ` +
        'If a migration has changed the key, accept both versions, as in `row.id ?? row.former_id`',
    );
  if (hasLargeNumber(key))
    throw new TypeError(
      '`key` returned a number beyond 2^53, which can be rounded. Return a bigint or a string',
    );
}

/** @throws TypeError if the key comes from a column that the delete event lacks */
function checkIdentity(key: unknown, row: object, names: string[], keyOf: (row: object) => unknown): void {
  if (!isDeepStrictEqual(keyOf(pick(row, names)), key)) throw missingColumnError(names.join(', '));
}

function missingColumnError(names: string): TypeError {
  return new TypeError(
    `a delete event has only the columns ${names}, but \`key\` reads another. ` +
      'If a migration has changed the key since, delete the topic, so that the source copies the table again',
  );
}

function pick(row: object, names: readonly string[]): object {
  return Object.fromEntries(Object.entries(row).filter(([name]) => names.includes(name)));
}

/** Returns the columns of a record key. A registry's serde can read it with the schema of its writer. */
function decodeKey({ value: serde, topic }: Source, bytes: Uint8Array): object | undefined {
  if (!hasRegistryPrefix(bytes)) return parseJsonKey(bytes);
  try {
    const key = serde.deserializeAll?.(bytes)?.value ?? serde.deserialize(bytes, topic, 'key');
    return typeof key === 'object' && key !== null ? key : undefined;
  } catch (error) {
    if (error instanceof SerdeNotReadyError) throw error;
    return parseJsonKey(bytes.subarray(REGISTRY_PREFIX_BYTES));
  }
}

/** Avro writes a zero byte for 0 and for an empty string, so a record key without one has neither. */
function checkOpaqueKey(key: unknown, bytes: Uint8Array): void {
  if (!hasRegistryPrefix(bytes) || !partsOf(key).some((part) => STAND_INS.has(part))) return;
  const body = Buffer.from(bytes.subarray(REGISTRY_PREFIX_BYTES));
  if (!body.includes(0) && !body.includes(NIL_UUID)) throw missingColumnError('of its record key');
}

function hasRegistryPrefix(bytes: Uint8Array): boolean {
  return bytes[0] === 0 && bytes.length > REGISTRY_PREFIX_BYTES;
}

function isIncomplete(key: unknown): boolean {
  return key === null || partsOf(key).includes(undefined);
}

function partsOf(key: unknown): unknown[] {
  return typeof key === 'object' && key !== null && !ArrayBuffer.isView(key) ? Object.values(key) : [key];
}

function backdateUpdate(event: ChangeEvent | null, time: number, sentAt: number): Backdating | undefined {
  if (event === null) return { kind: 'assumed', since: time, timestamp: Math.max(time, sentAt) };
  return event.op === 'u' || event.op === 'd' ? { kind: 'update', since: time, timestamp: time } : undefined;
}

/** Returns the columns of a record's key, or undefined if it has another format. */
function parseJsonKey(bytes: unknown): object | undefined {
  try {
    const key = parseExactJson(bytes as Uint8Array);
    if (typeof key !== 'object' || key === null) return undefined;
    return 'schema' in key ? (unwrapPayload(key) ?? undefined) : key;
  } catch {
    return undefined;
  }
}

/**
 * Returns null for a tombstone.
 *
 * @throws TypeError if the value is no change event
 */
function toEvent(value: unknown, headers?: EventHeaders): ChangeEvent | null {
  const envelope = unwrapPayload(value);
  try {
    return envelope === null
      ? null
      : new ChangeEvent({ schema: undefined, value: envelope }, headers, 'envelope');
  } catch (cause) {
    throw new TypeError(NOT_AN_EVENT, { cause });
  }
}

function headersOf({ headers }: TaskContext): EventHeaders {
  const text = (name: string): string | undefined => readHeader(headers, name);
  return { has: (name) => text(name) !== undefined, text };
}
