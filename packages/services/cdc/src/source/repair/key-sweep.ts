// Finds the keys that a topic has and its table lacks. The caller does the I/O, and sends their deletes.
//
// Subtracting the table's keys from the topic's is not enough, because the table changes while it is read:
//
//     the topic has 1, 2, 3, and the table has 1
//     the sweep reads the table past key 2          2 and 3 remain
//     INSERT 2, which the stream publishes          deleting 2 now would lose that row
//
// Each streamed change therefore removes its key from the sweep too, and only 3 is deleted.
//
//     reading-topic ──> reading-table ──> deleting ──> done
//     adds keys         removes keys      takes the remaining keys
//
// Nothing is stored. After a crash the sweep starts again, and its earlier deletes are then in the topic.
//
// Invariants:
// - A key is taken only if the table lacked it, and the stream has published no change of it since.
// - Memory is bounded. SQLite moves the keys to a temporary file that has no name.

import { DatabaseSync, type StatementSync } from 'node:sqlite';
import type { StoredKey } from '@moldau/connect/toolkit';
import { InternalLimit, invariant } from '@moldau/primitives';
import { fromPayload, mapFields } from '@moldau/schemas/data/conform';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJson } from '@moldau/schemas/data/json';
import { getTemporalType, INFINITIES } from '@moldau/schemas/data/logical-type';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { DataSchema } from '@moldau/schemas/data/schema';
import type { Row } from '../events/table-format.ts';

const DELETED_KEYS = new InternalLimit('connect.repair-deleted-keys', 1000);
const CACHE_KIB = 16 * 1024;
const PHYSICAL = {};

export type SweepState = 'reading-topic' | 'reading-table' | 'deleting' | 'done';

export class KeySweep implements Disposable {
  /** The number of the topic's records whose keys do not match the schema. */
  unreadableKeys = 0;
  #state: SweepState = 'reading-topic';
  readonly #schema: DataSchema;
  readonly #database = new DatabaseSync('');
  readonly #add: StatementSync;
  readonly #remove: StatementSync;
  readonly #removeFromPartition: StatementSync;
  readonly #list: StatementSync;

  constructor(keySchema: DataSchema) {
    this.#schema = keySchema;
    const database = this.#database;
    // After partitions were added, a key is in two of them, and their order is unknown.
    database.exec(`pragma cache_size = -${CACHE_KIB}; pragma temp_store = file; pragma journal_mode = off;
      create table keys (key text, part integer, primary key (key, part)) without rowid; begin`);
    this.#add = database.prepare('insert or ignore into keys values (?, ?)');
    this.#remove = database.prepare('delete from keys where key = ?');
    this.#removeFromPartition = database.prepare('delete from keys where key = ? and part = ?');
    this.#list = database.prepare('select distinct key from keys order by key limit ?');
  }

  get state(): SweepState {
    return this.#state;
  }

  addTopicKeys(keys: readonly Omit<StoredKey, 'bytes' | 'types'>[]): void {
    invariant(this.#state === 'reading-topic', 'a key was added after the table had been read');
    for (const { partition, key, isTombstone } of keys) {
      // A truncate event has removed the rows that had an earlier key. It is in partition 0, which is first.
      if (key === null) {
        this.unreadableKeys = 0;
        continue;
      }
      const text = this.#toText(key);
      if (text === undefined) this.unreadableKeys++;
      else if (isTombstone) this.#removeFromPartition.run(text, partition);
      else this.#add.run(text, partition);
    }
  }

  /** Adds keys that are given as JSON. It skips those that do not match the schema, as after a migration. */
  addTexts(texts: readonly string[]): void {
    for (const json of texts) {
      const text = this.#toText(parseJson(json));
      if (text !== undefined) this.#add.run(text, 0);
    }
  }

  endTopic(): void {
    this.#advance('reading-topic', 'reading-table');
  }

  /** Call it for each row of the table, and for each key that the stream changes. */
  keep(key: Row | null): void {
    const text = this.#toText(key);
    if (text !== undefined) this.#remove.run(text);
  }

  /** Call it once the stream has delivered every change that the table's last chunk includes. */
  endTable(): void {
    this.#advance('reading-table', 'deleting');
  }

  /** Returns some keys to delete. Their events must precede the stream's next change. */
  take(): Row[] {
    const texts = this.#list.all(DELETED_KEYS.value).map(({ key }) => key as string);
    for (const text of texts) this.#remove.run(text);
    this.#advance('deleting', 'deleting');
    return texts.map((text) => fromPayload(this.#schema, parseJson(text), false) as Row);
  }

  [Symbol.dispose](): void {
    this.#database.close();
  }

  /** The sweep ends as soon as no key remains, so an empty topic needs no pass over the table. */
  #advance(from: SweepState, to: SweepState): void {
    invariant(this.#state === from, 'a step of the sweep is out of order');
    this.#state = this.#list.get(1) === undefined ? 'done' : to;
  }

  #toText(key: unknown): string | undefined {
    const row = conformKey(this.#schema, key);
    return row && stringifyJson(row, this.#schema, PHYSICAL);
  }
}

/** Returns a key of the topic as a key of the table, or undefined if it does not match the schema. */
export function conformKey(schema: DataSchema, key: unknown): Row | undefined {
  try {
    return fromPayload(schema, mapFields(schema, key, restoreInfinity), false) as Row;
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}

/** Without a key converter, the topic has an infinite date or timestamp as a word. */
function restoreInfinity(schema: DataSchema, value: unknown): unknown {
  if ((value !== 'infinity' && value !== '-infinity') || schema.type === 'string') return value;
  const type = getTemporalType(schema);
  if (type?.kind === 'date') return INFINITIES.days[value];
  return type?.kind === 'timestamp' && type.unit !== 'nanos' ? INFINITIES[type.unit][value] : value;
}
