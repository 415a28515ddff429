// Commits the batches of one broker process to PostgreSQL. In PostgreSQL, each process is a "writer" with one
// fencing token. Each partition also has a claim, which is a counter. Incrementing the claim invalidates
// earlier commit attempts for that partition.
//
// The sequencer caches the leader epoch, claim and end offset of the partitions that the process leads, and
// checks each commit against that cache:
// - If a partition does not match the cache, its part of the commit is rejected.
// - PostgreSQL checks only the writer's fencing token, so committing 1,000 partitions costs little more than
//   committing 10. If the token is current, PostgreSQL writes the commit to the journal and increments the
//   token.
// - If the token is stale or the response is lost, all commits are rejected until `claim` refreshes the
//   cache.
//
// The journal is a table with one entry per commit. Its entries are materialized, that is, moved into
// per-partition rows of `batches`. This happens periodically, and before a read that needs the entries.
//
// Invariants:
// - A transaction that changes a partition's writer or leader epoch, or deletes the partition, also advances
//   the writer's fencing token. The cache is therefore valid as long as commits succeed.
// - Partition state that was read before the last `claim` call is never cached.
import type { AbortedTransaction } from '../../aborted-transaction.ts';
import { DatabaseError } from '../../postgres/database.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
import { type JournalPosition, type JournalRange, toStoredRow } from './journal.ts';
import { JournalMaterializer, type MaterializerOptions } from './materializer.ts';
import type { HeldPartition, SequencerTables } from './sequencer-tables.ts';
import type {
  Claim,
  CommitGroup,
  CommitHead,
  CommitOutcome,
  CommitRow,
  FollowedPartition,
  MoveStartResult,
  OffsetRange,
  OpenedPartition,
  OwnedPartition,
  PartitionToFollow,
  PartitionToOpen,
  RowLimits,
  RowRequest,
  Sequencer,
  SnapshotToSave,
  Span,
  StoredRow,
} from './sequencer.ts';

// FollowedJournal serves follower fetching (KIP-392). It reads another writer's commits directly from the
// journal, before they are materialized. Materializing them many times a second would double the write load
// of that writer's partitions.
//   materialized rows ...... next offset | [token 7: offsets 10 to 12] [token 9: offset 13] ...
//                                          journal rows, which this class tracks
//
// The class keeps the location of each journal row. It also keeps a row's prefetched bytes until the row is
// first read.
//
// Invariants:
// - Each poll reads the materialized rows and the journal from the same database snapshot, so there is no gap
//   between them.
// - An end offset is reported only once the data before it is as durable as an acknowledged write.

/**
 * The maximum number of bytes to prefetch per poll, across all partitions. Rows beyond this limit are fetched
 * on demand.
 */
const PREFETCH_BYTES = 4 * 1024 * 1024;

interface PendingRow extends CommitRow, JournalPosition {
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
    // If `logIds` includes a partition that the last poll did not cover, read the journal from the start
    // again. Commits that earlier polls have already seen may contain rows of that partition.
    const hasNewPartition = logIds.some((logId) => !this.#rows.has(logId));
    const fencingTokens = new Map(hasNewPartition ? [] : this.#fencingTokens);
    const { materialized, commits } = await this.#tables.follow(logIds, fencingTokens);
    const newRows: PendingRow[] = [];
    for (const { writer, fencingToken, rows } of commits) {
      fencingTokens.set(writer, fencingToken);
      for (const row of rows) newRows.push({ ...row, writer, fencingToken, bytes: undefined });
    }
    const rows = new Map<number, readonly PendingRow[]>();
    const ends = new Map<number, OffsetRange>();
    for (const [logId, { startOffset, nextOffset }] of materialized) {
      const known = hasNewPartition ? [] : this.#rows.get(logId)!;
      const candidates = [...known, ...newRows.filter((row) => row.logId === logId)];
      const remaining = candidates.filter(({ baseOffset }) => baseOffset >= nextOffset);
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
    const wanted = rows.filter((row) => row.object === undefined && (length += row.length) <= PREFETCH_BYTES);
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
  async rows(logId: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[] | undefined> {
    const pending = this.#rows.get(logId) ?? [];
    const first = pending.findIndex(({ nextOffset }) => nextOffset > offset);
    if (first === -1 || pending[first]!.baseOffset > offset) return undefined;
    let length = 0;
    const selected = pending.slice(first, first + limits.maxRows).filter((row) => {
      const isWanted = length < limits.maxBytes;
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
    // entry is gone, a merge might have replaced the object.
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

interface CachedPartition extends HeldPartition {
  nextOffset: number;
  /** The writer's fencing token at the time PostgreSQL returned this state. */
  readonly fencingToken: number;
}

export class FencedSequencer implements Sequencer {
  readonly #tables: SequencerTables;
  readonly #writer: string;
  readonly #held = new Map<number, CachedPartition>();
  /** This writer's current fencing token, or undefined while it is unknown. */
  #fencingToken: number | undefined;
  /**
   * The writer's fencing token as of the last `claim` call or, before any such call, as of the first
   * successful `open`. It is -1 until then.
   */
  #lastClaimToken = -1;
  readonly #followed: FollowedJournal;
  readonly materializer: JournalMaterializer;

  /** @param writer a new, unique ID for this process */
  constructor(
    tables: SequencerTables,
    writer: string,
    options: MaterializerOptions = { config: DEFAULT_CLUSTER_LOG_CONFIG },
  ) {
    this.materializer = new JournalMaterializer(tables, options);
    this.#tables = tables;
    this.#followed = new FollowedJournal(tables);
    this.#writer = writer;
  }

  async open(requested: readonly PartitionToOpen[]): Promise<readonly (OpenedPartition | undefined)[]> {
    const tables = this.#tables;
    await this.materializer.materializeAll(await tables.assign(this.#writer, requested));
    const { fencingToken, partitions } = await tables.open(this.#writer, requested);
    if (this.#lastClaimToken === -1 && partitions.some((found) => found !== undefined)) {
      // These are the writer's first partitions, so it has no commits yet.
      this.#lastClaimToken = fencingToken;
      this.#fencingToken = fencingToken;
    }
    for (const [i, found] of partitions.entries()) {
      if (found === undefined) continue;
      const { logId, claim, nextOffset } = found;
      if (fencingToken < this.#lastClaimToken) this.#held.delete(logId);
      else
        this.#held.set(logId, {
          logId,
          claim,
          nextOffset,
          leaderEpoch: requested[i]!.leaderEpoch,
          fencingToken,
        });
    }
    return partitions;
  }

  async claim(requested: readonly OwnedPartition[]): Promise<ReadonlyMap<number, Claim>> {
    await this.#tables.advanceFencingToken(this.#writer);
    // The first call also drops the known commits from memory, so that they are not uploaded later. The
    // second call finds a commit whose response was lost.
    await this.materializer.materializeOwn();
    await this.materializer.materializeUpTo({ writer: this.#writer, fencingToken: Number.MAX_SAFE_INTEGER });
    const { fencingToken, held } = await this.#tables.claim(this.#writer, requested);
    this.#fencingToken = fencingToken;
    this.#lastClaimToken = fencingToken;
    for (const [logId, known] of this.#held) if (known.fencingToken < fencingToken) this.#held.delete(logId);
    for (const partition of held)
      if (!this.#held.has(partition.logId)) this.#held.set(partition.logId, { ...partition, fencingToken });
    const claims = new Map<number, Claim>();
    for (const { logId, leaderEpoch } of requested) {
      const found = this.#held.get(logId);
      if (found?.leaderEpoch === leaderEpoch)
        claims.set(logId, { claim: found.claim, nextOffset: found.nextOffset });
    }
    return claims;
  }

  async commit(group: CommitGroup): Promise<CommitOutcome> {
    if (this.materializer.failure !== undefined) throw this.materializer.failure;
    if (this.materializer.isFull) await this.materializer.materializeOwn();
    const fencingToken = this.#fencingToken;
    const rejected =
      fencingToken === undefined ? group.heads.map(({ logId }) => logId) : this.#findRejected(group.heads);
    if (fencingToken === undefined || rejected.length === group.heads.length)
      return { lostObjects: [], rejected };
    const { objects } = group;
    const isRejected = ({ logId }: { readonly logId: number }): boolean => rejected.includes(logId);
    const [heads, rows] =
      rejected.length === 0
        ? [group.heads, group.rows]
        : [group.heads.filter((head) => !isRejected(head)), group.rows.filter((row) => !isRejected(row))];
    const write = { rows, objects, bytes: Buffer.concat(group.inline) };
    // The writer's fencing token is unknown until the response arrives, because PostgreSQL increments the
    // token only if the commit succeeds.
    this.#fencingToken = undefined;
    try {
      const { done, lostObjects } = await this.#tables.commit(this.#writer, fencingToken, write);
      if (!done) {
        if (lostObjects.length > 0) this.#fencingToken = fencingToken;
        return { lostObjects, rejected: group.heads.map(({ logId }) => logId) };
      }
    } catch (error) {
      if (error instanceof DatabaseError && error.code !== 'UNKNOWN') this.#fencingToken = fencingToken;
      throw error;
    }
    this.#fencingToken = fencingToken + 1;
    for (const { logId, nextOffset } of heads) {
      const held = this.#held.get(logId);
      if (held !== undefined) held.nextOffset = nextOffset;
    }
    this.materializer.track({ writer: this.#writer, fencingToken, ...write });
    return { lostObjects: [], rejected };
  }

  /**
   * Returns the log IDs of the partitions whose leader epoch, claim or base offset in the commit does not
   * match the cache.
   */
  #findRejected(heads: readonly CommitHead[]): number[] {
    const rejected: number[] = [];
    for (const { logId, leaderEpoch, claim, baseOffset } of heads) {
      const held = this.#held.get(logId);
      if (held?.leaderEpoch !== leaderEpoch || held.claim !== claim || held.nextOffset !== baseOffset)
        rejected.push(logId);
    }
    return rejected;
  }

  follow(logIds: readonly number[]): Promise<ReadonlyMap<number, OffsetRange>> {
    return this.#followed.poll(logIds);
  }

  isLeader(partition: OwnedPartition): Promise<boolean> {
    return this.#tables.isLeader(partition);
  }

  async rows(logId: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[]> {
    const request = { logId, offset, ...limits, maxInlineBytes: limits.maxBytes, isReadAhead: false };
    return (await this.rowsOfMany([request]))[0]!;
  }

  async rowsOfMany(requests: readonly RowRequest[]): Promise<readonly (readonly StoredRow[])[]> {
    const journalRows = await Promise.all(
      requests.map(async ({ logId, offset, maxRows, maxInlineBytes, isReadAhead }) => {
        const rows = await this.#followed.rows(logId, offset, { maxRows, maxBytes: maxInlineBytes });
        if (rows === undefined && !isReadAhead) await this.materializer.materializeOwnAt(logId, offset);
        return rows;
      }),
    );
    const remaining = requests.filter((_, i) => journalRows[i] === undefined);
    const found = (remaining.length === 0 ? [] : await this.#tables.rowsOfMany(remaining)).values();
    return journalRows.map((rows) => rows ?? found.next().value!);
  }

  async spans(logId: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    await this.materializer.materializeOwnAt(logId, offset);
    return this.#tables.spans(logId, offset, maxRows);
  }

  async findByTimestamp(logId: number, offset: number, timestamp: number): Promise<Span | undefined> {
    await this.materializer.materializeOwnAt(logId, Infinity);
    return this.#tables.findByTimestamp(logId, offset, timestamp);
  }

  async findMaxTimestamp(logId: number, offset: number): Promise<Span | undefined> {
    await this.materializer.materializeOwnAt(logId, Infinity);
    return this.#tables.findMaxTimestamp(logId, offset);
  }

  async moveStart(partition: OwnedPartition, offset: number): Promise<MoveStartResult | undefined> {
    await this.materializer.materializeOwnAt(partition.logId, offset);
    return this.#tables.moveStart(partition, offset);
  }

  async describe(
    requested: readonly PartitionToFollow[],
  ): Promise<readonly (FollowedPartition | undefined)[]> {
    await this.materializer.materializeAll();
    const found = await this.#tables.describe(requested);
    await this.#tables.awaitReplication();
    return found;
  }

  reserve(objects: readonly string[]): Promise<void> {
    return this.#tables.reserve(objects);
  }

  saveSnapshots(snapshots: readonly SnapshotToSave[]): Promise<void> {
    return this.#tables.saveSnapshots(snapshots);
  }

  aborted(
    logId: number,
    fromOffset: number,
    endOffset: number,
    upToOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    return this.#tables.aborted(logId, fromOffset, endOffset, upToOffset);
  }
}
