// Describes change events in Debezium's format by their operation and their changed columns.
//
// Invariant: a column has a `before` only if the event, or the previous event of the same row, states it.
import { ChangeEvent, isEnvelope, toEventHeaders } from '@moldau/change-events';
import type { HeaderBytes } from '@moldau/client/record-lines';
import { DataError } from '@moldau/schemas/data/data-error';
import type { RowChange } from './timeline-contract.ts';

const OPERATIONS = { c: 'insert', u: 'update', d: 'delete', r: 'snapshot' } as const;
const MAX_COLUMNS = 30;
const MAX_TEXT_LENGTH = 100;
const MAX_REMEMBERED_ROWS = 8;

type RowEvent = ChangeEvent & { readonly op: keyof typeof OPERATIONS };

/** The JSON text of each column. */
type Row = ReadonlyMap<string, string>;

/** The changes of one topic. By default, PostgreSQL sends no old row, so the previous event provides it. */
export class RowChanges {
  readonly #rows = new Map<string, Row>();

  /** @param rowKey identifies the row, if the caller passes all its events in order */
  describe(event: RowEvent, rowKey: string | undefined): RowChange {
    const previous = rowKey === undefined ? undefined : this.#rows.get(rowKey);
    const before = new Map(event.op === 'u' ? [...(previous ?? []), ...toRow(event.before)] : []);
    const after = toRow(event.after);
    for (const name of event.unavailable)
      if (before.has(name)) after.set(name, before.get(name)!);
      else after.delete(name);
    if (rowKey !== undefined && (previous !== undefined || this.#rows.size < MAX_REMEMBERED_ROWS))
      this.#rows.set(rowKey, after);
    const changed = [...after].filter(([name, text]) => text !== before.get(name));
    const columns = changed.slice(0, MAX_COLUMNS).map(([name, text]) => ({
      name: shorten(name),
      before: before.has(name) ? shorten(before.get(name)!) : undefined,
      after: shorten(text),
    }));
    return { operation: OPERATIONS[event.op], columns, omittedColumns: changed.length - columns.length };
  }
}

/** Returns undefined unless parsed JSON is the change event of a row. */
export function readRowEvent(json: unknown, headers: readonly HeaderBytes[] = []): RowEvent | undefined {
  if (!isEnvelope(json) || !Object.hasOwn(OPERATIONS, json.op)) return undefined;
  const find = (name: string) => headers.findLast((header) => header[0] === name)?.[1];
  try {
    return new ChangeEvent({ schema: undefined, value: json }, toEventHeaders(find)) as RowEvent;
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}

/** Truncates a text. The result is a copy, because a slice would keep the whole string in memory. */
export function shorten(text: string, maxLength = MAX_TEXT_LENGTH): string {
  return Buffer.from(text.length > maxLength ? `${text.slice(0, maxLength)}…` : text).toString();
}

function toRow(columns: object = {}): Map<string, string> {
  return new Map(Object.entries(columns).map(([name, value]) => [name, JSON.stringify(value)]));
}
