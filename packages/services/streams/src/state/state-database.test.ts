import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { it } from 'node:test';
import { FORMAT_VERSION, StateDatabase } from './state-database.ts';

/** This file also runs on Node.js 22, which lacks `mkdtempDisposableSync`. */
function createDirectory() {
  const path = mkdtempSync(join(tmpdir(), 'moldau-state-'));
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true }) };
}

it('gives each instance in one directory its own file', () => {
  using directory = createDirectory();
  const [first, second] = [StateDatabase.open(directory.path), StateDatabase.open(directory.path)];
  first.identity = 'first';
  assert.equal(second.identity, undefined);
  first.close();
  const third = StateDatabase.open(directory.path);
  assert.equal(third.identity, 'first');
  second.close();
  third.close();
  assert.deepEqual(readdirSync(directory.path), ['state-0.db', 'state-1.db']);
});

it('empties a file of format 1, whose stores the changelogs restore', () => {
  using directory = createDirectory();
  const earlier = new DatabaseSync(join(directory.path, 'state-0.db'));
  earlier.exec(`
    CREATE TABLE stores (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, checkpoint TEXT);
    CREATE TABLE entries (store INTEGER, key TEXT, value, timestamp INTEGER, PRIMARY KEY (store, key)) WITHOUT ROWID;
    CREATE TABLE instance (id INTEGER PRIMARY KEY, identity TEXT);
    INSERT INTO stores (name) VALUES ('visits/0');
    INSERT INTO entries VALUES (1, 'o["/","bo"]', 2, 1000027000);
    INSERT INTO instance VALUES (1, '{"transactionalId":"shop.3f1c2a9be07d514c68"}');
    PRAGMA user_version = 1;`);
  earlier.close();
  const database = StateDatabase.open(directory.path);
  assert.deepEqual([database.listStores(), database.identity], [[], undefined]);
  assert.deepEqual(database.scan(database.createStore('visits/0'), '', 'z', 1), []);
  database.close();
});

it('rejects a file in a newer format, and leaves it unchanged', () => {
  using directory = createDirectory();
  const path = join(directory.path, 'state-0.db');
  StateDatabase.open(directory.path).close();
  const newer = new DatabaseSync(path);
  newer.exec(`PRAGMA user_version = ${FORMAT_VERSION + 1}`);
  newer.close();
  const before = readFileSync(path);
  assert.throws(() => StateDatabase.open(directory.path), /has format 3, but this version supports format 2/);
  assert.deepEqual([readdirSync(directory.path), readFileSync(path)], [['state-0.db'], before]);
});

it('replaces a file that is not a database', () => {
  using directory = createDirectory();
  writeFileSync(join(directory.path, 'state-0.db'), 'x'.repeat(5000));
  const database = StateDatabase.open(directory.path);
  assert.deepEqual(database.listStores(), []);
  database.close();
});

it('explains a directory that cannot be created', () => {
  using directory = createDirectory();
  writeFileSync(join(directory.path, 'file'), '');
  assert.throws(() => StateDatabase.open(join(directory.path, 'file', 'state')), {
    code: 'STATE_FAILED',
    message: /`stateDirectory`/,
  });
});
