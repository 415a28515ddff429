// Keeps one row per key in a `cdcTable()` when a migration changes a key's column between integer and bigint.
// The topic's keys stay the same, but Avro then decodes another type, which makes another key of the table.
//
// The table cannot normalize its keys, because joins, queries and key serdes need the type that `key` has
// returned. Instead, a task of the table deletes the other widths of each key that it receives. The task that
// reads the events also sends the key to the other partitions that can have the row.
//
//   w --> a list such as ["nn", "nb"], with a letter for each integer of a key: n number, b bigint
//
// The reading task stores that list for its events, and the table's task for its long keys.
//
// Invariants:
// - An insert deletes its row under the widths that its partition has had, and any other event under all.
// - When a migration moves a row, its former partition deletes every width except the current one.

import { SerdeNotReadyError } from '@moldau/client';
import { decodeValue, encodeValue } from '@moldau/store-format/encoding';
import type { TableNode } from '../operators/tables.ts';
import type { Store } from '../state/store.ts';
import { readHeader } from '../time/backdating.ts';
import type { Forward, TaskContext } from '../topology/node.ts';
import { addHeader, OTHER_WIDTH_HEADER, takeHeader } from './key-versions.ts';
import { completeRow } from './unavailable-columns.ts';

export const KEY_WIDTHS_KIND = 'the key widths of a table';
/** Marks a record that only deletes the other widths of its key, and names its partition. */
export const WIDTHS_PARTITION_HEADER = 'moldau.widths';

/** No encoded key starts with this letter. */
const WIDTHS_KEY = 'w';
/** Each costs a record per event. A migration adds at most one. */
const MAX_WIDTHS = 256;
/** Each integer doubles the possible widths. A key with more is long, and goes to every partition. */
const MAX_ENUMERATED_INTEGERS = 3;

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
    addWidths(this.#context, this.#store, widthsOf(key));
  }

  /** Returns the other partitions to which this task can have written the row. */
  listKnownPartitions(key: unknown): number[] {
    return this.#listOtherPartitions(key, readWidths(this.#store));
  }

  /** Returns the other partitions that can have the row, which can be older than this task's store. */
  listPossiblePartitions(key: unknown): number[] {
    const { length } = widthsOf(key);
    if (length <= MAX_ENUMERATED_INTEGERS) return this.#listOtherPartitions(key, enumerateWidths(length));
    const own = this.#findPartition(key);
    return this.listAllPartitions().filter((partition) => partition !== own);
  }

  listAllPartitions(): number[] {
    return Array.from({ length: this.#context.countPartitions(this.#topic) }, (_, partition) => partition);
  }

  #listOtherPartitions(key: unknown, candidates: readonly string[]): number[] {
    const partitions = listOtherKeys(key, candidates).flatMap((other) => this.#findPartition(other) ?? []);
    if (partitions.length === 0) return partitions;
    const own = this.#findPartition(key);
    return [...new Set(partitions)].filter((partition) => partition !== own);
  }

  /** The key serde of a joined topic can reject a width. */
  #findPartition(key: unknown): number | undefined {
    try {
      return this.#context.partitionFor(this.#topic, key);
    } catch (error) {
      // A width that rows have had must not be skipped, because those rows would remain.
      if (error instanceof SerdeNotReadyError || readWidths(this.#store).includes(widthsOf(key))) throw error;
      return undefined;
    }
  }
}

/**
 * Makes a table delete the other widths of each key that it receives.
 *
 * @param widthsStore a store of the table, in which it keeps the widths of its long keys
 */
export function withKeyWidths(table: TableNode, widthsStore: string): TableNode {
  const { name, values } = table.stores![0]!;
  return {
    ...table,
    create(context, forward) {
      const rows = context.store(name);
      const store = context.store(widthsStore);
      const operator = table.create(context, forward);
      const write = operator.inputs[0]!;
      const observe = (widths: string): string[] => {
        if (widths.length <= MAX_ENUMERATED_INTEGERS) return enumerateWidths(widths.length);
        addWidths(context, store, widths);
        return readWidths(store);
      };
      const input: Forward = (key, row, timestamp) => {
        const changesKey = takeHeader(context, WIDTHS_PARTITION_HEADER) === undefined;
        for (const other of listOtherKeys(key, observe(widthsOf(key)))) {
          const former = rows.get(rows.keyOf(other));
          if (former === undefined) continue;
          if (row !== null && rows.get(rows.keyOf(key)) === undefined)
            row = completeRow(context, row, values, former.value);
          const { headers } = context;
          addHeader(context, OTHER_WIDTH_HEADER, '1');
          write(other, null, timestamp);
          context.headers = headers;
        }
        if (changesKey) write(key, row, timestamp);
      };
      return { ...operator, inputs: [input] };
    },
  };
}

/** Returns the partition that the current record names, if it does. */
export function readWidthsPartition({ headers }: TaskContext): number | undefined {
  const value = readHeader(headers, WIDTHS_PARTITION_HEADER);
  return value === undefined ? undefined : Number(value);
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

function readWidths(store: Store): string[] {
  const entry = store.get(WIDTHS_KEY);
  return entry === undefined ? [] : (decodeValue(entry.value) as string[]);
}

function addWidths(context: TaskContext, store: Store, widths: string): void {
  const known = readWidths(store);
  if (known.includes(widths)) return;
  if (known.length >= MAX_WIDTHS)
    throw new RangeError(
      `\`key\` returned over ${MAX_WIDTHS} combinations of numbers and bigints. Return a string instead`,
    );
  context.put(store, WIDTHS_KEY, encodeValue([...known, widths]), 0);
}

function enumerateWidths(length: number): string[] {
  return length === 0 ? [''] : enumerateWidths(length - 1).flatMap((widths) => [`${widths}n`, `${widths}b`]);
}

function listOtherKeys(key: unknown, candidates: readonly string[]): unknown[] {
  const own = widthsOf(key);
  return candidates
    .filter((widths) => widths.length === own.length && widths !== own)
    .map((widths) => withWidths(key, widths));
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
