// The aborted transactions of one partition. Each has an entry in the `.txnindex` file of the segment that
// holds its abort marker. The newest entries are also kept in memory.
//
//   markers:  ... files only ... | ... files and memory ... | ... memory only ...
//                            recentFrom                   stored
//
// The entries below a producer snapshot's offset are made durable before the snapshot is written. Opening a
// log replays the batches after the checkpoint's snapshot, which recreates all later entries in memory. On
// first use, the files are reconciled with the replay: the entries that the replay has recreated are
// truncated from the files.
//
// Invariants:
// - Every abort marker that is visible to consumers has an entry.
// - Memory holds the unsynced entries, plus at most `RECENT_ENTRIES` older entries.
import type { Mutex } from '@moldau/primitives';
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
} from '@moldau/protocol/records';
import { type AbortedTransaction, AbortedTransactionSearch } from '../../aborted-transaction.ts';
import { readMarker } from '../../batches.ts';
import { LogError, type StorageLogger } from '../../partition-log.ts';
import type { AbortedMark, PartitionCheckpoint } from '../checkpoint-file.ts';
import { scanSegment } from '../segment/segment-scan.ts';
import type { Segment } from '../segment/segment.ts';
import { countAborted, walkAborted, writeAborted } from '../segment/transaction-index.ts';
import type { SegmentList } from './segment-list.ts';

/**
 * The number of stored entries to keep in memory, so that reads near the end of the log need no file access.
 */
const RECENT_ENTRIES = 256;

export class AbortedTransactions {
  readonly #segments: SegmentList;
  /** The partition's I/O mutex. */
  readonly #io: Mutex;
  readonly #logger: StorageLogger | undefined;
  /** All entries whose markers are at or after `#recentFrom`, in marker order. */
  #recent: AbortedTransaction[] = [];
  #recentFrom = 0;
  /** The number of entries at the front of `#recent` that are in files. */
  #stored = 0;
  /** The newest segment that has a transaction index, with the entry count of that index. */
  #newest: AbortedMark | undefined;
  /** The last segment for whose index this log has synced the directory. */
  #directorySyncedFor: Segment | undefined;
  /** The value of `#newest` in the checkpoint from which the log was opened. */
  readonly #expected: AbortedMark | undefined;
  /**
   * The offset of the producer snapshot in the checkpoint from which the log was opened. Index entries below
   * this offset are durable.
   */
  readonly #checkpointedOffset: number;
  #replayedFrom = 0;
  /** True once the files have been reconciled with the replay. */
  #reconciled = false;

  constructor(
    segments: SegmentList,
    io: Mutex,
    checkpoint: PartitionCheckpoint,
    logger: StorageLogger | undefined,
  ) {
    this.#segments = segments;
    this.#io = io;
    this.#logger = logger;
    this.#expected = checkpoint.aborted;
    this.#checkpointedOffset = checkpoint.snapshot?.offset ?? 0;
  }

  /**
   * The newest segment that has a transaction index, with the entry count of that index. Stored in the
   * checkpoint.
   */
  get mark(): AbortedMark | undefined {
    return this.#reconciled ? this.#newest : this.#expected;
  }

  /** Records that replay starts at `offset`. */
  beginReplay(offset: number): void {
    this.#recentFrom = offset;
    this.#replayedFrom = offset;
  }

  /** Adds the entry for an appended or replayed abort marker. */
  add(aborted: AbortedTransaction): void {
    this.#recent.push(aborted);
  }

  /** Drops the entries at or after `endOffset` after a failed commit. */
  truncate(endOffset: number): void {
    while (this.#recent.length > this.#stored && this.#recent.at(-1)!.lastOffset >= endOffset)
      this.#recent.pop();
  }

  /**
   * Reconciles the index files with the replay, unless that has been done: removes the entries that the
   * replay has recreated in memory, and rebuilds missing files. Call this before compaction replaces any
   * index file.
   */
  ensureReconciled(): Promise<void> {
    return this.#reconciled ? Promise.resolve() : this.#io.run(() => this.#reconcile());
  }

  /** Applies a compaction of the offsets [from, to). `remaining` lists the entries that survived it. */
  compacted(from: number, to: number, remaining: readonly AbortedTransaction[]): void {
    const markers = new Set(remaining.map((entry) => entry.lastOffset));
    const survives = ({ lastOffset }: AbortedTransaction): boolean =>
      lastOffset < from || lastOffset >= to || markers.has(lastOffset);
    const stored = this.#recent.slice(0, this.#stored).filter(survives);
    this.#recent = [...stored, ...this.#recent.slice(this.#stored)];
    this.#stored = stored.length;
    if (this.#newest !== undefined && this.#newest.segment >= from && this.#newest.segment < to)
      this.#newest = remaining.length === 0 ? undefined : { segment: from, entries: remaining.length };
  }

  /**
   * Returns the aborted transactions that have records in [fromOffset, upToOffset), in marker order.
   * @throws LogError `CORRUPT` or `IO`
   */
  find(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const recent = new AbortedTransactionSearch(fromOffset, upToOffset);
    recent.visitAll(this.#recent);
    if (fromOffset >= this.#recentFrom) return recent.found;
    return this.#findInFiles(fromOffset, upToOffset, recent.found);
  }

  /** Durably stores the entries with markers below `writtenEnd`. The caller must hold the I/O mutex. */
  async store(writtenEnd: number): Promise<void> {
    for (
      let first = this.#recent[this.#stored];
      first !== undefined && first.lastOffset < writtenEnd;
      first = this.#recent[this.#stored]
    ) {
      await this.#reconcile();
      const segment = this.#segments.find(first.lastOffset)!;
      const end = Math.min(writtenEnd, this.#segments.after(segment)?.baseOffset ?? Infinity);
      let next = this.#stored;
      while (next < this.#recent.length && this.#recent[next]!.lastOffset < end) next += 1;
      await this.#extend(segment, this.#recent.slice(this.#stored, next));
      this.#stored = next;
    }
    this.#trimRecent();
  }

  async #extend(segment: Segment, entries: readonly AbortedTransaction[]): Promise<void> {
    const before = this.#newest?.segment === segment.baseOffset ? this.#newest.entries : 0;
    await writeAborted(segment, before, entries);
    // Even an index that exists can lack a durable name, if a killed process or a failed call created it.
    if (this.#directorySyncedFor !== segment) await this.#segments.syncDirectory();
    this.#directorySyncedFor = segment;
    this.#newest = { segment: segment.baseOffset, entries: before + entries.length };
  }

  #trimRecent(): void {
    const count = this.#stored - RECENT_ENTRIES;
    if (count <= 0) return;
    this.#recentFrom = this.#recent[count - 1]!.lastOffset + 1;
    this.#recent.splice(0, count);
    this.#stored -= count;
  }

  async #findInFiles(
    fromOffset: number,
    upToOffset: number,
    recent: readonly AbortedTransaction[],
  ): Promise<readonly AbortedTransaction[]> {
    const endOffset = this.#recentFrom;
    try {
      for (;;) {
        const search = new AbortedTransactionSearch(fromOffset, upToOffset);
        if (await this.#searchFiles(search, endOffset))
          return search.complete ? search.found : [...search.found, ...recent];
      }
    } catch (error) {
      if (error instanceof LogError) throw error;
      const message = `Cannot read the aborted transactions of ${this.#segments.directory}: ${(error as Error).message}`;
      throw new LogError('IO', message, { cause: error });
    }
  }

  /** Returns false if the search must start over, because compaction has replaced a segment. */
  async #searchFiles(search: AbortedTransactionSearch, endOffset: number): Promise<boolean> {
    await this.#segments.load();
    await this.ensureReconciled();
    const segments = this.#segments.known;
    for (const [i, segment] of segments.entries()) {
      if (search.complete || segment.baseOffset >= endOffset) break;
      const next = segments[i + 1]?.baseOffset ?? Infinity;
      if (next <= search.fromOffset || segment.hasTxnIndex === false || segment.deleted) continue;
      try {
        if (await segment.txnIndexExists())
          await this.#searchSegment(search, segment, Math.min(next, endOffset));
      } catch (error) {
        if (segment.replaced) return false;
        // Ignore the error if retention deleted the segment, and with it the records, during the read.
        if (!segment.deleted) throw error;
      }
    }
    return true;
  }

  async #searchSegment(search: AbortedTransactionSearch, segment: Segment, endOffset: number): Promise<void> {
    const before = search.found.length;
    const walk = async (): Promise<boolean> => {
      search.found.length = before;
      const visit = (entry: AbortedTransaction) => entry.lastOffset < endOffset && search.visit(entry);
      return (await walkAborted(segment, search.fromOffset, visit)).valid;
    };
    if (await walk()) return;
    // Check again under the mutex, because an index also looks invalid while it is being written.
    await this.#io.run(async () => {
      if (await walk()) return;
      await this.#rebuild(segment, Infinity);
      if (await walk()) return;
      throw new LogError('CORRUPT', `${segment.txnIndex.path} is still corrupt after being rebuilt.`);
    });
  }

  /**
   * Truncates entries that the replay has recreated, and rebuilds missing indexes. The caller must hold the
   * I/O mutex.
   */
  async #reconcile(): Promise<void> {
    if (this.#reconciled) return;
    const from = this.#replayedFrom;
    let newest: AbortedMark | undefined;
    let lastSynced: Segment | undefined;
    const segments = await this.#segments.load();
    for (const [i, segment] of segments.entries()) {
      const next = segments[i + 1]?.baseOffset ?? Infinity;
      const exists = await segment.txnIndexExists();
      const expected = this.#expected?.segment === segment.baseOffset ? this.#expected.entries : 0;
      if (exists && next <= from) lastSynced = segment;
      if (expected === 0 && !(exists && next > from)) continue;
      const entries = await this.#reconcileSegment(segment, expected);
      // An emptied index is not the newest. `#extend` would otherwise overwrite an earlier index.
      if (entries > 0) newest = { segment: segment.baseOffset, entries };
    }
    if (newest === undefined && lastSynced !== undefined)
      newest = { segment: lastSynced.baseOffset, entries: await countAborted(lastSynced) };
    this.#newest = newest;
    this.#reconciled = true;
  }

  /**
   * Reconciles one segment's index and returns its new entry count.
   * @param expected the entry count of the index in the checkpoint from which the log was opened
   */
  async #reconcileSegment(segment: Segment, expected: number): Promise<number> {
    const from = this.#replayedFrom;
    const exists = await segment.txnIndexExists();
    let replayedCount = 0;
    const { count, valid } = exists
      ? await walkAborted(segment, from, () => void (replayedCount += 1))
      : { count: 0, valid: false };
    // A count below `expected` is valid in a compacted segment. Compaction may have removed entries, or the
    // whole file if no entries remained.
    const lost = count < expected && !(segment.compacted && (valid || !exists));
    if (lost || (exists && !valid && !this.#mayBeTorn(segment, from))) return this.#rebuild(segment, from);
    if (replayedCount > 0 || (exists && !valid)) await writeAborted(segment, count - replayedCount, []);
    // A killed process can have rebuilt the index. Its loss is noticed only while it is the newest.
    else if (exists) await segment.txnIndex.sync();
    return count - replayedCount;
  }

  /**
   * Returns true if invalid bytes in the segment's index could come from an interrupted write of entries that
   * the replay has recreated. Such bytes can be truncated without a rebuild.
   */
  #mayBeTorn(segment: Segment, replayedFrom: number): boolean {
    return replayedFrom <= this.#checkpointedOffset && segment.baseOffset >= (this.#expected?.segment ?? 0);
  }

  /** Rebuilds a segment's index from the log and returns its entry count. */
  async #rebuild(segment: Segment, endOffset: number): Promise<number> {
    if (segment.deleted || segment.replaced) return 0;
    const firstUnstoredOffset = this.#recent[this.#stored]?.lastOffset ?? Infinity;
    const entries = await scanAborted(this.#segments, segment, Math.min(endOffset, firstUnstoredOffset));
    this.#logger?.warn(
      { event: 'storage.transaction_index_rebuilt', file: segment.txnIndex.path },
      'rebuilt a missing or corrupt transaction index',
    );
    await writeAborted(segment, 0, entries);
    if (this.#newest?.segment === segment.baseOffset)
      this.#newest = { segment: segment.baseOffset, entries: entries.length };
    return entries.length;
  }
}

/**
 * Returns the aborted transactions whose markers are in `segment` and below `endOffset`. Used to rebuild a
 * missing or corrupt transaction index. A transaction may have started in any earlier segment, so the scan
 * starts at the oldest segment. This is slow but rare.
 * @throws LogError `CORRUPT` if the log itself is corrupt
 */
async function scanAborted(
  segments: SegmentList,
  segment: Segment,
  endOffset: number,
): Promise<AbortedTransaction[]> {
  const openTransactions = new Map<number, number>();
  const aborted: AbortedTransaction[] = [];
  const visit = (bytes: Uint8Array, at: number): boolean => {
    const offset = batchBaseOffset(bytes, at);
    if (offset >= endOffset) return false;
    const producerId = batchProducerId(bytes, at);
    if (!batchIsTransactional(bytes, at) || producerId < 0) return true;
    if (!batchIsControl(bytes, at)) {
      if (!openTransactions.has(producerId)) openTransactions.set(producerId, offset);
      return true;
    }
    const marker = readMarker(bytes, at);
    const firstOffset = openTransactions.get(producerId);
    if (marker === undefined || firstOffset === undefined) return true;
    openTransactions.delete(producerId);
    if (!marker.committed && offset >= segment.baseOffset) {
      // The map is in offset order, so its first value is the lowest.
      const lastStableOffset = openTransactions.values().next().value ?? offset + 1;
      aborted.push({ producerId, firstOffset, lastOffset: offset, lastStableOffset });
    }
    return true;
  };
  for (const current of await segments.load()) {
    if (current.baseOffset > segment.baseOffset) break;
    await scanSegment(current, {
      from: { position: 0, lastOffset: undefined, baseOffset: current.baseOffset },
      verify: true,
      onBatch: visit,
    });
  }
  return aborted;
}
