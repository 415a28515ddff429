// A set of schedules that is indexed by id and by due time. It lives in a few buffers. As objects, the
// schedules that pass through a full window would leave several times its size as garbage.
//
//   arena   [ dueMs f64 | offset f64 | hash | flags | 3 sizes | header count | id | value | headers ] ...
//   table   arena positions by the hash of the id, with linear probing
//   heap    arena positions, as a binary heap by due time and offset
//
// A removed entry keeps its place in the arena and the heap until `retain` rebuilds them.
//
// Invariants:
// - At most one entry that is not removed has a given id.
// - At least half of the table is empty.
// - The hash is keyed at random, so a producer cannot choose ids that collide. No order depends on the key.

import { randomFillSync } from 'node:crypto';
import { MAX_SCHEDULE_ID_BYTES } from '@moldau/protocol/records/schedule';

/** A point in the order of delivery. */
export interface DuePoint {
  /** Milliseconds since the Unix epoch. */
  readonly dueMs: number;
  readonly offset: number;
}

/** A record of the schedule topic. */
export interface Schedule extends DuePoint {
  readonly id: Uint8Array;
  readonly value: Uint8Array;
  /** The encoded headers. */
  readonly headers: Uint8Array;
  readonly headerCount: number;
  /** If true, there are no headers and only the start of the value. The record must be read again. */
  readonly isStub: boolean;
}

/** The fields of an entry, as indexes of 32-bit words. The two times precede them. */
const [HASH, FLAGS, ID_SIZE, VALUE_SIZE, HEADERS_SIZE, HEADER_COUNT, HEADER_WORDS] = [4, 5, 6, 7, 8, 9, 10];
const [REMOVED, STUB] = [1, 2];
/** The share of one entry in the table and in the heap. */
const INDEX_BYTES = 24;
const EMPTY = -1;
/** The number of entries from which `sample` estimates the order of all. */
const SAMPLE_SIZE = 1024;
const HASH_KEY = randomFillSync(new Int32Array(MAX_SCHEDULE_ID_BYTES));

/** Entries are identified by their position in the arena, in words. `retain` moves them. */
export class ScheduleStore {
  #words = new Int32Array(0);
  #floats = new Float64Array(0);
  #bytes = new Uint8Array(0);
  #end = 0;
  #table = new Int32Array(8).fill(EMPTY);
  /**
   * A byte of each slot's hash, or 0 if it is empty. Most probes then read only this, which fits the cache.
   */
  #tags = new Uint8Array(8);
  #heap = new Int32Array(4);
  #heapSize = 0;
  /** Includes the removed entries. */
  #entries = 0;
  /** The number of entries that are not removed. */
  size = 0;
  /** The memory of the entries that are not removed. */
  liveBytes = 0;

  /** The memory of all entries. */
  get usedBytes(): number {
    return this.#end * 4 + this.#entries * INDEX_BYTES;
  }

  /** Returns false if no id has this hash. */
  mayContain(hash: number): boolean {
    const tags = this.#tags;
    const mask = tags.length - 1;
    for (let slot = hash & mask; tags[slot] !== 0; slot = (slot + 1) & mask)
      if (tags[slot] === toTag(hash)) return true;
    return false;
  }

  /** Returns the entry with this id, or -1. */
  find(id: Uint8Array): number {
    const table = this.#table;
    const hash = hashId(id);
    const mask = table.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const at = table[slot]!;
      if (at === EMPTY) return EMPTY;
      if (this.#tags[slot] === toTag(hash) && Buffer.compare(this.#idOf(at), id) === 0) return at;
    }
  }

  /** Returns the entry that is due first, or -1. */
  first(): number {
    while (this.#heapSize > 0 && !this.#isLive(this.#heap[0]!)) this.#pop();
    return this.#heapSize > 0 ? this.#heap[0]! : EMPTY;
  }

  pointOf(at: number): DuePoint {
    return { dueMs: this.#floats[at / 2]!, offset: this.#floats[at / 2 + 1]! };
  }

  /** Returns a view, which is valid until the store changes. */
  view(at: number): Schedule {
    const words = this.#words;
    const id = this.#idOf(at);
    const valueAt = id.byteOffset + id.length;
    const headersAt = valueAt + words[at + VALUE_SIZE]!;
    return {
      ...this.pointOf(at),
      id,
      value: this.#bytes.subarray(valueAt, headersAt),
      headers: this.#bytes.subarray(headersAt, headersAt + words[at + HEADERS_SIZE]!),
      headerCount: words[at + HEADER_COUNT]!,
      isStub: (words[at + FLAGS]! & STUB) !== 0,
    };
  }

  /** Copies a schedule whose id is not in the store. */
  add({ dueMs, offset, id, value, headers, headerCount, isStub }: Schedule): void {
    const size = toWords(id.length + value.length + headers.length);
    if (this.#end + size > this.#words.length) this.#resizeArena(2 * (this.#end + size));
    if (2 * (this.#entries + 1) > this.#table.length) this.#reindex(2 * this.#table.length);
    const at = this.#end;
    this.#floats.set([dueMs, offset], at / 2);
    this.#words.set(
      [hashId(id), isStub ? STUB : 0, id.length, value.length, headers.length, headerCount],
      at + HASH,
    );
    const idAt = (at + HEADER_WORDS) * 4;
    this.#bytes.set(id, idAt);
    this.#bytes.set(value, idAt + id.length);
    this.#bytes.set(headers, idAt + id.length + value.length);
    this.#end += size;
    this.#entries++;
    this.size++;
    this.liveBytes += size * 4 + INDEX_BYTES;
    this.#insert(at);
  }

  remove(at: number): void {
    this.#words[at + FLAGS]! |= REMOVED;
    this.size--;
    this.liveBytes -= this.#wordsOf(at) * 4 + INDEX_BYTES;
    this.#unlink(at);
  }

  /** Yields the entries in the order of delivery. The store must not change meanwhile. */
  *inOrder(): Generator<number> {
    const popped: number[] = [];
    try {
      for (let at = this.first(); at !== EMPTY; at = this.first()) {
        yield at;
        popped.push(this.#pop());
      }
    } finally {
      for (const at of popped) this.#push(at);
    }
  }

  /** Yields the entries in any order. */
  *all(): Generator<number> {
    for (let at = 0; at < this.#end; at += this.#wordsOf(at)) if (this.#isLive(at)) yield at;
  }

  /** Returns the points of evenly spaced entries, sorted. It returns all of a small store. */
  sample(): DuePoint[] {
    const step = Math.ceil(this.size / SAMPLE_SIZE);
    const points = this.all()
      .filter((_, index) => index % step === 0)
      .map((at) => this.pointOf(at));
    return points.toArray().sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset);
  }

  /** Removes the entries at or after `horizon`, and reclaims the space of all removed entries. */
  retain(horizon: DuePoint): void {
    const [words, floats, end] = [this.#words, this.#floats, this.#end];
    this.#end = this.#entries = 0;
    for (let at = 0, size = 0; at < end; at += size) {
      size = this.#wordsOf(at);
      if (!this.#isLive(at) || !isBefore(floats[at / 2]!, floats[at / 2 + 1]!, horizon)) continue;
      words.copyWithin(this.#end, at, at + size);
      this.#end += size;
      this.#entries++;
    }
    [this.size, this.liveBytes] = [this.#entries, this.usedBytes];
    if (this.#end < words.length / 4) this.#resizeArena(2 * this.#end);
    this.#reindex(2 ** Math.ceil(Math.log2(2 * this.#entries + 8)));
  }

  #isLive(at: number): boolean {
    return (this.#words[at + FLAGS]! & REMOVED) === 0;
  }

  #idOf(at: number): Uint8Array {
    const start = (at + HEADER_WORDS) * 4;
    return this.#bytes.subarray(start, start + this.#words[at + ID_SIZE]!);
  }

  #wordsOf(at: number): number {
    const words = this.#words;
    return toWords(words[at + ID_SIZE]! + words[at + VALUE_SIZE]! + words[at + HEADERS_SIZE]!);
  }

  /** `transfer` frees the old memory at once, and the operating system maps new pages only when used. */
  #resizeArena(words: number): void {
    const buffer = this.#words.buffer.transfer(words * 4);
    [this.#words, this.#floats, this.#bytes] = [
      new Int32Array(buffer),
      new Float64Array(buffer),
      new Uint8Array(buffer),
    ];
  }

  #reindex(slots: number): void {
    if (slots !== this.#table.length)
      [this.#table, this.#tags, this.#heap] = [
        new Int32Array(slots),
        new Uint8Array(slots),
        new Int32Array(slots / 2),
      ];
    this.#table.fill(EMPTY);
    this.#tags.fill(0);
    this.#heapSize = 0;
    for (let at = 0; at < this.#end; at += this.#wordsOf(at)) if (this.#isLive(at)) this.#insert(at);
  }

  #insert(at: number): void {
    const table = this.#table;
    let slot = this.#words[at + HASH]! & (table.length - 1);
    while (table[slot] !== EMPTY) slot = (slot + 1) & (table.length - 1);
    table[slot] = at;
    this.#tags[slot] = toTag(this.#words[at + HASH]!);
    this.#push(at);
  }

  /** Deletes an entry from the table, and moves up the entries that had probed past it. */
  #unlink(at: number): void {
    const [table, words, mask] = [this.#table, this.#words, this.#table.length - 1];
    let free = words[at + HASH]! & mask;
    while (table[free] !== at) free = (free + 1) & mask;
    for (let slot = (free + 1) & mask; table[slot] !== EMPTY; slot = (slot + 1) & mask) {
      const home = words[table[slot]! + HASH]! & mask;
      if (((slot - home) & mask) < ((slot - free) & mask)) continue;
      table[free] = table[slot]!;
      this.#tags[free] = this.#tags[slot]!;
      free = slot;
    }
    table[free] = EMPTY;
    this.#tags[free] = 0;
  }

  #precedes(a: number, b: number): boolean {
    const floats = this.#floats;
    const difference = floats[a / 2]! - floats[b / 2]!;
    return difference < 0 || (difference === 0 && floats[a / 2 + 1]! < floats[b / 2 + 1]!);
  }

  #push(at: number): void {
    const heap = this.#heap;
    let index = this.#heapSize++;
    for (; index > 0 && this.#precedes(at, heap[(index - 1) >> 1]!); index = (index - 1) >> 1)
      heap[index] = heap[(index - 1) >> 1]!;
    heap[index] = at;
  }

  #pop(): number {
    const heap = this.#heap;
    const [top, last] = [heap[0]!, heap[--this.#heapSize]!];
    let index = 0;
    for (let child = 1; child < this.#heapSize; index = child, child = 2 * child + 1) {
      if (child + 1 < this.#heapSize && this.#precedes(heap[child + 1]!, heap[child]!)) child++;
      if (!this.#precedes(heap[child]!, last)) break;
      heap[index] = heap[child]!;
    }
    heap[index] = last;
    return top;
  }
}

export function isBefore(dueMs: number, offset: number, point: DuePoint): boolean {
  return dueMs < point.dueMs || (dueMs === point.dueMs && offset < point.offset);
}

/** A multilinear hash with a random key. Apache Kafka also accepts longer ids, which reuse the key. */
export function hashId(bytes: Uint8Array, start = 0, size = bytes.length): number {
  let hash = 0;
  for (let at = 0; at < size; at++)
    hash = (hash + Math.imul(bytes[start + at]! + 1, HASH_KEY[at & (MAX_SCHEDULE_ID_BYTES - 1)]!)) | 0;
  // The low bits of a product depend only on the low bits of its factors.
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  return hash ^ (hash >>> 13);
}

function toTag(hash: number): number {
  return hash >>> 24 || 1;
}

/** Returns the size of an entry with this many bytes. It is even, so that the times are aligned. */
function toWords(bytes: number): number {
  return HEADER_WORDS + 2 * Math.ceil(bytes / 8);
}
