// Keeps one row per key in a `cdcTable()` when a migration changes a key's column between integer and bigint.
// The topic's keys stay the same, but Avro then decodes another type, which makes another key of the table.
//
// The table cannot normalize its keys, because joins, queries and key serdes need the type that `key` has
// returned. Instead, the task that reads the events stores the widths that its partition has had:
//
//   w --> a list such as ["nn", "nb"], with a letter for each integer of a key: n number, b bigint
//
// Invariants:
// - Every event deletes its row under the other widths that its partition has had.
// - When a migration moves a row, its former partition deletes every width except the current one.

import { SerdeNotReadyError } from '@moldau/client';
import { decodeValue, encodeValue } from '../state/encoding.ts';
import type { Store } from '../state/store.ts';
import type { TaskContext } from '../topology/node.ts';

export const KEY_WIDTHS_KIND = 'the key widths of a table';

const WIDTHS_KEY = 'w';
/** Each costs a record per event. A migration adds at most one. */
const MAX_WIDTHS = 256;
/** Each integer of a key doubles the guesses, and each guess costs a record per deleted or copied row. */
const MAX_GUESSED_INTEGERS = 3;

export class KeyWidths {
  readonly #context: TaskContext;
  readonly #store: Store;
  readonly #topic: string;

  /** @param topic the repartition topic of the rows */
  constructor(context: TaskContext, store: string, topic: string) {
    this.#context = context;
    this.#store = context.store(store);
    this.#topic = topic;
  }

  /** @throws RangeError if the keys have had too many widths */
  observe(key: unknown): void {
    const widths = widthsOf(key);
    const known = this.#read();
    if (known.includes(widths)) return;
    if (known.length >= MAX_WIDTHS)
      throw new RangeError(
        `\`key\` returned over ${MAX_WIDTHS} combinations of numbers and bigints. Return a string instead`,
      );
    this.#context.put(this.#store, WIDTHS_KEY, encodeValue([...known, widths]), 0);
  }

  /** Returns the other keys under which this partition can have written the row. */
  listKnownKeys(key: unknown): unknown[] {
    return this.#listOtherKeys(key, this.#read());
  }

  /** Adds guesses to `listKnownKeys()`, because a row can be older than the store or than its partition. */
  listPossibleKeys(key: unknown): unknown[] {
    return this.#listOtherKeys(key, [...new Set([...guessWidths(widthsOf(key).length), ...this.#read()])]);
  }

  #listOtherKeys(key: unknown, candidates: readonly string[]): unknown[] {
    const own = widthsOf(key);
    return candidates
      .filter((widths) => widths.length === own.length && widths !== own)
      .map((widths) => withWidths(key, widths))
      .filter((other) => this.#hasPartition(other));
  }

  #read(): string[] {
    const entry = this.#store.get(WIDTHS_KEY);
    return entry === undefined ? [] : (decodeValue(entry.value) as string[]);
  }

  /** The key serde of a joined topic can reject a width. */
  #hasPartition(key: unknown): boolean {
    try {
      this.#context.partitionFor(this.#topic, key);
      return true;
    } catch (error) {
      // A width that rows have had must not be skipped, because those rows would remain.
      if (error instanceof SerdeNotReadyError || this.#read().includes(widthsOf(key))) throw error;
      return false;
    }
  }
}

/** Returns the key with numbers in place of its bigints. */
export function toNarrowKey(key: unknown): unknown {
  return mapIntegers(key, Number);
}

/** Returns a row from JSON with bigints in some columns, as a binary format decodes it. */
export function withBigints(row: object, columns: readonly string[]): object {
  return Object.fromEntries(
    Object.entries(row).map(([name, cell]) => [
      name,
      columns.includes(name) ? mapIntegers(cell, BigInt) : cell,
    ]),
  );
}

function guessWidths(length: number): string[] {
  if (length > MAX_GUESSED_INTEGERS) return ['n'.repeat(length), 'b'.repeat(length)];
  return length === 0 ? [''] : guessWidths(length - 1).flatMap((widths) => [`${widths}n`, `${widths}b`]);
}

function widthsOf(key: unknown): string {
  let widths = '';
  mapIntegers(key, (part) => (widths += typeof part === 'bigint' ? 'b' : 'n'));
  return widths;
}

function withWidths(key: unknown, widths: string): unknown {
  let position = 0;
  return mapIntegers(key, (part) => (widths[position++] === 'b' ? BigInt(part) : Number(part)));
}

function mapIntegers(key: unknown, convert: (part: number | bigint) => unknown): unknown {
  if (typeof key === 'bigint' || Number.isInteger(key)) return convert(key as number | bigint);
  if (Array.isArray(key)) return key.map((part) => mapIntegers(part, convert));
  if (typeof key !== 'object' || key?.constructor !== Object) return key;
  const entries = Object.entries(key).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries.map(([name, part]) => [name, mapIntegers(part, convert)]));
}
