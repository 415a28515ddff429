// The database operations that FencedSequencer uses. They are implemented by PostgreSQL and by an in-memory
// simulation.
// - A writer is one run of a broker process. Its fencing token (the `turn` column) advances with each commit.
//   The token also advances when one of the writer's partitions moves to another writer, changes leader epoch
//   or is deleted.
// - A claim is a per-partition counter. Renewing it invalidates earlier commit attempts for that partition.
// - The journal is the table that receives each commit as one entry. Materializing an entry moves it into
//   per-partition rows of the table `batches`. Until then, queries for rows do not see the commit.
// Invariants:
// - A commit has no effect unless it presents the writer's current fencing token.
// - A partition has one writer at a time.
import type {
  JournalCommit,
  JournalEntry,
  JournalPosition,
  JournalRange,
  Materialization,
} from './journal.ts';
import type {
  CommitRow,
  OffsetRange,
  OpenedPartition,
  OwnedPartition,
  PartitionToOpen,
  RowRequest,
  Sequencer,
} from './sequencer.ts';

/**
 * The writers that can have journal entries for some partitions. A writer materializes the entries of its
 * predecessors before it opens a partition, so only the previous writer can have any. If that writer is not
 * known to have opened the partition, `any` writer can.
 */
export type JournalWriters = readonly string[] | 'any';

export interface SequencerTables extends Omit<Sequencer, 'open' | 'claim' | 'commit' | 'follow' | 'rows'> {
  /**
   * Assigns the partitions to this writer and fences their previous writers. Returns the writers whose
   * journal entries can contain the partitions.
   */
  assign(writer: string, requested: readonly PartitionToOpen[]): Promise<JournalWriters>;
  /**
   * Renews the claims of the requested partitions that are assigned to this writer, and returns the state of
   * those partitions. The caller must first materialize the entries of the writers that `assign` returned.
   */
  open(writer: string, requested: readonly PartitionToOpen[]): Promise<OpenResult>;
  /** Advances the writer's fencing token, so that no commit sent earlier can still succeed. */
  advanceFencingToken(writer: string): Promise<void>;
  /**
   * Renews the claims of the given partitions, and returns the state of all partitions that the writer holds.
   */
  claim(writer: string, requested: readonly OwnedPartition[]): Promise<WriterState>;
  /** Commits rows by writing them to the journal. */
  commit(writer: string, fencingToken: number, rows: JournalWrite): Promise<JournalWriteResult>;
  /** Returns the position of each writer's last commit in the journal. */
  journalEnds(): Promise<readonly JournalPosition[]>;
  /** Returns a page of the writer's oldest journal entries, in order, up to and including `upTo`. */
  journal(upTo: JournalPosition): Promise<readonly JournalEntry[]>;
  /** Atomically replaces journal entries with rows of the `batches` table. */
  materialize(materialization: Materialization): Promise<MaterializeOutcome>;
  /**
   * Returns each partition's materialized offset range, and the new journal commits of the partitions'
   * writers. Both come from one database snapshot.
   *
   * @param fencingTokens the last fencing token seen from each writer. Only later commits are returned.
   */
  follow(logIds: readonly number[], fencingTokens: ReadonlyMap<string, number>): Promise<FollowResult>;
  /**
   * Returns the bytes of each range, or undefined if any of the ranges has been materialized and is no longer
   * in the journal.
   */
  readJournalBytes(ranges: readonly JournalRange[]): Promise<readonly Uint8Array[] | undefined>;
  /** Resolves once everything read so far would survive a PostgreSQL failover. */
  awaitReplication(): Promise<void>;
}

export interface FollowResult {
  /** The offset range of each partition's materialized rows. Deleted partitions are omitted. */
  readonly materialized: ReadonlyMap<number, OffsetRange>;
  /** The new commits, in fencing token order. They contain only the rows of the requested partitions. */
  readonly commits: readonly JournalCommit[];
}

/**
 * The result of `materialize`:
 * - `done`: success. Rows of deleted partitions were skipped.
 * - `changed`: another process has materialized some of the entries, or the new object was marked for
 *   deletion.
 * - `broken`: the new rows do not start at a partition's end offset, which means that the database is
 *   inconsistent.
 */
export type MaterializeOutcome = 'done' | 'changed' | 'broken';

export interface OpenResult {
  /** The writer's fencing token when the partitions were opened. */
  readonly fencingToken: number;
  readonly partitions: readonly (OpenedPartition | undefined)[];
}

export interface WriterState {
  readonly fencingToken: number;
  readonly held: readonly HeldPartition[];
}

export interface HeldPartition extends OwnedPartition {
  readonly claim: number;
  readonly nextOffset: number;
}

export interface JournalWrite {
  readonly rows: readonly CommitRow[];
  readonly objects: readonly string[];
  readonly objectSizes: readonly number[];
  /** The concatenated bytes of the rows that are stored in PostgreSQL instead of in an object. */
  readonly bytes: Uint8Array;
}

export interface JournalWriteResult {
  /**
   * False if nothing was committed. Either the fencing token is stale, or the reservations of the object IDs
   * in `lostObjects` are no longer valid.
   */
  readonly done: boolean;
  readonly lostObjects: readonly string[];
}

/**
 * Returns the soft limit on the inline bytes of one `rowsOfMany` call. Each request may exceed its own limit
 * by a row, and a row can have megabytes.
 */
export function totalInlineLimit(requests: readonly RowRequest[]): number {
  return 2 * requests.reduce((sum, { maxInlineBytes }) => sum + maxInlineBytes, 0);
}
