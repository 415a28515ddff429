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
import { InternalLimit, invariant } from '@moldau/primitives';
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

/** The position of an entry in the arena, in 32-bit words. `retain` moves the entries. */
export type Entry = number;

// The fields of an entry, as indexes of 32-bit words. The due time and the offset take the first four.
const HASH = 4;
const FLAGS = 5;
const ID_SIZE = 6;
const VALUE_SIZE = 7;
const HEADERS_SIZE = 8;
const HEADER_COUNT = 9;
/** The size of the fields that precede the id. */
const FIXED_WORDS = 10;

// The bits of FLAGS.
const REMOVED = 1;
const STUB = 2;

/** The memory of one entry in the table and in the heap. */
const INDEX_BYTES = 24;
const EMPTY_SLOT = -1;
const EMPTY_TAG = 0;
const MIN_SLOTS = 8;
/** The number of entries from which `sample` estimates the order of all. */
const SAMPLE_SIZE = new InternalLimit('scheduler.window-sample', 1024, [2, 5]);
const HASH_KEY = randomFillSync(new Int32Array(MAX_SCHEDULE_ID_BYTES));

export class ScheduleStore {
  // Three views of the arena.
  #words = new Int32Array(0);
  #floats = new Float64Array(0);
  #bytes = new Uint8Array(0);
  /** The number of words of the arena that are in use. */
  #end = 0;
  #table = new Int32Array(MIN_SLOTS).fill(EMPTY_SLOT);
  /** One byte of each slot's hash. Most probes read only this, which fits into the CPU's cache. */
  #tags = new Uint8Array(MIN_SLOTS);
  #heap = new Int32Array(MIN_SLOTS / 2);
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
    for (let slot = hash & mask; tags[slot] !== EMPTY_TAG; slot = (slot + 1) & mask)
      if (tags[slot] === toTag(hash)) return true;
    return false;
  }

  find(id: Uint8Array): Entry | undefined {
    const table = this.#table;
    const hash = hashId(id);
    const mask = table.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const at = table[slot]!;
      if (at === EMPTY_SLOT) return undefined;
      if (this.#tags[slot] === toTag(hash) && Buffer.compare(this.#idOf(at), id) === 0) return at;
    }
  }

  /** Returns the entry that is due first. */
  first(): Entry | undefined {
    while (this.#heapSize > 0 && !this.#isLive(this.#heap[0]!)) this.#pop();
    return this.#heapSize > 0 ? this.#heap[0]! : undefined;
  }

  pointOf(at: Entry): DuePoint {
    return { dueMs: this.#floats[at / 2]!, offset: this.#floats[at / 2 + 1]! };
  }

  /** Returns a view, which is valid until the store changes. */
  view(at: Entry): Schedule {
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
    const hash = hashId(id);
    invariant(
      !this.mayContain(hash) || this.find(id) === undefined,
      'the store has two schedules with one id',
    );
    const size = toWords(id.length + value.length + headers.length);
    if (this.#end + size > this.#words.length) this.#resizeArena(2 * (this.#end + size));
    if (2 * (this.#entries + 1) > this.#table.length) this.#reindex(2 * this.#table.length);
    const at = this.#end;
    this.#floats.set([dueMs, offset], at / 2);
    this.#words.set(
      [hash, isStub ? STUB : 0, id.length, value.length, headers.length, headerCount],
      at + HASH,
    );
    const idAt = (at + FIXED_WORDS) * 4;
    this.#bytes.set(id, idAt);
    this.#bytes.set(value, idAt + id.length);
    this.#bytes.set(headers, idAt + id.length + value.length);
    this.#end += size;
    this.#entries++;
    this.size++;
    this.liveBytes += size * 4 + INDEX_BYTES;
    invariant(2 * this.#entries <= this.#table.length, 'more than half of the table is in use');
    this.#insert(at);
  }

  remove(at: Entry): void {
    invariant(this.#isLive(at), 'a schedule is removed twice');
    this.#words[at + FLAGS]! |= REMOVED;
    this.size--;
    this.liveBytes -= this.#wordsOf(at) * 4 + INDEX_BYTES;
    this.#unlink(at);
  }

  /** Yields the entries in the order of delivery. The store must not change meanwhile. */
  *inOrder(): Generator<Entry> {
    const popped: Entry[] = [];
    try {
      for (let at = this.first(); at !== undefined; at = this.first()) {
        yield at;
        popped.push(this.#pop());
      }
    } finally {
      for (const at of popped) this.#push(at);
    }
  }

  /** Yields the entries in any order. */
  *all(): Generator<Entry> {
    for (let at = 0; at < this.#end; at += this.#wordsOf(at)) if (this.#isLive(at)) yield at;
  }

  /** Returns the points of evenly spaced entries, sorted. It returns all of a small store. */
  sample(): DuePoint[] {
    const step = Math.ceil(this.size / SAMPLE_SIZE.value);
    const points = this.all()
      .filter((_, index) => index % step === 0)
      .map((at) => this.pointOf(at));
    return points.toArray().sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset);
  }

  /** Removes the entries at or after `horizon`, and reclaims the space of all removed entries. */
  retain(horizon: DuePoint): void {
    const words = this.#words;
    const floats = this.#floats;
    const oldEnd = this.#end;
    this.#end = 0;
    this.#entries = 0;
    let at = 0;
    while (at < oldEnd) {
      // The move can overwrite the entry, so its size is read first.
      const size = this.#wordsOf(at);
      if (this.#isLive(at) && isBefore(floats[at / 2]!, floats[at / 2 + 1]!, horizon)) {
        words.copyWithin(this.#end, at, at + size);
        this.#end += size;
        this.#entries++;
      }
      at += size;
    }
    this.size = this.#entries;
    this.liveBytes = this.usedBytes;
    if (this.#end < words.length / 4) this.#resizeArena(2 * this.#end);
    this.#reindex(2 ** Math.ceil(Math.log2(2 * this.#entries + MIN_SLOTS)));
  }

  #isLive(at: Entry): boolean {
    return (this.#words[at + FLAGS]! & REMOVED) === 0;
  }

  #idOf(at: Entry): Uint8Array {
    const start = (at + FIXED_WORDS) * 4;
    return this.#bytes.subarray(start, start + this.#words[at + ID_SIZE]!);
  }

  #wordsOf(at: Entry): number {
    const words = this.#words;
    return toWords(words[at + ID_SIZE]! + words[at + VALUE_SIZE]! + words[at + HEADERS_SIZE]!);
  }

  /** `transfer` frees the old memory at once, and the operating system maps new pages only when used. */
  #resizeArena(words: number): void {
    const buffer = this.#words.buffer.transfer(words * 4);
    this.#words = new Int32Array(buffer);
    this.#floats = new Float64Array(buffer);
    this.#bytes = new Uint8Array(buffer);
  }

  /** Rebuilds the table and the heap from the arena. */
  #reindex(slots: number): void {
    if (slots !== this.#table.length) {
      this.#table = new Int32Array(slots);
      this.#tags = new Uint8Array(slots);
      this.#heap = new Int32Array(slots / 2);
    }
    this.#table.fill(EMPTY_SLOT);
    this.#tags.fill(EMPTY_TAG);
    this.#heapSize = 0;
    for (let at = 0; at < this.#end; at += this.#wordsOf(at)) if (this.#isLive(at)) this.#insert(at);
  }

  #insert(at: Entry): void {
    const table = this.#table;
    let slot = this.#words[at + HASH]! & (table.length - 1);
    while (table[slot] !== EMPTY_SLOT) slot = (slot + 1) & (table.length - 1);
    table[slot] = at;
    this.#tags[slot] = toTag(this.#words[at + HASH]!);
    this.#push(at);
  }

  /** Deletes an entry from the table, and moves up the entries that had probed past it. */
  #unlink(at: Entry): void {
    const table = this.#table;
    const words = this.#words;
    const mask = table.length - 1;
    let free = words[at + HASH]! & mask;
    while (table[free] !== at) free = (free + 1) & mask;
    for (let slot = (free + 1) & mask; table[slot] !== EMPTY_SLOT; slot = (slot + 1) & mask) {
      const home = words[table[slot]! + HASH]! & mask;
      const hasProbedPastFree = ((slot - home) & mask) >= ((slot - free) & mask);
      if (!hasProbedPastFree) continue;
      table[free] = table[slot]!;
      this.#tags[free] = this.#tags[slot]!;
      free = slot;
    }
    table[free] = EMPTY_SLOT;
    this.#tags[free] = EMPTY_TAG;
  }

  #precedes(a: Entry, b: Entry): boolean {
    const floats = this.#floats;
    const difference = floats[a / 2]! - floats[b / 2]!;
    return difference < 0 || (difference === 0 && floats[a / 2 + 1]! < floats[b / 2 + 1]!);
  }

  #push(at: Entry): void {
    const heap = this.#heap;
    let index = this.#heapSize++;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!this.#precedes(at, heap[parent]!)) break;
      heap[index] = heap[parent]!;
      index = parent;
    }
    heap[index] = at;
  }

  #pop(): Entry {
    const heap = this.#heap;
    const top = heap[0]!;
    this.#heapSize--;
    const last = heap[this.#heapSize]!;
    let index = 0;
    while (2 * index + 1 < this.#heapSize) {
      let child = 2 * index + 1;
      if (child + 1 < this.#heapSize && this.#precedes(heap[child + 1]!, heap[child]!)) child++;
      if (!this.#precedes(heap[child]!, last)) break;
      heap[index] = heap[child]!;
      index = child;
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
  const tag = hash >>> 24;
  return tag === EMPTY_TAG ? 1 : tag;
}

/** Returns the words of an entry with this many bytes. The result is even, so that the floats are aligned. */
function toWords(bytes: number): number {
  return FIXED_WORDS + 2 * Math.ceil(bytes / 8);
}
