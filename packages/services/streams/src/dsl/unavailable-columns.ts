// Keeps the large (TOAST) values of a `cdcTable()`, which PostgreSQL omits from an update that leaves them
// unchanged. The task that reads an event knows which columns it omits, but only the table's task has the
// previous row:
//
//   event --> reading task --the row with placeholders, and COLUMNS_HEADER--> table's task --> complete row
//
// Invariant: the outputs of a table have neither header. A sink would skip the columns that they list.

import { isDeepStrictEqual } from 'node:util';
import {
  type ChangeEvent,
  findUnavailableFields,
  isPlaceholder,
  UNAVAILABLE_HEADER,
  unwrapPayload,
} from '@moldau/change-events';
import { type Serde, SerdeNotReadyError } from '@moldau/client';
import type { Encoded } from '@moldau/store-format/encoding';
import { readRecord } from '@moldau/store-format/value-marks';
import type { TableNode } from '../operators/tables.ts';
import { readHeader } from '../time/backdating.ts';
import type { Forward, TaskContext } from '../topology/node.ts';
import { getSourceRecord, inheritRecords, noteUnavailableFields } from '../state/omitted-fields.ts';
import type { ValueFormat } from '../state/value-format.ts';
import { addHeader, takeHeader } from './key-versions.ts';

/** A JSON array of the columns that the row takes from its previous version. */
const COLUMNS_HEADER = 'moldau.unavailable';

/** Gives the table's task the columns that the event omits, also those that the schema of `serde` lacks. */
export function markUnavailableColumns(
  context: TaskContext,
  event: ChangeEvent,
  serde: Serde<unknown>,
): void {
  const record = getSourceRecord(event.after);
  let columns = event.unavailable;
  if (record !== undefined) {
    columns = [...new Set([...columns, ...findInRecord(event, record, serde)])];
    noteUnavailableFields(event.after!, record, columns);
  }
  if (event.headers.has(UNAVAILABLE_HEADER)) takeHeader(context, UNAVAILABLE_HEADER);
  setColumns(context, columns);
}

/** Makes a table complete each row from its previous version, and count the rows that stay incomplete. */
export function withUnavailableColumns(table: TableNode): TableNode {
  const { name, values } = table.stores![0]!;
  return {
    ...table,
    create(context, forward) {
      const rows = context.store(name);
      const operator = table.create(context, forward);
      const write = operator.inputs[0]!;
      const input: Forward = (key, row, timestamp) => {
        if (readHeader(context.headers, COLUMNS_HEADER) === undefined) return write(key, row, timestamp);
        const previous = row === null ? undefined : rows.get(rows.keyOf(key));
        const completed = previous ? completeRow(context, row, values, previous.value) : row;
        const isIncomplete = row !== null && readColumns(context).length > 0;
        setColumns(context, []);
        write(key, completed, timestamp);
        if (isIncomplete) context.count('incomplete', name);
      };
      return { ...operator, inputs: [input] };
    },
  };
}

/** Returns the current record's row with the omitted values that `previous` has, and unmarks those. */
export function completeRow(
  context: TaskContext,
  row: unknown,
  values: ValueFormat,
  previous: Encoded,
): unknown {
  const cells = new Map(Object.entries(row as object));
  const known = new Map(Object.entries(values.decode(previous) as object));
  const missing: string[] = [];
  for (const column of readColumns(context)) {
    const value: unknown = known.get(column);
    // The previous row can be incomplete too. If the source has its own placeholder, only the event shows it.
    const isUnknown =
      value === undefined || isPlaceholder(value) || isDeepStrictEqual(value, cells.get(column));
    if (isUnknown) missing.push(column);
    else cells.set(column, value);
  }
  const completed = Object.fromEntries(cells);
  // A column that the schema lacks is complete if a later schema will find its value in a record.
  const inRecords = new Set(inheritRecords(completed, getSourceRecord(row), readRecord(previous)));
  setColumns(
    context,
    missing.filter((column) => cells.has(column) || !inRecords.has(column)),
  );
  return completed;
}

function findInRecord(event: ChangeEvent, base64: string, serde: Serde<unknown>): readonly string[] {
  // The rows of a snapshot are complete, so most of them need no further decoding.
  if (event.op === 'r' && !event.headers.has(UNAVAILABLE_HEADER)) return [];
  try {
    const whole = serde.deserializeAll!(Buffer.from(base64, 'base64'));
    return findUnavailableFields(event, unwrapPayload(whole?.value)?.after, event.op);
  } catch (error) {
    // A column that the application does not read must not fail the record.
    if (error instanceof SerdeNotReadyError) throw error;
    return [];
  }
}

function readColumns({ headers }: TaskContext): readonly string[] {
  const text = readHeader(headers, COLUMNS_HEADER);
  return text === undefined ? [] : (JSON.parse(text) as string[]);
}

function setColumns(context: TaskContext, columns: readonly string[]): void {
  if (readHeader(context.headers, COLUMNS_HEADER) !== undefined) takeHeader(context, COLUMNS_HEADER);
  if (columns.length > 0) addHeader(context, COLUMNS_HEADER, JSON.stringify(columns));
}
