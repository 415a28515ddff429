// The latest value of each key of a `Q.ids` topic, from its load until it is decoded. A queue waits for the
// load, so adding a record creates no string and no object. It only notes a position in a copy of its buffer.
//
//   hash of the key ──> entry: buffer, position and size of the key, position and size of the value
//
// Invariants:
// - Once it has rejected a record, it rejects all later ones. Its values are thus older than all others.
// - Each value is returned at most once.
// - Keys with equal hashes cannot slow it down. It rejects a record instead.
import type { RecordCursor } from '@moldau/protocol/records';

/** The positions of the fields in an entry. */
const BUFFER = 0;
const KEY_AT = 1;
const KEY_SIZE = 2;
const VALUE_AT = 3;
const VALUE_SIZE = 4;
/** The number of fields in an entry. */
const FIELDS = 5;
/** The size of a value that was deleted or returned. */
const NONE = -1;
/** The memory of an entry, and of a buffer besides its bytes. */
const OVERHEAD_BYTES = 100;
const MAX_PROBES = 8;
/** V8 stores integers of this size without an allocation. */
const HASH_MASK = 2 ** 29 - 1;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** The memory that the loads of all queues may still take. */
export interface LoadBudget {
  freeBytes: number;
}

export class LoadedRecords {
  readonly #budget: LoadBudget;
  #bytes = 0;
  #isRejecting = false;
  readonly #buffers: Buffer[] = [];
  /** The original of the last buffer. */
  #original: Uint8Array | undefined;
  readonly #entries: number[] = [];
  /** The start of each entry. A key whose hash is taken has the next free one. */
  readonly #slots = new Map<number, number>();
  /** The entries before this one have been returned. */
  #next = 0;
  /** The entry of the record that is being added. */
  #adding = NONE;

  constructor(budget: LoadBudget) {
    this.#budget = budget;
  }

  get isEmpty(): boolean {
    return this.#next >= this.#entries.length;
  }

  /** Adds a record that has a key. Returns false if the caller must decode it instead. */
  add(record: RecordCursor): boolean {
    this.#isRejecting ||= !record.readKey(this.#addKey);
    if (this.#isRejecting) return false;
    record.readValue(this.#addValue);
    return true;
  }

  /** Removes a key, and returns its value. */
  take(key: string): Uint8Array | undefined {
    if (this.isEmpty) return undefined;
    const bytes = Buffer.from(key);
    const entry = this.#slots.get(this.#findSlot(bytes, 0, bytes.length));
    return entry === undefined ? undefined : this.#takeValue(entry);
  }

  /** Removes up to `count` keys, and yields those that have a value. */
  *takeNext(count: number): Generator<[key: string, value: Uint8Array]> {
    for (let left = count; left > 0 && !this.isEmpty; left--, this.#next += FIELDS) {
      const value = this.#takeValue(this.#next);
      if (value !== undefined) yield [decoder.decode(this.#view(this.#next, KEY_AT, KEY_SIZE)), value];
    }
    if (this.isEmpty) this.clear();
  }

  /** Returns the memory to the budget. No record can be added afterwards. */
  clear(): void {
    this.#allocate(-this.#bytes);
    this.#isRejecting = true;
    this.#original = undefined;
    this.#buffers.length = this.#entries.length = 0;
    this.#slots.clear();
  }

  readonly #addKey = (bytes: Uint8Array, at: number, size: number): boolean => {
    const entries = this.#entries;
    const slot = this.#findSlot(bytes, at, size);
    if (slot === NONE) return false;
    if (bytes !== this.#original) {
      if (!this.#allocate(OVERHEAD_BYTES + bytes.length)) return false;
      this.#buffers.push(Buffer.from(bytes));
      this.#original = bytes;
    }
    const entry = this.#slots.get(slot) ?? entries.length;
    if (entry === entries.length) {
      if (!this.#allocate(OVERHEAD_BYTES)) return false;
      entries.push(0, 0, size, 0, NONE);
      this.#slots.set(slot, entry);
    }
    entries[entry + BUFFER] = this.#buffers.length - 1;
    entries[entry + KEY_AT] = at;
    this.#adding = entry;
    return true;
  };

  readonly #addValue = (_bytes: Uint8Array, at: number, size: number): void => {
    this.#entries[this.#adding + VALUE_AT] = at;
    this.#entries[this.#adding + VALUE_SIZE] = size;
  };

  /** Returns the slot that has the key, or else a free one, or else NONE. */
  #findSlot(bytes: Uint8Array, at: number, size: number): number {
    // FNV-1a
    let hash = 0x811c9dc5 | 0;
    for (let index = at; index < at + size; index++) hash = Math.imul(hash ^ bytes[index]!, 0x01000193);
    hash = (hash ^ (hash >>> 15)) & HASH_MASK;
    for (let slot = hash; slot < hash + MAX_PROBES; slot++) {
      const entry = this.#slots.get(slot);
      if (entry === undefined || this.#hasKey(entry, bytes, at, size)) return slot;
    }
    return NONE;
  }

  #hasKey(entry: number, bytes: Uint8Array, at: number, size: number): boolean {
    const entries = this.#entries;
    if (entries[entry + KEY_SIZE] !== size) return false;
    const buffer = this.#buffers[entries[entry + BUFFER]!]!;
    const keyAt = entries[entry + KEY_AT]!;
    for (let index = 0; index < size; index++) if (buffer[keyAt + index] !== bytes[at + index]) return false;
    return true;
  }

  #takeValue(entry: number): Uint8Array | undefined {
    if (this.#entries[entry + VALUE_SIZE] === NONE) return undefined;
    const value = this.#view(entry, VALUE_AT, VALUE_SIZE);
    this.#entries[entry + VALUE_SIZE] = NONE;
    return value;
  }

  #view(entry: number, atField: number, sizeField: number): Uint8Array {
    const entries = this.#entries;
    const at = entries[entry + atField]!;
    return this.#buffers[entries[entry + BUFFER]!]!.subarray(at, at + entries[entry + sizeField]!);
  }

  #allocate(bytes: number): boolean {
    if (bytes > this.#budget.freeBytes) return false;
    this.#budget.freeBytes -= bytes;
    this.#bytes += bytes;
    return true;
  }
}
