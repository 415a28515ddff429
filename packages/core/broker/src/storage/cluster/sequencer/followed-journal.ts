// Serves follower fetching (KIP-392). Reads another writer's commits directly from the journal, before they
// are materialized. Materializing them many times a second would double the write load of that writer's
// partitions.
//
//   materialized rows ...... next offset | [token 7: offsets 10 to 12] [token 9: offset 13] ...
//                                          journal rows, which FollowedJournal tracks
//
// FollowedJournal keeps the location of each journal row. It also keeps a row's prefetched bytes until the
// row is first read. That read needs no query, so the number of queries does not grow with the partitions.
//
// Invariants:
// - Each poll reads the materialized rows and the journal from the same database snapshot, so there is no gap
//   between them.
// - An end offset is reported only once the data before it is as durable as an acknowledged write.
// - A row is forgotten only when it has been materialized. During a failover, a poll does not see the
//   previous leader's journal, so it could not find the row again.
import { InternalLimit } from '@moldau/primitives';
import { type JournalPosition, type JournalRange, toStoredRow } from './journal.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { CommitRow, OffsetRange, RowRequest, StoredRow } from './sequencer.ts';

/**
 * The maximum number of bytes to prefetch per poll, across all partitions. Rows beyond this limit are fetched
 * on demand.
 */
const PREFETCH_BYTES = new InternalLimit('cluster.prefetch-bytes', 4 * 1024 * 1024, [0, 500]);

const NO_BYTES = new Uint8Array(0);

interface PendingRow extends CommitRow, JournalPosition {
  /** The inline bytes, which are empty for a row in an object. Undefined if a read must query the journal. */
  bytes: Uint8Array | undefined;
}

type Tables = Pick<SequencerTables, 'follow' | 'readJournalBytes' | 'awaitReplication'>;

export class FollowedJournal {
  readonly #tables: Tables;
  /**
   * Each partition's rows that were still in the journal at the last poll, in offset order. Keyed by log ID.
   */
  #rows: ReadonlyMap<number, readonly PendingRow[]> = new Map();
  /** The fencing token of the last journal commit seen from each writer. Keyed by writer ID. */
  #fencingTokens: ReadonlyMap<string, number> = new Map();
  #ends: ReadonlyMap<number, OffsetRange> = new Map();

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  /**
   * Returns the current offset range of each partition. Always pass every partition that this process serves
   * as a follower. Deleted partitions are omitted from the result.
   * @throws DatabaseError
   */
  async poll(logIds: readonly number[]): Promise<ReadonlyMap<number, OffsetRange>> {
    if (logIds.length === 0) {
      this.#rows = new Map();
      this.#ends = new Map();
      return this.#ends;
    }
    // If `logIds` includes a partition that the last poll did not cover, read the journal from the start
    // again. Commits that earlier polls have already seen may contain rows of that partition.
    const hasNewPartition = logIds.some((logId) => !this.#rows.has(logId));
    const fencingTokens = new Map(hasNewPartition ? [] : this.#fencingTokens);
    const { materialized, commits } = await this.#tables.follow(logIds, fencingTokens);
    const polled: PendingRow[] = [];
    for (const { writer, fencingToken, rows } of commits) {
      fencingTokens.set(writer, fencingToken);
      for (const row of rows)
        polled.push({
          ...row,
          writer,
          fencingToken,
          bytes: row.object === undefined ? undefined : NO_BYTES,
        });
    }
    const polledByLog = Map.groupBy(polled, ({ logId }) => logId);
    const newRows: PendingRow[] = [];
    const rows = new Map<number, readonly PendingRow[]>();
    const ends = new Map<number, OffsetRange>();
    for (const [logId, { startOffset, nextOffset }] of materialized) {
      const known = (this.#rows.get(logId) ?? []).filter(({ baseOffset }) => baseOffset >= nextOffset);
      const knownEnd = known.at(-1)?.nextOffset ?? nextOffset;
      const added = (polledByLog.get(logId) ?? []).filter(({ baseOffset }) => baseOffset >= knownEnd);
      for (const row of added) newRows.push(row);
      const remaining = [...known, ...added];
      rows.set(logId, remaining);
      ends.set(logId, { startOffset, nextOffset: remaining.at(-1)?.nextOffset ?? nextOffset });
    }
    if ([...ends].some(([logId, { nextOffset }]) => nextOffset !== this.#ends.get(logId)?.nextOffset))
      await Promise.all([this.#tables.awaitReplication(), this.#prefetch(newRows)]);
    this.#rows = rows;
    this.#fencingTokens = fencingTokens;
    this.#ends = ends;
    return ends;
  }

  async #prefetch(rows: readonly PendingRow[]): Promise<void> {
    let length = 0;
    const wanted = rows.filter(
      (row) => row.object === undefined && (length += row.length) <= PREFETCH_BYTES.value,
    );
    const ranges = await this.#readJournalBytes(wanted);
    for (const [i, bytes] of (ranges ?? []).entries()) wanted[i]!.bytes = bytes;
  }

  async #readJournalBytes(ranges: readonly JournalRange[]): Promise<readonly Uint8Array[] | undefined> {
    return ranges.length === 0 ? [] : this.#tables.readJournalBytes(ranges);
  }

  /**
   * Returns the journal rows of a partition, starting with the row that contains `offset`. Returns undefined
   * if that row has been materialized or is unknown.
   */
  async rows({ logId, offset, ...limits }: RowRequest): Promise<readonly StoredRow[] | undefined> {
    const pending = this.#rows.get(logId) ?? [];
    const first = pending.findIndex(({ nextOffset }) => nextOffset > offset);
    if (first === -1 || pending[first]!.baseOffset > offset) return undefined;
    let length = 0;
    let inlineLength = 0;
    const selected = pending.slice(first, first + limits.maxRows).filter((row) => {
      const isWanted = length < limits.maxBytes && inlineLength < limits.maxInlineBytes;
      if (row.object === undefined) inlineLength += row.length;
      length += row.length;
      return isWanted;
    });
    // The caller's read cache takes over the bytes. Remove them from the rows before the await, so that no
    // other reader gets the same buffers.
    const known = selected.map((row) => {
      const { bytes } = row;
      row.bytes = undefined;
      return bytes;
    });
    const unread = selected.filter((_, i) => known[i] === undefined);
    // For rows whose bytes are in object storage, only check that the journal entry still exists. If the
    // entry is gone, a merge might have replaced the object. A first read skips this check, because a stream
    // looks up its rows again if an object is missing.
    const ranges = await this.#readJournalBytes(
      unread.map((row) => (row.object === undefined ? row : { ...row, length: 0 })),
    );
    if (ranges === undefined) return undefined;
    const fetched = ranges.values();
    return selected.map((row, i) => {
      const bytes = known[i] ?? fetched.next().value;
      return toStoredRow(row, row.object === undefined ? bytes : undefined);
    });
  }
}
