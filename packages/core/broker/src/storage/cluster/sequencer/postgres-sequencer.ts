// The PostgreSQL implementation of SequencerTables. See sequencer-tables.ts for the terms (writer, journal,
// claim), and statements.ts for the SQL. Each statement runs in its own transaction. The
// `turn` column holds a writer's fencing token.
//
// Invariants:
// - Rows are locked in the order documented with the journal schema, so statements of different processes
//   cannot deadlock.
// - Conditions are checked on locked rows, because a statement sees unlocked rows only as they were when it
//   started.
// - A statement whose result determines a partition's state also writes to that partition, because PostgreSQL
//   responds to a write only once the standby has it. A plain read could return data that is later lost in a
//   failover.
import { InternalLimit } from '@moldau/primitives';
import type { AbortedTransaction } from '../../aborted-transaction.ts';
import type { EpochEntry } from '../../leader-epoch-cache.ts';
import { partitionIdKey } from '../../partition-log.ts';
import type { Database, Queries, SqlValue } from '../../postgres/database.ts';
import {
  decodeEntries,
  encodeEntries,
  type JournalCommit,
  type JournalEntry,
  type JournalPosition,
  type JournalRange,
  type Materialization,
} from './journal.ts';
import { totalInlineLimit } from './sequencer-tables.ts';
import type {
  FollowResult,
  JournalWrite,
  JournalWriteResult,
  JournalWriters,
  MaterializeOutcome,
  OpenResult,
  SequencerTables,
  WriterState,
} from './sequencer-tables.ts';
import type {
  FollowedPartition,
  FoundRows,
  MoveStartResult,
  OffsetRange,
  OpenedPartition,
  OwnedPartition,
  PartitionToFollow,
  PartitionToOpen,
  RowLevel,
  RowRequest,
  SnapshotToSave,
  Span,
  StoredRow,
} from './sequencer.ts';
import {
  ABORTED,
  ADVANCE_FENCING_TOKEN,
  ASSIGN,
  AWAIT_REPLICATION,
  CLAIM,
  COMMIT,
  DESCRIBE,
  FIND_BY_TIMESTAMP,
  FOLLOW,
  IS_LEADER,
  JOURNAL,
  JOURNAL_ENDS,
  MATERIALIZE,
  MAX_TIMESTAMP,
  MOVE_START,
  OPEN,
  PAGE_END,
  PRUNE_INDEXES,
  READ_JOURNAL_BYTES,
  RESERVE,
  ROWS,
  SAVE_SNAPSHOTS,
  SPANS,
} from './statements.ts';

/** A result row of the statements that open or describe partitions. */
interface OpenedRow {
  readonly topic_id: string;
  readonly partition: number;
  readonly id: number;
  readonly claim: number;
  readonly start_offset: number;
  readonly next_offset: number;
  readonly bytes: number;
  readonly snapshot_offset: number | null;
  readonly epochs: string | null;
  readonly content: Uint8Array | null;
  readonly last_aborted: number | null;
}

interface ClaimRow {
  readonly turn: number;
  /** The log ID, or null if the writer holds no partitions. */
  readonly id: number | null;
  readonly leader_epoch: number;
  readonly claim: number;
  readonly next_offset: number;
}

interface JournalRow {
  readonly writer: string;
  readonly turn: number;
  /** Space-separated object IDs. */
  readonly objects: string;
  readonly entries: Uint8Array;
  /** The batch bytes that the commit stored in PostgreSQL, base64-encoded. */
  readonly bytes: string;
}

interface SpanRow {
  readonly base_offset: number;
  readonly next_offset: number;
  readonly max_timestamp: number;
  readonly length: number;
  readonly level: RowLevel;
}

interface BatchesRow extends SpanRow {
  /** The 1-based index of the request. */
  readonly request: number;
  readonly object_id: string | null;
  readonly position: number;
  /** The batches, base64-encoded. Null if they are in object storage, or exceed the query's limit. */
  readonly bytes: string | null;
  readonly parts: Uint8Array | null;
}

/**
 * A result row of FOLLOW. It holds either the offset range of a partition's rows in `batches`, or a commit
 * that is still in the journal.
 */
type FollowedRow =
  | {
      readonly writer: null;
      readonly id: number;
      readonly start_offset: number;
      readonly next_offset: number;
    }
  | {
      readonly writer: string;
      readonly turn: number;
      /** Space-separated object IDs. */
      readonly objects: string;
      /** The commit's rows (see `encodeEntries`), base64-encoded. */
      readonly entries: string;
    };

interface AbortedRow {
  readonly producer_id: number;
  readonly first_offset: number;
  readonly last_offset: number;
  readonly last_stable_offset: number;
}

/** The approximate maximum number of bytes that one `journal` call returns. */
export const JOURNAL_BYTES = new InternalLimit(
  'cluster.journal-page-bytes',
  8 * 1024 * 1024,
  [1, 5000, 30_000],
);

/** The bytes of a partition between two entries of its time index. */
export const TIME_INDEX_BYTES = new InternalLimit('cluster.time-index-bytes', 128 * 1024 * 1024, [1, 20]);
/** The maximum number of rows that one statement searches or deletes. */
const PAGE_ROWS = new InternalLimit('cluster.page-rows', 5000);
/**
 * A page of deleted rows also ends at this many inline bytes. The deletion writes each of their pages to the
 * WAL, and blocks the partition's materialization meanwhile.
 */
const PAGE_INLINE_BYTES = new InternalLimit('cluster.page-inline-bytes', 4 * 1024 * 1024, [1, 20]);

export class PostgresSequencer implements SequencerTables {
  readonly #database: Database;
  /** A dedicated connection for commits, so that they never wait for a connection from the pool. */
  readonly #commits: Queries & { close(): void };

  constructor(database: Database) {
    this.#database = database;
    this.#commits = database.ordered();
  }

  close(): void {
    this.#commits.close();
  }

  async assign(writer: string, requested: readonly PartitionToOpen[]): Promise<JournalWriters> {
    const [result] = await this.#database.query<{ writers: string[]; unopened: boolean }>(ASSIGN, [
      writer,
      ...toPartitionParams(requested),
    ]);
    return result!.unopened ? 'any' : result!.writers;
  }

  async open(writer: string, requested: readonly PartitionToOpen[]): Promise<OpenResult> {
    const rows = await this.#database.query<OpenedRow & { readonly turn: number }>(OPEN, [
      writer,
      ...toPartitionParams(requested),
    ]);
    return { fencingToken: rows[0]?.turn ?? 0, partitions: inRequestOrder(requested, rows) };
  }

  async describe(
    requested: readonly PartitionToFollow[],
  ): Promise<readonly (FollowedPartition | undefined)[]> {
    const topicIds = requested.map(({ topicId }) => topicId);
    const partitions = requested.map(({ partition }) => partition);
    return inRequestOrder(requested, await this.#database.query<OpenedRow>(DESCRIBE, [topicIds, partitions]));
  }

  async follow(logIds: readonly number[], fencingTokens: ReadonlyMap<string, number>): Promise<FollowResult> {
    const values = [logIds, [...fencingTokens.keys()], [...fencingTokens.values()]];
    const rows = await this.#database.query<FollowedRow>(FOLLOW, values);
    const wanted = new Set(logIds);
    const materialized = new Map<number, OffsetRange>();
    const commits: JournalCommit[] = [];
    for (const row of rows) {
      if (row.writer === null)
        materialized.set(row.id, { startOffset: row.start_offset, nextOffset: row.next_offset });
      else {
        const entries = decodeEntries(Buffer.from(row.entries, 'base64'), row.objects.split(' '), wanted);
        commits.push({ writer: row.writer, fencingToken: row.turn, rows: entries });
      }
    }
    return { materialized, commits };
  }

  async readJournalBytes(ranges: readonly JournalRange[]): Promise<readonly Uint8Array[] | undefined> {
    const rows = await this.#database.query<{ bytes: string }>(READ_JOURNAL_BYTES, [
      ranges.map(({ writer }) => writer),
      ranges.map(({ fencingToken }) => fencingToken),
      ranges.map(({ position }) => position),
      ranges.map(({ length }) => length),
    ]);
    if (rows.length < ranges.length) return undefined;
    return rows.map(({ bytes }) => Buffer.from(bytes, 'base64'));
  }

  async awaitReplication(): Promise<void> {
    await this.#database.query(AWAIT_REPLICATION);
  }

  async isLeader({ logId, leaderEpoch }: OwnedPartition): Promise<boolean> {
    const [result] = await this.#database.query<{ led: boolean }>(IS_LEADER, [logId, leaderEpoch]);
    return result!.led;
  }

  async advanceFencingToken(writer: string): Promise<void> {
    await this.#database.query(ADVANCE_FENCING_TOKEN, [writer]);
  }

  async claim(writer: string, requested: readonly OwnedPartition[]): Promise<WriterState> {
    const rows = await this.#database.query<ClaimRow>(CLAIM, [
      writer,
      requested.map(({ logId }) => logId),
      requested.map(({ leaderEpoch }) => leaderEpoch),
    ]);
    const held = rows.flatMap(({ id, leader_epoch, claim, next_offset }) =>
      id === null ? [] : [{ logId: id, leaderEpoch: leader_epoch, claim, nextOffset: next_offset }],
    );
    return { fencingToken: rows[0]!.turn, held };
  }

  async journalEnds(): Promise<readonly JournalPosition[]> {
    const rows = await this.#database.query<{ writer: string; turn: number }>(JOURNAL_ENDS);
    return rows.map((row) => ({ writer: row.writer, fencingToken: row.turn }));
  }

  async journal(upTo: JournalPosition): Promise<readonly JournalEntry[]> {
    const rows = await this.#database.query<JournalRow>(JOURNAL, [
      upTo.writer,
      upTo.fencingToken,
      JOURNAL_BYTES.value,
    ]);
    return rows.map(({ writer, turn: fencingToken, objects, entries, bytes }) => ({
      writer,
      fencingToken,
      rows: decodeEntries(entries, objects.split(' ')),
      bytes: Buffer.from(bytes, 'base64'),
    }));
  }

  async materialize({
    positions,
    heads,
    rows,
    inline,
    object: newObject,
  }: Materialization): Promise<MaterializeOutcome> {
    const maxTimestamps = new Map<number, number>();
    for (const { logId, maxTimestamp } of rows)
      maxTimestamps.set(logId, Math.max(maxTimestamp, maxTimestamps.get(logId) ?? -1));
    const [result] = await this.#database.query<{ outcome: MaterializeOutcome }>(MATERIALIZE, [
      positions[0]!.writer,
      positions.map(({ fencingToken }) => fencingToken),
      heads.map(({ logId }) => logId),
      heads.map(({ baseOffset }) => baseOffset),
      heads.map(({ nextOffset }) => nextOffset),
      heads.map(({ offsets }) => offsets),
      heads.map(({ length }) => length),
      rows.map(({ logId }) => logId),
      rows.map(({ baseOffset }) => baseOffset),
      rows.map(({ nextOffset }) => nextOffset),
      rows.map(({ maxTimestamp }) => maxTimestamp),
      rows.map(({ object }) => object ?? null),
      rows.map(({ position }) => position),
      rows.map(({ length }) => length),
      Buffer.concat(inline),
      rows.map(({ parts }) => (parts === undefined ? null : Buffer.from(parts).toString('hex'))),
      newObject === undefined ? [] : [newObject],
      heads.map(({ logId }) => maxTimestamps.get(logId) ?? -1),
      TIME_INDEX_BYTES.value,
      rows.map(({ level }) => level),
    ]);
    return result!.outcome;
  }

  async reserve(objects: readonly string[]): Promise<void> {
    await this.#database.query(RESERVE, [objects]);
  }

  async commit(
    writer: string,
    fencingToken: number,
    { rows, objects, objectSizes, bytes }: JournalWrite,
  ): Promise<JournalWriteResult> {
    const [result] = await this.#commits.query<{ done: boolean; lost: string | null }>(COMMIT, [
      writer,
      fencingToken,
      objects,
      encodeEntries(rows, objects),
      bytes,
      objectSizes,
    ]);
    return { done: result!.done, lostObjects: result!.lost?.split(' ') ?? [] };
  }

  async rowsOfMany(requests: readonly RowRequest[]): Promise<readonly FoundRows[]> {
    const rows = await this.#database.query<BatchesRow>(ROWS, [
      requests.map(({ logId }) => logId),
      requests.map(({ offset }) => offset),
      requests.map(({ maxRows }) => maxRows),
      requests.map(({ maxBytes }) => maxBytes),
      requests.map(({ maxInlineBytes }) => maxInlineBytes),
      totalInlineLimit(requests),
    ]);
    const found = requests.map((): StoredRow[] => []);
    const cutShort = new Set<number>();
    for (const row of rows) {
      if (row.object_id === null && row.bytes === null) cutShort.add(row.request - 1);
      if (cutShort.has(row.request - 1)) continue;
      found[row.request - 1]!.push({
        ...toSpan(row),
        object: row.object_id ?? undefined,
        position: row.position,
        bytes: row.bytes === null ? undefined : Buffer.from(row.bytes, 'base64'),
        parts: row.parts ?? undefined,
      });
    }
    return found.map((list, i) => (list.length === 0 && cutShort.has(i) ? 'skipped' : list));
  }

  async saveSnapshots(snapshots: readonly SnapshotToSave[]): Promise<void> {
    const contents = snapshots.map(({ content }) => content ?? new Uint8Array(0));
    let end = 0;
    const positions = contents.map(({ length }) => (end += length) - length);
    await this.#database.query(SAVE_SNAPSHOTS, [
      snapshots.map(({ logId }) => logId),
      snapshots.map(({ offset }) => offset),
      snapshots.map(({ epochs }) => formatEpochs(epochs)),
      positions,
      snapshots.map(({ content }) => content?.length ?? null),
      Buffer.concat(contents),
      ...toAbortedParams(snapshots),
    ]);
  }

  async aborted(
    logId: number,
    fromOffset: number,
    endOffset: number,
    upToOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    const rows = await this.#database.query<AbortedRow>(ABORTED, [logId, fromOffset, endOffset, upToOffset]);
    return rows.map((row) => ({
      producerId: row.producer_id,
      firstOffset: row.first_offset,
      lastOffset: row.last_offset,
      lastStableOffset: row.last_stable_offset,
    }));
  }

  async spans(logId: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    return (await this.#database.query<SpanRow>(SPANS, [logId, offset, maxRows])).map(toSpan);
  }

  async findByTimestamp(logId: number, offset: number, timestamp: number): Promise<Span | undefined> {
    for (let from = offset; ;) {
      const values = [logId, from, timestamp, PAGE_ROWS.value];
      const [row] = await this.#database.query<SpanRow>(FIND_BY_TIMESTAMP, values);
      if (row === undefined || row.max_timestamp >= timestamp) return row && toSpan(row);
      from = row.next_offset;
    }
  }

  async findMaxTimestamp(logId: number, offset: number): Promise<Span | undefined> {
    const [partition] = await this.#database.query<{ max_timestamp: number }>(MAX_TIMESTAMP, [logId]);
    if (partition === undefined || partition.max_timestamp < 0) return undefined;
    let largest = await this.findByTimestamp(logId, offset, partition.max_timestamp);
    if (largest !== undefined) return largest;
    // The record with the largest timestamp so far is deleted, or before `offset`.
    for (let from = offset; ;) {
      const page = await this.spans(logId, from, PAGE_ROWS.value);
      for (const span of page) if (span.maxTimestamp > (largest?.maxTimestamp ?? -1)) largest = span;
      if (page.length < PAGE_ROWS.value) return largest;
      from = page.at(-1)!.nextOffset;
    }
  }

  /** Moves in steps, each of which leaves a valid log. A failure can therefore leave a partial advance. */
  async moveStart(
    { logId, leaderEpoch }: OwnedPartition,
    offset: number,
  ): Promise<MoveStartResult | undefined> {
    const database = this.#database;
    const limit = PAGE_ROWS.value;
    for (;;) {
      const [pruned] = await database.query<{ count: number }>(PRUNE_INDEXES, [
        logId,
        leaderEpoch,
        offset,
        limit,
      ]);
      if (pruned === undefined) return undefined;
      if (pruned.count < limit) break;
    }
    for (;;) {
      const page = [logId, offset, limit, PAGE_INLINE_BYTES.value];
      const [end] = await database.query<{ base_offset: number }>(PAGE_END, page);
      const values = [logId, leaderEpoch, end?.base_offset ?? offset];
      const [row] = await database.query<{ start_offset: number; freed_bytes: number }>(MOVE_START, values);
      if (row === undefined) return undefined;
      if (end === undefined) return { startOffset: row.start_offset, freedBytes: row.freed_bytes };
    }
  }
}

function toPartitionParams(requested: readonly PartitionToOpen[]): SqlValue[] {
  return [
    requested.map(({ topicId }) => topicId),
    requested.map(({ partition }) => partition),
    requested.map(({ leaderEpoch }) => leaderEpoch),
  ];
}

function toSpan(row: SpanRow): Span {
  return {
    baseOffset: row.base_offset,
    nextOffset: row.next_offset,
    maxTimestamp: row.max_timestamp,
    length: row.length,
    level: row.level,
  };
}

function toAbortedParams(snapshots: readonly SnapshotToSave[]): number[][] {
  const all = snapshots.flatMap(({ logId, aborted }) => aborted.map((entry) => ({ logId, ...entry })));
  return [
    all.map(({ logId }) => logId),
    all.map(({ lastOffset }) => lastOffset),
    all.map(({ firstOffset }) => firstOffset),
    all.map(({ producerId }) => producerId),
    all.map(({ lastStableOffset }) => lastStableOffset),
  ];
}

/** Returns one result per requested partition, in request order. */
function inRequestOrder(
  requested: readonly PartitionToFollow[],
  rows: readonly OpenedRow[],
): readonly (OpenedPartition | undefined)[] {
  const found = new Map(
    rows.map((row) => [partitionIdKey({ topicId: row.topic_id, partition: row.partition }), row]),
  );
  return requested.map((id) => {
    const row = found.get(partitionIdKey(id));
    return row === undefined ? undefined : toOpenedPartition(row);
  });
}

function toOpenedPartition(row: OpenedRow): OpenedPartition {
  return {
    logId: row.id,
    claim: row.claim,
    startOffset: row.start_offset,
    nextOffset: row.next_offset,
    sizeInBytes: row.bytes,
    abortedEnd: (row.last_aborted ?? -1) + 1,
    snapshot:
      row.snapshot_offset === null
        ? undefined
        : {
            offset: row.snapshot_offset,
            epochs: parseEpochs(row.epochs ?? ''),
            content: row.content ?? undefined,
          },
  };
}

/** Formats `epoch:startOffset` pairs, such as `3:0 7:1500`. */
function formatEpochs(epochs: readonly EpochEntry[]): string {
  return epochs.map(({ epoch, startOffset }) => `${epoch}:${startOffset}`).join(' ');
}

function parseEpochs(text: string): EpochEntry[] {
  return text
    .split(' ')
    .filter((entry) => entry !== '')
    .map((entry) => {
      const [epoch, startOffset] = entry.split(':');
      return { epoch: Number(epoch), startOffset: Number(startOffset) };
    });
}
