// Keeps a boundary from including a TOAST value that is newer than its event. The source reads such a value
// from the table (see toast-reader.ts), where a later transaction can have replaced it:
//
//     table     T1 sets n=1    T2 sets body=B    the source reads the body for T1
//     topic     n=1 body=B     n=1 body=B        no boundary may be between these events
//
// A value is *in doubt* if the event's transaction has not written the row that was read. Waiting until the
// stream has passed the read would never end for a hot row, whose next event is in doubt again. Instead:
//
// - The source looks ahead to a watermark. If no change on the way replaces the value, that was right.
// - From then on, it keeps that column's recent values from the reads and the stream. A hot row therefore
//   needs no second read.
//
// Invariants:
// - A doubt ends only with an event that replaces the value, or with the stream up to a later watermark.
// - A kept value is not used once its table can have changed without the stream.

import type { Table } from '../server/catalog.ts';
import type { Catalog, ChangeStream } from '../server/database.ts';
import type { Message, RowChange, Tuple } from '../server/pgoutput.ts';
import type { SnapshotPlan } from '../snapshot/snapshot-plan.ts';
import type { StreamPosition } from '../stream-position.ts';

interface Session {
  readonly catalog: Catalog;
  readonly plan: SnapshotPlan;
  readonly position: StreamPosition;
}

interface KeptRow {
  /** By the column's index. */
  readonly values: Map<number, string | null>;
  /** A `missing` value is one that the event needs, and that the table no longer had. */
  readonly doubts: Map<number, 'late' | 'missing'>;
  /** The plan's `additions` for which the values hold. Undefined during a copy of the table. */
  additions: number | undefined;
}

interface KeptTable {
  readonly key: readonly number[];
  /** The indexes of the columns that have been read. */
  readonly columns: Set<number>;
  readonly rows: Map<string, KeptRow>;
}

export interface ValueRead {
  /** The event's row, with the values that were found. */
  readonly row: Tuple;
  /** The indexes of the columns that were asked for. */
  readonly columns: readonly number[];
  /** Those of them that were not found, and for which a consumer cannot keep its previous value. */
  readonly missing: readonly number[];
  /** True if the event's own transaction has written the row that was read. */
  readonly isExact: boolean;
}

/** Once this much has been added, the kept values are dropped. */
const MAX_CHARS = 16 * 1024 * 1024;
const ROW_CHARS = 500;
/** Only a backlog has more rows in doubt. They are dropped, and the stream must pass a watermark. */
const MAX_DOUBTED_ROWS = 10_000;

export class LateValues {
  readonly #session: Session;
  /** By OID. */
  readonly #tables = new Map<number, KeptTable>();
  readonly #doubted = new Set<KeptRow>();
  #addedChars = 0;
  /** The doubts of the dropped rows last until this position. Infinity until they have a watermark. */
  #droppedUntilLsn = 0;
  /** Follows every read that is in doubt. */
  #watermarkLsn: number | undefined;

  constructor(session: Session) {
    this.#session = session;
  }

  get isInDoubt(): boolean {
    const { lsn } = this.#session.position;
    return lsn < this.#droppedUntilLsn || (this.#doubted.size > 0 && lsn < (this.#watermarkLsn ?? Infinity));
  }

  /** Returns the row with the kept values of these columns, unless one of them must be read. */
  find(table: Table, row: Tuple, columns: readonly number[]): Tuple | undefined {
    const kept = this.#tables.get(table.oid)?.rows.get(toKey(table.key, row));
    if (kept?.additions !== this.#session.plan.additions) return undefined;
    if (!columns.every((index) => kept.values.has(index))) return undefined;
    return row.map((text, index) => (columns.includes(index) ? kept.values.get(index) : text));
  }

  onRead({ oid, key }: Table, { row, columns, missing, isExact }: ValueRead): void {
    const found = columns.filter((index) => row[index] !== undefined);
    const hasDoubt = missing.length > 0 || (!isExact && found.length > 0);
    if (key.length === 0 || (!hasDoubt && !this.#tables.has(oid))) return;
    if (this.#session.position.lsn >= (this.#watermarkLsn ?? Infinity)) this.#endDoubts();
    const table = this.#tables.get(oid) ?? { key, columns: new Set(), rows: new Map() };
    this.#tables.set(oid, table);
    for (const index of columns) table.columns.add(index);
    const kept = this.#openRow(oid, toKey(key, row));
    kept.additions = this.#findAdditions(oid);
    kept.values.clear();
    for (const index of found) this.#setValue(kept, index, row[index]!);
    for (const index of isExact ? [] : found) kept.doubts.set(index, 'late');
    for (const index of missing) kept.doubts.set(index, 'missing');
    if (hasDoubt) {
      this.#doubted.add(kept);
      this.#watermarkLsn = undefined;
    }
    this.#limit();
  }

  /** Call it with each message of the stream, before its events. */
  observe(message: Message): void {
    if (this.#tables.size === 0) return;
    if (message.kind === 'relation') return this.#dropTable(message.relation.oid);
    if (message.kind === 'truncate') return message.oids.forEach((oid) => this.#dropTable(oid));
    if (!isRowChange(message)) return;
    const table = this.#tables.get(message.oid);
    if (table === undefined) return;
    const { from, to } = findKeys(table.key, message);
    const earlier = from === to || from === undefined ? undefined : this.#removeRow(table, from);
    if (to === undefined) return;
    if (from !== to) this.#removeRow(table, to);
    // A value in doubt can be that of another row, which has taken the former key.
    const isCarried = earlier?.doubts.size === 0 && earlier.additions === this.#session.plan.additions;
    const carried = isCarried ? earlier : undefined;
    for (const index of table.columns) {
      const text = message.row![index] === undefined ? carried?.values.get(index) : message.row![index];
      if (text !== undefined) this.#setValue(this.#openRow(message.oid, to), index, text);
    }
    this.#limit();
  }

  /** Ends the doubts, unless a change that the source has not applied yet replaces one of the values. */
  async settle(stream: Pick<ChangeStream, 'lookAhead'>): Promise<void> {
    if (!this.isInDoubt) return;
    const { catalog, position } = this.#session;
    this.#watermarkLsn ??= await catalog.emitWatermark();
    this.#droppedUntilLsn = Math.min(this.#droppedUntilLsn, this.#watermarkLsn);
    if (position.lsn < this.#droppedUntilLsn) return;
    const messages = await stream.lookAhead(this.#watermarkLsn);
    if (messages?.some((message) => this.#replaces(message)) === false) this.#endDoubts();
  }

  #replaces(message: Message): boolean {
    // The later changes can have other columns.
    if (message.kind === 'relation') return this.#tables.has(message.relation.oid);
    if (message.kind === 'truncate') return message.oids.some((oid) => this.#tables.has(oid));
    if (!isRowChange(message)) return false;
    const table = this.#tables.get(message.oid);
    if (table === undefined) return false;
    const { from, to } = findKeys(table.key, message);
    const listDoubts = (key: string | undefined) => [...(table.rows.get(key!)?.doubts ?? [])];
    if (from === to) return listDoubts(to).some(([index]) => message.row![index] !== undefined);
    return listDoubts(to).length > 0 || listDoubts(from).some(([, doubt]) => doubt === 'missing');
  }

  #openRow(oid: number, id: string): KeptRow {
    const { rows } = this.#tables.get(oid)!;
    if (!rows.has(id)) {
      rows.set(id, { values: new Map(), doubts: new Map(), additions: this.#findAdditions(oid) });
      this.#addedChars += ROW_CHARS + id.length;
    }
    return rows.get(id)!;
  }

  #removeRow({ rows }: KeptTable, id: string): KeptRow | undefined {
    const kept = rows.get(id);
    rows.delete(id);
    if (kept !== undefined) this.#doubted.delete(kept);
    return kept;
  }

  #findAdditions(oid: number): number | undefined {
    const { pending, additions } = this.#session.plan;
    return pending.some((each) => each.oid === oid) ? undefined : additions;
  }

  #setValue(kept: KeptRow, index: number, text: string | null): void {
    this.#addedChars += Math.max(0, (text?.length ?? 0) - (kept.values.get(index)?.length ?? 0));
    kept.values.set(index, text);
    kept.doubts.delete(index);
    if (kept.doubts.size === 0) this.#doubted.delete(kept);
  }

  #limit(): void {
    if (this.#doubted.size > MAX_DOUBTED_ROWS) for (const oid of this.#tables.keys()) this.#dropTable(oid);
    if (this.#addedChars <= MAX_CHARS) return;
    this.#addedChars = 0;
    for (const { rows } of this.#tables.values())
      for (const [id, kept] of rows) {
        kept.values.clear();
        if (!this.#doubted.has(kept)) rows.delete(id);
      }
  }

  #dropTable(oid: number): void {
    for (const kept of this.#tables.get(oid)?.rows.values() ?? [])
      if (this.#doubted.delete(kept)) this.#droppedUntilLsn = Infinity;
    this.#tables.delete(oid);
  }

  #endDoubts(): void {
    for (const kept of this.#doubted) kept.doubts.clear();
    this.#doubted.clear();
  }
}

function isRowChange(message: Message): message is RowChange {
  return message.kind === 'insert' || message.kind === 'update' || message.kind === 'delete';
}

/** Returns the row's key before and after a change. An unchanged TOAST value of a key is in the old row. */
function findKeys(key: readonly number[], { kind, old, row }: RowChange) {
  return {
    from: kind === 'insert' ? undefined : toKey(key, old ?? row!),
    to: row && toKey(key, row, old),
  };
}

function toKey(key: readonly number[], row: Tuple, old?: Tuple): string {
  return key.map((index) => row[index] ?? old?.[index]).join('\0');
}
