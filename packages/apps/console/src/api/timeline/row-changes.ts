// Describes change events in Debezium's format by their operation and their changed columns.
//
// Invariant: a column has a `before` only if the event, or the previous event of the same row, states it.
import { fieldAt } from '@moldau/client/record-lines';
import type { RowChange } from './timeline-contract.ts';

const OPERATIONS = { c: 'insert', u: 'update', d: 'delete', r: 'snapshot' } as const;
/** Stands in for a large value that an update has not changed. */
const UNCHANGED = '"__debezium_unavailable_value"';
const MAX_COLUMNS = 30;
const MAX_TEXT_LENGTH = 100;
const MAX_REMEMBERED_ROWS = 8;

interface ChangeEvent {
  readonly op: keyof typeof OPERATIONS;
  readonly before?: unknown;
  readonly after?: unknown;
}

/** The JSON text of each column. */
type Row = ReadonlyMap<string, string>;

/** The changes of one topic. By default, PostgreSQL sends no old row, so the previous event provides it. */
export class RowChanges {
  readonly #rows = new Map<string, Row>();

  /** @param rowKey identifies the row, if the caller passes all its events in order */
  describe(event: ChangeEvent, rowKey: string | undefined): RowChange {
    const previous = rowKey === undefined ? undefined : this.#rows.get(rowKey);
    const before = new Map(event.op === 'u' ? [...(previous ?? []), ...toRow(event.before)] : []);
    const after = toRow(event.after);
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

export function isChangeEvent(json: unknown): json is ChangeEvent {
  const op = fieldAt(json, 'op');
  const row = fieldAt(json, 'after') ?? fieldAt(json, 'before');
  return typeof op === 'string' && Object.hasOwn(OPERATIONS, op) && typeof row === 'object';
}

/** Truncates a text. The result is a copy, because a slice would keep the whole string in memory. */
export function shorten(text: string, maxLength = MAX_TEXT_LENGTH): string {
  return Buffer.from(text.length > maxLength ? `${text.slice(0, maxLength)}…` : text).toString();
}

function toRow(json: unknown): Row {
  const columns = Object.entries(typeof json === 'object' ? (json ?? {}) : {});
  const texts = columns.map(([name, value]) => [name, JSON.stringify(value)] as const);
  return new Map(texts.filter(([, text]) => text !== UNCHANGED));
}
