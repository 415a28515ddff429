// One partition of a state store: an ordered map with uncommitted and committed values (KIP-892).
//
//   put() --> current --seal()--> in a Kafka transaction --commit()--> committed --flush()--> SQLite
//                ^                                                      |     ^
//                +---------------------- rollBack() --------------------+     +-- restore()
//
// A slot caches one key's current and committed entry. Operators read the former, and queries the latter.
//
// Invariants:
// - Only committed entries reach SQLite.
// - SQLite has every change before the offsets of its checkpoint (KIP-1035). It can also have later changes,
//   so replaying the changelog from there to its end gives the committed state.
// - At most one transaction is sealed at a time.
// - `digest` describes the committed entries. Each transaction writes it to the changelog in the header.

import type { LogHistory } from '@moldau/client/service';
import { InternalLimit, invariant } from '@moldau/primitives';
import type { Digest, Entry, Header, Progress } from '@moldau/store-format/changelog';
import { encodeRowKey, SEPARATOR } from '@moldau/store-format/encoding';
import { SortedKeys } from './sorted-keys.ts';
import { type Row, sizeOfRow, sizeOfValue, type StateDatabase } from './state-database.ts';

/** Where the committed state is in the topic from which the store is restored. */
export interface Position {
  readonly topicId: string | undefined;
  /** The next offset to restore, by partition. */
  readonly offsets: Readonly<Record<number, number>>;
  /** The offset of the last header in a changelog, if it is known. */
  readonly headerOffset?: number | undefined;
  /** For a global table, the history of each partition. */
  readonly histories?: Readonly<Record<number, LogHistory | undefined>>;
  /** For a global table, when it last had every record, in ms since the Unix epoch. */
  readonly caughtUpAt?: number;
}

/** The changes of one transaction. An undefined entry is a deletion. */
export interface SealedChanges {
  readonly slots: readonly Slot[];
  readonly entries: readonly (Entry | undefined)[];
  readonly header: Header;
}

/** Reverts the changes of a record that has failed. */
export interface UndoLog {
  remember(target: Undoable, previous: unknown): void;
}

export interface Undoable {
  undo(previous: unknown): void;
}

interface Checkpoint {
  readonly position: Position;
  readonly header: Header;
  /** Describes the entries in SQLite. */
  readonly stored: Digest;
}

/** The committed changes that are being written to SQLite, in slices. */
interface Flush {
  readonly slots: readonly Slot[];
  /** The index of the first slot of the next slice. */
  next: number;
  /** The checkpoint moves to this position and header with the last slice. */
  readonly position: Position;
  readonly header: Header;
}

/** Operators read the current entries, and queries the committed ones. */
type View = 'current' | 'committed';

const EMPTY: Checkpoint = {
  position: { topicId: undefined, offsets: {} },
  header: {
    version: 0,
    entries: 0,
    checksum: 0,
    observed: -1,
    time: -1,
    sequence: 0,
    head: 0,
  },
  stored: { entries: 0, checksum: 0 },
};
/** The hash of an entry that does not exist. */
const NO_ENTRY = 0;
/** No store has this number of entries, so a header with it describes no store. */
const UNKNOWN_COUNT = -1;
/** A scan reads this many extra rows from SQLite, because the cache can have deleted some. */
const SPARE_ROWS = 16;
/** The heap that a slot and its entry take, without their text. */
const SLOT_BYTES = 200;
/** A store looks for the slots of deleted entries after at least this many deletions. */
const CACHED_DELETIONS = new InternalLimit('streams.cached-deletions', 1024);
const ROWS_PER_FLUSH = new InternalLimit('streams.rows-per-flush', 4096);
const ROWS_PER_SCAN = new InternalLimit('streams.rows-per-scan', 1024);
const PREFETCH_BYTES = new InternalLimit('streams.prefetch-bytes', 256 * 1024, [1, 200]);

export class Store implements Undoable {
  /** The name of the store and its partition, such as `counts/3`. */
  readonly id: string;
  position: Position;
  /** The header of the last committed or restored transaction. */
  header: Header;
  /** The memory of the cache, in bytes. */
  bytes = 0;
  readonly #database: StateDatabase;
  #databaseId: number;
  #progress: Progress;
  #slots = new Map<string, Slot>();
  /** The keys whose slots may differ from SQLite. */
  #written = new SortedKeys();
  /** The slots that were put since the last `seal()`. */
  #changed: Slot[] = [];
  /** The transaction that waits for `commit()` or `rollBack()`. */
  #sealed: SealedChanges | undefined;
  /** The slots whose committed entry SQLite lacks, except those of `#flush`. */
  #unflushed: Slot[] = [];
  #flush: Flush | undefined;
  #checkpoint: Checkpoint;
  /** The digest of the committed entries. */
  #entries: number;
  #checksum: number;
  /** How many of the entries in SQLite have a slot. If all have, a missing key needs no query. */
  #cachedRows = 0;
  /** The number of deletions since the slots of deleted entries were last removed. */
  #deletions = 0;
  /** The progress at the last `seal()`. */
  #sealedProgress: Progress;

  constructor(database: StateDatabase, id: string, stored?: { id: number; checkpoint: string | null }) {
    this.id = id;
    this.#database = database;
    this.#databaseId = stored?.id ?? database.createStore(id);
    this.#checkpoint = stored?.checkpoint ? (JSON.parse(stored.checkpoint) as Checkpoint) : EMPTY;
    this.position = this.#checkpoint.position;
    this.header = this.#checkpoint.header;
    this.#entries = this.#checkpoint.stored.entries;
    this.#checksum = this.#checkpoint.stored.checksum;
    this.#progress = this.header;
    this.#sealedProgress = this.header;
  }

  /** The id without its partition. */
  get name(): string {
    return this.id.slice(0, this.id.lastIndexOf('/'));
  }

  get progress(): Progress {
    return this.#progress;
  }

  get digest(): Digest {
    return { entries: this.#entries, checksum: this.#checksum };
  }

  /** Whether the committed entries are those that the last header describes. */
  get isConsistent(): boolean {
    return this.#entries === this.header.entries && this.#checksum === this.header.checksum;
  }

  /** Encodes the key of a row of a table, a time window or a processor's store. */
  keyOf(key: unknown): string {
    return encodeRowKey(key);
  }

  get(key: string): Entry | undefined {
    return this.#slot(key).current;
  }

  getCommitted(key: string): Entry | undefined {
    const slot = this.#slots.get(key);
    return slot === undefined ? this.#load(key) : slot.committed;
  }

  /**
   * Sets or deletes an entry. Returns the size of the committed entry that this call replaces, or 0. That
   * entry stays in memory until the commit, but `bytes` no longer includes it.
   */
  put(key: string, entry: Entry | undefined, undoLog: UndoLog): number {
    const slot = this.#slot(key);
    const replacedBytes = slot.current === slot.committed ? sizeOf(slot.committed) : 0;
    undoLog.remember(slot, slot.current);
    this.bytes += sizeOf(entry) - sizeOf(slot.current);
    slot.current = entry;
    if (entry === undefined) this.#deletions++;
    if (slot.isChanged) return replacedBytes;
    slot.isChanged = true;
    this.#changed.push(slot);
    this.#index(slot);
    return replacedBytes;
  }

  setProgress(progress: Progress, undoLog: UndoLog): void {
    undoLog.remember(this, this.#progress);
    this.#progress = progress;
  }

  undo(previous: unknown): void {
    this.#progress = previous as Progress;
  }

  /**
   * Returns the first `limit` entries from `from` up to, but excluding, `to`.
   *
   * @param maxBytes the scan ends early once it has read this much from SQLite and has found an entry
   */
  scan(from: string, to: string, limit: number, view: View = 'current', maxBytes = Infinity): Row[] {
    const rows: Row[] = [];
    let start = from;
    let bytes = 0;
    while (rows.length < limit && start < to) {
      if (bytes >= maxBytes && rows.length > 0) break;
      const pageSize = Math.min(ROWS_PER_SCAN.value, limit - rows.length + SPARE_ROWS);
      const isEmpty = this.#checkpoint.stored.entries === 0;
      const stored = isEmpty ? [] : this.#database.scan(this.#databaseId, start, to, pageSize, maxBytes);
      const pageBytes = stored.reduce((sum, row) => sum + sizeOfRow(row), 0);
      bytes += pageBytes;
      const isLastPage = stored.length < pageSize && pageBytes < maxBytes;
      const end = isLastPage ? to : stored.at(-1)![0] + SEPARATOR;
      // Merges the page with the written keys before `end`. A slot replaces the row that has its key.
      let next = 0;
      this.#written.visit(start, (key) => {
        if (key >= end) return false;
        for (; next < stored.length && stored[next]![0] <= key; next++)
          if (stored[next]![0] !== key) rows.push(stored[next]!);
        const entry = this.#slots.get(key)![view];
        if (entry !== undefined) rows.push([key, entry]);
        return rows.length < limit;
      });
      if (rows.length < limit) rows.push(...stored.slice(next));
      start = end;
    }
    rows.length = Math.min(rows.length, limit);
    return rows;
  }

  /** Returns the first keys of `scan()`, and caches their entries. Large entries make it return fewer. */
  prefetch(from: string, to: string, limit: number): string[] {
    return this.scan(from, to, limit, 'current', PREFETCH_BYTES.value).map(([key, entry]) => {
      // An entry without a slot is the one in SQLite.
      if (!this.#slots.has(key)) this.#cache(new Slot(key, entry));
      return key;
    });
  }

  /** Takes the changes since the previous call. Returns undefined if there are none. */
  seal(): SealedChanges | undefined {
    invariant(this.#sealed === undefined, 'store is sealed while its previous transaction is open');
    const slots: Slot[] = [];
    const entries: (Entry | undefined)[] = [];
    let count = this.#entries;
    let checksum = this.#checksum;
    for (const slot of this.#changed) {
      slot.isChanged = false;
      if (slot.current === slot.committed) continue;
      slots.push(slot);
      entries.push(slot.current);
      count += Number(slot.current !== undefined) - Number(slot.committed !== undefined);
      checksum = (checksum + hash(slot.key, slot.current) - hash(slot.key, slot.committed)) | 0;
    }
    this.#changed = [];
    if (slots.length === 0 && this.#progress === this.#sealedProgress) return undefined;
    this.#sealedProgress = this.#progress;
    const { observed, time, sequence, head } = this.#progress;
    const version = this.header.version + 1;
    const header = { version, entries: count, checksum, observed, time, sequence, head };
    this.#sealed = { slots, entries, header };
    return this.#sealed;
  }

  /** Marks sealed changes as committed. */
  commit(changes: SealedChanges): void {
    invariant(changes === this.#sealed, 'store commits a transaction that is not the sealed one');
    this.#sealed = undefined;
    const { slots, entries, header } = changes;
    for (let index = 0; index < slots.length; index++) this.#setCommitted(slots[index]!, entries[index]);
    this.header = header;
    invariant(this.isConsistent, 'committed header does not describe the committed entries');
    // The share of the slots keeps the cost of a deletion constant.
    if (this.#deletions >= Math.max(CACHED_DELETIONS.value, this.#slots.size / 2)) this.#evictDeleted();
  }

  /** Discards all changes that are not committed, including sealed ones. */
  rollBack(): void {
    for (const slot of this.#slots.values()) {
      slot.current = slot.committed;
      slot.isChanged = false;
    }
    this.#changed = [];
    this.#sealed = undefined;
    this.restoreHeader(this.header);
  }

  /** Applies a committed change from a topic. The store must have no uncommitted changes. */
  restore(key: string, entry: Entry | undefined): void {
    const slot = this.#slot(key);
    invariant(slot.current === slot.committed, 'restoration overwrites an uncommitted change');
    this.bytes += sizeOf(entry) - sizeOf(slot.current);
    slot.current = entry;
    this.#index(slot);
    this.#setCommitted(slot, entry);
  }

  restoreHeader(header: Header): void {
    this.header = header;
    this.#progress = header;
    this.#sealedProgress = header;
  }

  /** Makes `isConsistent` false, until a header is restored that describes the entries. */
  invalidateHeader(): void {
    this.restoreHeader({ ...this.header, entries: UNKNOWN_COUNT });
  }

  /**
   * Writes some committed changes to SQLite. Returns true while more calls are needed to write those that
   * existed at the first call.
   */
  flush(): boolean {
    if (this.#flush === undefined) {
      const { position, header } = this;
      const isCurrent = position === this.#checkpoint.position && header === this.#checkpoint.header;
      if (isCurrent && this.#unflushed.length === 0) return false;
      // Sorted keys touch each page of the B-tree once.
      this.#flush = { slots: this.#unflushed.sort(compareKeys), next: 0, position, header };
      this.#unflushed = [];
    }
    const flush = this.#flush;
    const changes: [string, Entry | undefined][] = [];
    let { entries, checksum } = this.#checkpoint.stored;
    const slice = flush.slots.slice(flush.next, flush.next + ROWS_PER_FLUSH.value);
    flush.next += slice.length;
    for (const slot of slice) {
      const { key } = slot;
      const storedHash = hash(key, slot.committed);
      const exists = storedHash !== NO_ENTRY;
      const existed = slot.storedHash !== NO_ENTRY;
      const added = Number(exists) - Number(existed);
      if (exists || existed) changes.push([key, slot.committed]);
      entries += added;
      this.#cachedRows += added;
      checksum = (checksum + storedHash - slot.storedHash) | 0;
      slot.storedHash = storedHash;
      slot.isUnflushed = false;
    }
    const hasMore = flush.next < flush.slots.length;
    if (!hasMore && this.#unflushed.length === 0)
      invariant(entries === this.#entries && checksum === this.#checksum, 'SQLite lacks a committed change');
    const { position, header } = hasMore ? this.#checkpoint : flush;
    this.#checkpoint = { position, header, stored: { entries, checksum } };
    this.#database.write(this.#databaseId, changes, JSON.stringify(this.#checkpoint));
    if (!hasMore) this.#flush = undefined;
    return hasMore;
  }

  /** Removes the slots from the cache that are the same as in SQLite. */
  evict(): void {
    const slots = this.#slots;
    this.#emptyCache();
    for (const slot of slots.values()) {
      if (!slot.isChanged && !slot.isUnflushed && slot.current === slot.committed) continue;
      this.#cache(slot);
      this.#written.add(slot.key);
    }
  }

  /** Deletes all entries, so that a restoration can start at the beginning. */
  clear(): void {
    this.drop();
    this.#databaseId = this.#database.createStore(this.id);
    this.#checkpoint = EMPTY;
    this.position = EMPTY.position;
    this.restoreHeader(EMPTY.header);
    this.#entries = 0;
    this.#checksum = 0;
  }

  /** Deletes the store from SQLite. */
  drop(): void {
    this.#database.dropStore(this.#databaseId);
    this.#emptyCache();
    this.#changed = [];
    this.#sealed = undefined;
    this.#unflushed = [];
    this.#flush = undefined;
  }

  #slot(key: string): Slot {
    return this.#slots.get(key) ?? this.#cache(new Slot(key, this.#load(key)));
  }

  #load(key: string): Entry | undefined {
    if (this.#cachedRows === this.#checkpoint.stored.entries) return undefined;
    return this.#database.get(this.#databaseId, key);
  }

  #cache(slot: Slot): Slot {
    this.#slots.set(slot.key, slot);
    this.bytes += SLOT_BYTES + slot.key.length + sizeOf(slot.current);
    if (slot.storedHash !== NO_ENTRY) this.#cachedRows++;
    return slot;
  }

  /**
   * Removes the slots of deleted entries that SQLite does not have. Closed windows and fired timers would
   * otherwise fill the cache. No transaction may be sealed.
   */
  #evictDeleted(): void {
    this.#deletions = 0;
    this.#unflushed = this.#unflushed.filter((slot) => !slot.isEmpty);
    this.#written.retain((key) => {
      if (!this.#slots.get(key)!.isEmpty) return true;
      this.#slots.delete(key);
      this.bytes -= SLOT_BYTES + key.length;
      return false;
    });
  }

  #emptyCache(): void {
    this.#slots = new Map();
    this.#written = new SortedKeys();
    this.bytes = 0;
    this.#cachedRows = 0;
    this.#deletions = 0;
  }

  #index(slot: Slot): void {
    if (!slot.isIndexed) this.#written.add(slot.key);
    slot.isIndexed = true;
  }

  #setCommitted(slot: Slot, entry: Entry | undefined): void {
    this.#entries += Number(entry !== undefined) - Number(slot.committed !== undefined);
    this.#checksum = (this.#checksum + hash(slot.key, entry) - hash(slot.key, slot.committed)) | 0;
    slot.committed = entry;
    if (!slot.isUnflushed) this.#unflushed.push(slot);
    slot.isUnflushed = true;
  }
}

class Slot implements Undoable {
  readonly key: string;
  current: Entry | undefined;
  committed: Entry | undefined;
  /** The hash of the entry in SQLite, or NO_ENTRY. */
  storedHash: number;
  /** Whether it was put since the last `seal()`. */
  isChanged = false;
  /** Whether SQLite lacks the committed entry. */
  isUnflushed = false;
  /** Whether the store's sorted keys have the key. */
  isIndexed = false;

  constructor(key: string, stored: Entry | undefined) {
    this.key = key;
    this.current = stored;
    this.committed = stored;
    this.storedHash = hash(key, stored);
  }

  /** Whether neither view nor SQLite has an entry, and the next `seal()` does not need the slot. */
  get isEmpty(): boolean {
    const hasEntry = this.current !== undefined || this.committed !== undefined;
    return !hasEntry && this.storedHash === NO_ENTRY && !this.isChanged;
  }

  undo(previous: unknown): void {
    this.current = previous as Entry | undefined;
  }
}

const compareKeys = (a: Slot, b: Slot): number => (a.key < b.key ? -1 : 1);
const sizeOf = (entry: Entry | undefined): number => (entry === undefined ? 0 : sizeOfValue(entry.value));

/**
 * Returns a positive integer for an entry, or NO_ENTRY. It reads no text, so it costs almost nothing. Two
 * versions of an entry nearly always differ in their timestamp, their number or their length.
 */
function hash(key: string, entry: Entry | undefined): number {
  if (entry === undefined) return NO_ENTRY;
  const { value, timestamp } = entry;
  const content = typeof value === 'number' ? value | 0 : value.length;
  const mixed = Math.imul(Math.imul(timestamp | 0, 0x9e3779b1) ^ content ^ (key.length << 20), 0x85ebca6b);
  return ((mixed ^ (mixed >>> 15)) >>> 3) + 1;
}
