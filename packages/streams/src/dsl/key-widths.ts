// Keeps one row per key in a `cdcTable()` when a migration changes a key's column between integer and bigint.
// The topic's keys stay the same, but Avro then decodes another type, which makes another key of the table.
//
// The table cannot normalize its keys, because joins, queries and key serdes need the type that `key` has
// returned. Instead, the task that reads the events stores the widths that its partition has had:
//
//   w --> a list such as ["nn", "nb"], with a letter for each integer of a key: n number, b bigint

import { isDeepStrictEqual } from 'node:util';
import { SerdeNotReadyError } from '@moldau/client';
import { decodeValue, encodeValue } from '../state/encoding.ts';
import type { Store } from '../state/store.ts';
import type { TaskContext } from '../topology/node.ts';

export const KEY_WIDTHS_KIND = 'the key widths of a table';

const WIDTHS_KEY = 'w';
/** Each costs a record per deleted or copied row. A migration adds at most one. */
const MAX_WIDTHS = 256;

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

  /** Returns the other keys under which the table can have this row. */
  listFormerKeys(key: unknown): unknown[] {
    const { length } = widthsOf(key);
    // Numbers always count, because a row can be older than the store, or come from another partition.
    return [...new Set(['n'.repeat(length), ...this.#read()])]
      .filter((widths) => widths.length === length)
      .map((widths) => withWidths(key, widths))
      .filter((other) => !isDeepStrictEqual(other, key) && this.#hasPartition(other));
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
