// Recognizes the value of a change event, which Debezium calls its envelope.
//
//     { op: 'u', before: null, after: { id: 1, ... }, source: { table: 'orders', lsn: 24, ... }, ts_ms: ... }

import { ExactNumber } from '@moldau/schemas/data/exact-number';

/** The columns of a row, or the fields of an event's `source`. */
export type Row = Readonly<Record<string, unknown>>;

export interface Envelope {
  readonly op: string;
  /** The events of MongoDB have text instead of rows. */
  readonly before?: unknown;
  readonly after?: unknown;
  readonly source?: unknown;
  readonly ts_ms?: unknown;
}

/** An insert, a read of a snapshot, an update, a delete or a truncation. */
export type Operation = (typeof OPERATIONS)[number];

/** The field with which ExtractNewRecordState marks the last state of a deleted row. */
export const DELETED_FIELD = '__deleted';

const OPERATIONS = ['c', 'r', 'u', 'd', 't'] as const;
const FIELDS = new Set(['op', 'before', 'after', 'source', 'transaction', 'ts_ms', 'ts_us', 'ts_ns']);

/**
 * Distinguishes an envelope from a row that has a column `op`. A transform can add fields to an envelope, or
 * remove its `source`. If it does both, the value counts as a row.
 */
export function isEnvelope(value: unknown): value is Envelope {
  if (!isRow(value) || typeof value.op !== 'string') return false;
  const { before, after, source } = value;
  if (isRow(source) && (before !== undefined || after !== undefined)) return true;
  const parts = [before, after, source].filter((part) => part !== undefined && part !== null);
  const isPlausible = parts.length === 0 ? isOperation(value.op) : parts.every(isRow);
  return isPlausible && Object.keys(value).every((name) => FIELDS.has(name));
}

export function isOperation(op: unknown): op is Operation {
  return OPERATIONS.includes(op as Operation);
}

/**
 * Returns an envelope without the `payload` that Connect's JsonConverter puts around it, for a reader that
 * decodes with an application's serde. That serde can have removed the `schema`.
 */
export function unwrapPayload(value: unknown): Partial<Envelope> | null {
  return (isRow(value) && value.payload !== undefined ? value.payload : value) as Partial<Envelope> | null;
}

/** An application's serde can decode a row to an instance of its own class. */
export function isRow(value: unknown): value is Row {
  return Object.prototype.toString.call(value) === '[object Object]' && !(value instanceof ExactNumber);
}
