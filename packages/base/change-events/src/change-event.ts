// Reads a change event of our source or of Debezium, for a reader that knows neither the connector's config
// nor the table. Every reader uses it, so that all copies of a table agree. It does no I/O.

import { mismatch } from '@moldau/schemas/data/data-error';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import { DELETED_FIELD, isEnvelope, isOperation, isRow, type Operation, type Row } from './envelope.ts';
import type { EventHeaders } from './headers.ts';
import { findUnavailableFields } from './unavailable-values.ts';

/** The value of an `unwrapped` event is its row, as ExtractNewRecordState writes it. */
export type EventForm = 'envelope' | 'unwrapped';

/** Orders the events of a PostgreSQL table. */
export interface EventPosition {
  /** The end of the previous transaction. Unlike the LSN of a change, it has the order of the commits. */
  readonly previousLsn: number;
  readonly lsn: number;
  readonly sentAtMs: number;
}

const NO_SOURCE: Row = {};
const NO_HEADERS: EventHeaders = { has: () => false, text: () => undefined };

export class ChangeEvent {
  /** An unwrapped event is `u` or `d`. */
  readonly op: Operation;
  readonly before: Row | undefined;
  /** Undefined for a delete and a truncation. */
  readonly after: Row | undefined;
  /** Empty for an unwrapped event. */
  readonly source: Row = NO_SOURCE;
  readonly headers: EventHeaders;
  /** The schema of `before` and `after`, if the record has one. */
  readonly rowSchema: DataSchema | undefined;
  readonly #sentAt: unknown;
  #unavailable: readonly string[] | undefined;

  /**
   * @param form pass it if the config says what the topic has. Default: the value decides.
   * @throws DataError if the value is no event of that form
   */
  constructor(
    { schema, value }: Data,
    headers = NO_HEADERS,
    form: EventForm = isEnvelope(value) ? 'envelope' : 'unwrapped',
  ) {
    if (!isRow(value)) throw mismatch('a change event', value);
    this.headers = headers;
    if (form === 'unwrapped') {
      const { [DELETED_FIELD]: deleted, ...row } = value;
      this.op = deleted === 'true' || deleted === true ? 'd' : 'u';
      this.after = this.op === 'd' ? undefined : row;
      this.rowSchema = schema;
      return;
    }
    const { op, before, after, source } = value;
    if (!isOperation(op)) throw mismatch('the operation c, r, u, d or t', op);
    this.op = op;
    this.rowSchema = schema?.fields?.find(({ field }) => field === 'after');
    this.#sentAt = value.ts_ms;
    if (isRow(source)) this.source = source;
    if (isRow(before)) this.before = before;
    if (op === 'd' || op === 't') return;
    if (!isRow(after)) throw mismatch('a row in the field "after"', after);
    this.after = after;
  }

  /** The new row, or the old row of a delete. The delete of a former key has none. */
  get row(): Row | undefined {
    return this.after ?? this.before;
  }

  /** The columns that keep their previous values. `after` has a placeholder for each. */
  get unavailable(): readonly string[] {
    return (this.#unavailable ??= findUnavailableFields(this, this.after, this.op));
  }

  /** The time of the commit or of the snapshot, in ms since the Unix epoch. NaN if the event has none. */
  get committedAtMs(): number {
    return toNumber(this.source.ts_ms);
  }

  /** When the connector has sent the event, in ms since the Unix epoch. NaN if the event does not say. */
  get sentAtMs(): number {
    return toNumber(this.#sentAt);
  }

  /** Whether the event is from a copy that runs beside the stream, and so can follow others of its row. */
  get isIncremental(): boolean {
    return this.source.snapshot === 'incremental';
  }

  /** Whether the event is from an initial snapshot, and is not the last of its table. */
  get isWithinSnapshot(): boolean {
    const { snapshot } = this.source;
    return snapshot === 'first' || snapshot === 'first_in_data_collection' || snapshot === 'true';
  }

  /** Undefined unless the event is from PostgreSQL. */
  get position(): EventPosition | undefined {
    const { source, sentAtMs } = this;
    if (source.connector !== 'postgresql') return undefined;
    const lsn = toNumber(source.lsn);
    // A snapshot's events are between two transactions.
    if (this.op === 'r' || this.isIncremental) return { previousLsn: lsn, lsn: 0, sentAtMs };
    const sequence = typeof source.sequence === 'string' ? source.sequence : '';
    return { previousLsn: Number(/^\["(\d+)"/.exec(sequence)?.[1] ?? 0), lsn, sentAtMs };
  }
}

/** Returns the `source.sequence` from which `ChangeEvent.position` is read. */
export function formatSequence(previousLsn: number | null, lsn: number): string {
  return `[${previousLsn === null ? null : `"${previousLsn}"`},"${lsn}"]`;
}

/** `Number()` throws for an object such as `{"valueOf":1,"toString":1}`. */
function toNumber(value: unknown): number {
  try {
    return Number(value);
  } catch {
    return Number.NaN;
  }
}
