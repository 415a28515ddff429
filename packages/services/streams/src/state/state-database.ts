// The SQLite database in which one instance keeps the committed state of all its stores. It is a cache of the
// changelogs: losing the file, or its last transactions, only costs a restoration.
//
//   stores     id, name, checkpoint     a row without a name is being deleted
//   entries    store, key, value, timestamp
//   instance   the identity of the process that used the file last
//
// Invariants:
// - One process at a time holds the file's lock. A second process on the same directory takes the next file.
// - A store's entries and its checkpoint change in one SQLite transaction.
// - Every failure is a StreamsError with the code STATE_FAILED, so that it is never blamed on a record.

import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';
import { messageOf } from '@moldau/client/service';
import { InternalLimit } from '@moldau/primitives';
import type { Entry } from '@moldau/store-format/changelog';
import type { Encoded } from '@moldau/store-format/encoding';
import { StreamsError } from '../streams-error.ts';

export type Row = readonly [key: string, entry: Entry];

type StoredRow = [key: string, value: Encoded, timestamp: number];

/** A file of a lower version is emptied, and its stores are restored from the changelogs. */
export const FORMAT_VERSION = 2;
const COLUMNS_PER_ENTRY = 4;
const MAX_INSTANCES_PER_DIRECTORY = 256;
const PAGE_CACHE_KIB = 16 * 1024;
/** A statement with many rows is three times as fast as one statement for each. */
const ROWS_PER_STATEMENT = new InternalLimit('streams.rows-per-statement', 64, [2, 5]);
const ROWS_PER_CLEANUP = new InternalLimit('streams.rows-per-cleanup', 5000);
const SQLITE_BUSY = 5;
const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS stores (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, checkpoint TEXT);
  CREATE TABLE IF NOT EXISTS entries (
    store INTEGER, key TEXT, value, timestamp INTEGER, PRIMARY KEY (store, key)
  ) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS instance (id INTEGER PRIMARY KEY, identity TEXT);
  PRAGMA user_version = ${FORMAT_VERSION};`;
const upsertRows = (count: number): string =>
  `INSERT OR REPLACE INTO entries VALUES ${Array.from({ length: count }, () => '(?, ?, ?, ?)').join()}`;
const deleteRows = (count: number): string =>
  `DELETE FROM entries WHERE store = ? AND key IN (${Array.from({ length: count }, () => '?').join()})`;
const UPSERT_ONE = upsertRows(1);
const DELETE_ONE = deleteRows(1);

export class StateDatabase {
  readonly #database: DatabaseSync;
  readonly #path: string;
  readonly #statements = new Map<string, StatementSync>();
  #isCorrupt = false;

  /** @param path the file of `database`. Default: a new database in memory. */
  constructor(database = new DatabaseSync(':memory:'), path = ':memory:') {
    this.#database = database;
    this.#path = path;
    const version = Number(database.prepare('PRAGMA user_version').get()!['user_version']);
    if (version > FORMAT_VERSION)
      throw new Error(
        `the file has format ${version}, but this version supports format ${FORMAT_VERSION}; delete it to restore the state`,
      );
    if (version < FORMAT_VERSION) dropTables(database);
    database.exec(SCHEMA);
  }

  /** Opens the first file in `directory` that no other instance has locked. Replaces a corrupt file. */
  static open(directory: string): StateDatabase {
    for (let index = 0; index < MAX_INSTANCES_PER_DIRECTORY; index++) {
      const path = join(directory, `state-${index}.db`);
      try {
        mkdirSync(directory, { recursive: true, mode: 0o700 });
        return openOrReplaceFile(path);
      } catch (error) {
        if (resultCode(error) !== SQLITE_BUSY) throw stateError(path, error);
      }
    }
    throw stateError(directory, `${MAX_INSTANCES_PER_DIRECTORY} instances are using the directory`);
  }

  /** The text that the previous user of the file has stored. */
  get identity(): string | undefined {
    return this.#all<[string]>('SELECT identity FROM instance')[0]?.[0];
  }

  set identity(identity: string) {
    this.#run('INSERT OR REPLACE INTO instance VALUES (1, ?)', identity);
  }

  listStores(): { id: number; name: string; checkpoint: string | null }[] {
    const rows = this.#all<[number, string, string | null]>('SELECT * FROM stores WHERE name IS NOT NULL');
    return rows.map(([id, name, checkpoint]) => ({ id, name, checkpoint }));
  }

  /** Returns the id of a new, empty store. */
  createStore(name: string): number {
    return this.#all<[number]>('INSERT INTO stores (name) VALUES (?) RETURNING id', name)[0]![0];
  }

  /** Returns at once. `cleanUp()` deletes the entries. */
  dropStore(id: number): void {
    this.#run('UPDATE stores SET name = NULL WHERE id = ?', id);
  }

  /** Deletes some entries of a dropped store. Returns false if there was nothing to do. */
  cleanUp(): boolean {
    const id = this.#all<[number]>('SELECT id FROM stores WHERE name IS NULL LIMIT 1')[0]?.[0];
    if (id === undefined) return false;
    const sql = `SELECT key FROM entries WHERE store = ? ORDER BY key LIMIT 1 OFFSET ${ROWS_PER_CLEANUP.value}`;
    const end = this.#all<[string]>(sql, id)[0]?.[0];
    if (end !== undefined) this.#run('DELETE FROM entries WHERE store = ? AND key < ?', id, end);
    else {
      this.#run('DELETE FROM entries WHERE store = ?', id);
      this.#run('DELETE FROM stores WHERE id = ?', id);
    }
    return true;
  }

  get(store: number, key: string): Entry | undefined {
    try {
      const statement = this.#prepare('SELECT value, timestamp FROM entries WHERE store = ? AND key = ?');
      const row = statement.get(store, key);
      if (row === undefined) return undefined;
      const [value, timestamp] = toColumns(row) as [Encoded, number];
      return { value, timestamp };
    } catch (error) {
      throw this.#failure(error);
    }
  }

  /**
   * Returns at most `limit` rows from `from` up to, but excluding, `to`. The row with which their size
   * reaches `maxBytes` is the last one.
   */
  scan(store: number, from: string, to: string, limit: number, maxBytes = Infinity): Row[] {
    const sql =
      'SELECT key, value, timestamp FROM entries WHERE store = ? AND key >= ? AND key < ? ORDER BY key LIMIT ?';
    try {
      const statement = this.#prepare(sql);
      // `all()` is faster, but it cannot stop early.
      const method = maxBytes === Infinity ? 'all' : 'iterate';
      const found: Iterable<object> = statement[method](store, from, to, limit);
      const rows: Row[] = [];
      let bytes = 0;
      for (const stored of found) {
        const [key, value, timestamp] = toColumns(stored) as StoredRow;
        const row: Row = [key, { value, timestamp }];
        rows.push(row);
        bytes += sizeOfRow(row);
        if (bytes >= maxBytes) break;
      }
      return rows;
    } catch (error) {
      throw this.#failure(error);
    }
  }

  /** Applies changes atomically. A change without an entry deletes its key. Each key may occur once. */
  write(store: number, changes: Iterable<readonly [string, Entry | undefined]>, checkpoint: string): void {
    this.#run('BEGIN');
    try {
      const values: SQLInputValue[] = [];
      const deleted: string[] = [];
      const count = ROWS_PER_STATEMENT.value;
      const upsertMany = upsertRows(count);
      const deleteMany = deleteRows(count);
      for (const [key, entry] of changes) {
        if (entry === undefined) {
          deleted.push(key);
          if (deleted.length === count) this.#run(deleteMany, store, ...deleted.splice(0));
        } else {
          values.push(store, key, entry.value, entry.timestamp);
          if (values.length === count * COLUMNS_PER_ENTRY) this.#run(upsertMany, ...values.splice(0));
        }
      }
      for (const key of deleted) this.#run(DELETE_ONE, store, key);
      while (values.length > 0) this.#run(UPSERT_ONE, ...values.splice(0, COLUMNS_PER_ENTRY));
      this.#run('UPDATE stores SET checkpoint = ? WHERE id = ?', checkpoint, store);
      this.#run('COMMIT');
    } catch (error) {
      this.#rollBack();
      throw error;
    }
  }

  #rollBack(): void {
    try {
      this.#run('ROLLBACK');
    } catch (error) {
      // SQLite ends the transaction itself after some errors. Node.js reports that only since 22.16.
      if (this.#database.isTransaction) throw error;
    }
  }

  /** Releases the lock. Deletes the file if it is corrupt. */
  close(): void {
    if (this.#database.isOpen) this.#database.close();
    if (this.#isCorrupt) removeFile(this.#path);
  }

  #all<Columns>(sql: string, ...values: SQLInputValue[]): Columns[] {
    try {
      return this.#prepare(sql)
        .all(...values)
        .map(toColumns) as Columns[];
    } catch (error) {
      throw this.#failure(error);
    }
  }

  #run(sql: string, ...values: SQLInputValue[]): void {
    try {
      this.#prepare(sql).run(...values);
    } catch (error) {
      throw this.#failure(error);
    }
  }

  #prepare(sql: string): StatementSync {
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = this.#database.prepare(sql);
      statement.setReturnArrays?.(true);
      this.#statements.set(sql, statement);
    }
    return statement;
  }

  #failure(error: unknown): StreamsError {
    this.#isCorrupt ||= isCorruption(error);
    return stateError(this.#path, error);
  }
}

export const sizeOfValue = (value: Encoded): number => (typeof value === 'number' ? 0 : value.length);
export const sizeOfRow = ([key, { value }]: Row): number => key.length + sizeOfValue(value);

/** Node.js 22.15 lacks `setReturnArrays`, and returns each row as an object. */
function toColumns(row: object): unknown[] {
  return Array.isArray(row) ? row : Object.values(row);
}

function dropTables(database: DatabaseSync): void {
  const tables = database.prepare(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'",
  );
  for (const { name } of tables.all()) database.exec(`DROP TABLE "${String(name).replaceAll('"', '""')}"`);
}

function openOrReplaceFile(path: string): StateDatabase {
  try {
    return openFile(path);
  } catch (error) {
    if (!isCorruption(error)) throw error;
    removeFile(path);
    return openFile(path);
  }
}

function openFile(path: string): StateDatabase {
  const database = new DatabaseSync(path);
  try {
    // The write-ahead log inherits the mode.
    chmodSync(path, 0o600);
    database.exec(
      'PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;' +
        `PRAGMA cache_size = -${PAGE_CACHE_KIB}; PRAGMA wal_autocheckpoint = 8000;`,
    );
    return new StateDatabase(database, path);
  } catch (error) {
    database.close();
    throw error;
  }
}

function removeFile(path: string): void {
  for (const suffix of ['-wal', '']) rmSync(path + suffix, { force: true });
}

/** Returns SQLite's primary result code. */
const resultCode = (error: unknown): number => ((error as { errcode?: number }).errcode ?? 0) & 0xff;
const isCorruption = (error: unknown): boolean => [SQLITE_CORRUPT, SQLITE_NOTADB].includes(resultCode(error));

function stateError(path: string, error: unknown): StreamsError {
  const advice = isCorruption(error)
    ? 'The next start restores the state from the changelogs.'
    : 'Check the free space and the permissions, or choose another `stateDirectory`.';
  return new StreamsError('STATE_FAILED', `cannot use ${path}: ${messageOf(error)}. ${advice}`, error);
}
