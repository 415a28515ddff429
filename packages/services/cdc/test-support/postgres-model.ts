// A PostgreSQL database in memory: tables with row versions, transactions, the WAL, a publication and a slot.
// Every table has three columns: an id, the number of the write, and a value that is stored with TOAST.
//
//     open ──> logged ──> visible        The stream has a logged transaction, but no snapshot includes it.
//       └────> aborted                   PostgreSQL is in that state while a commit waits for a standby.
//
// Invariants:
// - A transaction locks the rows that it writes until it is visible or aborted.
// - The stream has a change only if its table was in the publication when the change was written.
// - A migration waits for the table's writers, and writes no change to the WAL.

import assert from 'node:assert/strict';
import type { Change, Relation } from '../src/source/server/pgoutput.ts';
import type { ColumnDefinition } from '../src/source/server/table-definitions.ts';
import type { SourceIdentity } from '../src/source/server/slot-claims.ts';
import { Visibility } from '../src/source/server/visibility.ts';

export const INTEGER_OID = 23;
const TEXT_OID = 25;
const FIRST_USER_OID = 16_384;
export const MIGRATIONS = ['rename-column', 'rewrite-values', 'rewrite-keys', 'rename-key'] as const;

export type Migration = (typeof MIGRATIONS)[number];
export type ModelRow = readonly [id: string, version: string, body: string];

/** One version of a table's rows in the catalog. */
interface Shape {
  readonly writer: Transaction;
  readonly file: number;
  readonly columns: readonly ColumnDefinition[];
  readonly relation: Relation;
}

export interface ModelTable {
  readonly oid: number;
  readonly name: string;
  /** A table without a key has REPLICA IDENTITY FULL. An outbox has a key, and only its inserts count. */
  readonly kind: 'keyed' | 'keyless' | 'outbox';
  readonly shapes: Shape[];
  /** Oldest first. A delete has no row. */
  readonly versions: {
    readonly writer: Transaction;
    readonly id: string;
    readonly row?: ModelRow | undefined;
  }[];
  isPublished: boolean;
  /** A table is `excluded` while the source may not capture it, and `added` afterwards. */
  selection?: 'excluded' | 'added';
  /** Changes when the table is removed from the publication. */
  entry: number;
}

export interface Transaction {
  readonly xid: number;
  state: 'open' | 'logged' | 'visible' | 'aborted';
  readonly changes: {
    readonly change: Change;
    readonly relations?: readonly Relation[];
    readonly isStreamed: boolean;
  }[];
}

export interface Commit extends Pick<Transaction, 'xid' | 'changes'> {
  readonly endLsn: number;
}

export class PostgresModel {
  readonly tables: ModelTable[] = [];
  readonly wal: Commit[] = [];
  /** The transactions that are open or logged. */
  readonly running = new Set<Transaction>();
  endLsn = 1000;
  hasPublication = false;
  hasWaitingVerifier = false;
  /** The number of further tables, which only make the catalog larger. */
  otherTables = 0;
  /** `max_slot_wal_keep_size`. The model only reports it. */
  maxRetainedBytes: number | null = 2 ** 30;
  /** The highest owner epoch that has claimed the slot. */
  claim = 0;
  slot: { readonly createdLsn: number; confirmedLsn: number; isInvalidated: boolean } | undefined;
  /** The client that streams from the slot. */
  sender:
    | { readonly identity: SourceIdentity; readonly isIdle: boolean; wake(): void; fail(error: Error): void }
    | undefined;
  #nextXid = 700;
  #nextOid = FIRST_USER_OID;

  createTable(name: string, kind: ModelTable['kind']): ModelTable {
    const table: ModelTable = {
      oid: this.#nextOid++,
      name,
      kind,
      shapes: [],
      versions: [],
      isPublished: false,
      entry: 1,
    };
    this.tables.push(table);
    this.transact((writer) => {
      const columns = ['id', 'version', 'body'].map((column, position) => ({
        number: position + 1,
        position,
        name: column,
        typeOid: column === 'body' ? TEXT_OID : INTEGER_OID,
        modifier: -1,
        xid: String(writer.xid),
        isFilled: false,
        labels: null,
      }));
      addShape(table, { writer, file: table.oid, columns });
    });
    return table;
  }

  getTable(oid: number): ModelTable {
    return this.tables.find((table) => table.oid === oid) ?? assert.fail(`no table has the OID ${oid}`);
  }

  begin(): Transaction {
    const transaction: Transaction = { xid: this.#nextXid++, state: 'open', changes: [] };
    this.running.add(transaction);
    return transaction;
  }

  /** Writes the commit record. */
  log(transaction: Transaction): void {
    assert.equal(transaction.state, 'open');
    transaction.state = 'logged';
    this.wal.push({ xid: transaction.xid, changes: transaction.changes, endLsn: ++this.endLsn });
    this.sender?.wake();
  }

  /** Makes a logged transaction visible, and aborts an open one. */
  end(transaction: Transaction): void {
    transaction.state = transaction.state === 'logged' ? 'visible' : 'aborted';
    this.running.delete(transaction);
  }

  transact<T>(body: (transaction: Transaction) => T): T {
    const transaction = this.begin();
    const result = body(transaction);
    this.log(transaction);
    this.end(transaction);
    return result;
  }

  takeSnapshot(hidden: Iterable<Transaction> = this.running): Visibility {
    return new Visibility(`0:${this.#nextXid}:${Array.from(hidden, ({ xid }) => xid).join()}`);
  }

  /** Returns the rows in the order of their ids. */
  read(table: ModelTable, snapshot: Pick<Visibility, 'includes'> = this.takeSnapshot()): ModelRow[] {
    const rows = new Map<string, ModelRow | undefined>();
    for (const { writer, id, row } of table.versions)
      if (writer.state !== 'aborted' && snapshot.includes(writer.xid)) rows.set(id, row);
    return [...rows.values()].filter((row) => row !== undefined).sort(([a], [b]) => Number(a) - Number(b));
  }

  /** Returns the row that a transaction would change. Returns undefined if another one has locked the id. */
  lock(
    transaction: Transaction,
    table: ModelTable,
    id: string,
  ): { readonly row?: ModelRow | undefined } | undefined {
    const last = table.versions.findLast((each) => each.id === id && each.writer.state !== 'aborted');
    if (last === undefined) return {};
    return last.writer === transaction || last.writer.state === 'visible' ? last : undefined;
  }

  /** Inserts, updates or deletes a row. Adjacent inserts have one LSN, like those of a COPY. */
  write(writer: Transaction, table: ModelTable, old: ModelRow | undefined, row: ModelRow | undefined): void {
    if (old !== undefined) table.versions.push({ writer, id: old[0] });
    if (row !== undefined) table.versions.push({ writer, id: row[0], row });
    const kind = old === undefined ? 'insert' : row === undefined ? 'delete' : 'update';
    const previous = writer.changes.at(-1)?.change;
    if (kind !== 'insert' || previous?.kind !== 'insert' || previous.lsn !== this.endLsn) this.endLsn++;
    const oldKey = old === undefined || old[0] === row?.[0] ? undefined : [old[0], null, null];
    addChange(writer, table, {
      kind,
      lsn: this.endLsn,
      oid: table.oid,
      old: table.kind === 'keyless' ? old : oldKey,
      row: row && [row[0], row[1], row[2] === old?.[2] ? undefined : row[2]],
    });
  }

  /** Returns the LSN of the message. */
  emit(writer: Transaction, prefix: string, text: string): number {
    const lsn = ++this.endLsn;
    const change = {
      kind: 'message',
      lsn,
      isTransactional: true,
      prefix,
      content: Buffer.from(text),
    } as const;
    writer.changes.push({ change, isStreamed: true });
    return lsn;
  }

  /** Requires a transaction of `alter`. */
  truncate(writer: Transaction, tables: readonly ModelTable[]): void {
    for (const table of tables) {
      for (const id of new Set(table.versions.map((version) => version.id)))
        table.versions.push({ writer, id });
      addShape(table, { ...table.shapes.at(-1)!, writer, file: this.#nextOid++ });
    }
    const relations = tables
      .filter(({ isPublished }) => isPublished)
      .map(({ shapes }) => shapes.at(-1)!.relation);
    const change = { kind: 'truncate', lsn: ++this.endLsn, oids: relations.map(({ oid }) => oid) } as const;
    writer.changes.push({ change, relations, isStreamed: relations.length > 0 });
  }

  /**
   * A second rename of a column undoes the first.
   *
   * @param transaction one that has the table's exclusive lock. Default: a new one, which commits.
   */
  migrate(table: ModelTable, migration: Migration, transaction?: Transaction): void {
    const apply = (writer: Transaction): void => {
      const shape = table.shapes.at(-1)!;
      const index = migration === 'rewrite-keys' || migration === 'rename-key' ? 0 : 2;
      const column = { ...shape.columns[index]!, xid: String(writer.xid) };
      if (migration === 'rename-column' || migration === 'rename-key') {
        const name = column.name.endsWith('2') ? column.name.slice(0, -1) : `${column.name}2`;
        return addShape(table, { ...shape, writer, columns: shape.columns.with(index, { ...column, name }) });
      }
      const rows = this.read(table);
      for (const [id] of rows) table.versions.push({ writer, id });
      for (const [id, version, body] of rows) {
        const row: ModelRow =
          migration === 'rewrite-keys'
            ? [String(Number(id) + 100), version, body]
            : [id, version, `${body}+`];
        table.versions.push({ writer, id: row[0], row });
      }
      addShape(table, { writer, file: this.#nextOid++, columns: shape.columns.with(index, column) });
    };
    if (transaction === undefined) this.alter([table], apply);
    else apply(transaction);
  }

  /** Runs a transaction that has the exclusive locks of these tables. */
  alter(tables: readonly ModelTable[], body: (writer: Transaction) => void): void {
    for (const { writer } of tables.flatMap(({ versions }) => versions)) {
      if (writer.state === 'open') this.log(writer);
      if (writer.state === 'logged') this.end(writer);
    }
    this.transact(body);
  }
}

function addChange(writer: Transaction, table: ModelTable, change: Change): void {
  writer.changes.push({ change, relations: [table.shapes.at(-1)!.relation], isStreamed: table.isPublished });
}

function addShape({ oid, name, kind, shapes }: ModelTable, shape: Omit<Shape, 'relation'>): void {
  const hasFullIdentity = kind === 'keyless';
  const columns = shape.columns.map((column, index) => ({
    name: column.name,
    typeOid: column.typeOid,
    modifier: column.modifier,
    isIdentity: hasFullIdentity || index === 0,
  }));
  shapes.push({ ...shape, relation: { oid, schema: 'public', name, hasFullIdentity, columns } });
}
