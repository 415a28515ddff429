// Merges the many small rows that commits create into a few large rows per partition, in the background. A
// row of the PostgreSQL table `batches` covers consecutive batches of one partition. Its bytes are either
// stored in the row ("inline") or in object storage. Its level is 0 when it is new, 1 when merged and 2 when
// compacted.
//
//   before:  object a: [p1][p2][p3]   object b: [p1][p3]   inline: [p2][p2]
//   after:   one object: [p1 p1][p2 p2 p2][p3 p3], with one row per partition
//
// An active partition is merged once it has enough small rows. An idle partition is merged with fewer rows,
// because its rows would otherwise stay scattered forever.
//
// Input is read with one request per range of an object, not one per row. A crash leaves the log unchanged.
// At worst it leaves an orphaned object, which the garbage collector removes.
//
// A merge takes the small rows from recent commits. Working backwards, it then adds each preceding merged row
// that is no larger than the total selected so far. Data is therefore rewritten only when its row at least
// doubles in size, and a partition has only a few rows below the maximum size.
//
//   [32 MB][32 MB][ 9 MB ][2 MB][30 KB][1][1][1][1][1]...     1 = a row from one commit
//                               ^------ merged into one ----^
//
// Invariants:
// - Memory use is limited to one merge: `mergedMaxBytes` plus the gaps read between rows.
// - Every batch is verified before its source row is deleted.
import { forEachConcurrent, InternalLimit } from '@moldau/primitives';
import { batchSizeInBytes } from '@moldau/protocol/records';
import { type Clock, type ObjectStore, ObjectStoreError, type Timer } from '@moldau/runtime';
import { Throttler } from '../../compaction/throttler.ts';
import { type LogConfig, LogError, type StorageLogger } from '../../partition-log.ts';
import type { StorageMetrics } from '../../storage-metrics.ts';
import type { PartitionBatches } from '../bound-checksum.ts';
import { type ObjectIdAllocator, objectKey, writeObject } from '../object-ids.ts';
import { coalesce } from '../read/range-downloader.ts';
import { fetchVerifiedRow } from '../read/row-verification.ts';
import { RowPartsBuilder } from '../row-parts.ts';
import { type Maintenance, MAX_UNMERGED, type ReplacingRow, type UnmergedRow } from './maintenance.ts';

const IDLE_MIN_ROWS = 4;
/** Rows above this size are already efficient to read. */
const SMALL_ROW_BYTES = new InternalLimit('cluster.small-row-bytes', 1024 * 1024, [200, 2000]);

export interface MergeLimits {
  /** The maximum size of a merged row. */
  readonly mergedMaxBytes: number;
  /** The minimum number of rows that triggers a merge. */
  readonly mergeMinRows: number;
  /** Merged rows up to this size stay in PostgreSQL. */
  readonly mergedInlineMaxBytes: number;
}

type Rows = readonly UnmergedRow[];

/** Limits the rows that a small `segment.ms` keeps apart within one retention time. */
const MAX_PERIODS = 1000;

const totalRowBytes = (rows: Rows): number => rows.reduce((sum, { length }) => sum + length, 0);

const READ_CONCURRENCY = new InternalLimit('cluster.merge-reads', 4, [1]);
/**
 * The maximum number of inline bytes per query. Parsing a PostgreSQL response blocks the event loop, so
 * responses are kept small to let commits run between them.
 */
const INLINE_BYTES_PER_QUERY = new InternalLimit('cluster.merge-inline-bytes', 512 * 1024, [1, 500]);

/** The log of one partition, as the merger sees it. */
export interface MergeMember {
  readonly logId: number;
  readonly leaderEpoch: number;
  readonly name: string;
  readonly firstOffset: number;
  readonly inactive: boolean;
  readonly config: LogConfig;
  /** An estimate of the number of rows committed since the last merge. */
  unmergedRows: number;
  /**
   * The number of bytes committed since the partition's last idle merge, which is a merge triggered by
   * inactivity.
   */
  bytesSinceIdleMerge: number;
}

export interface MergerDeps {
  readonly clock: Clock;
  /**
   * Moves recent commits from the journal (the table that receives all commits first) into per-partition
   * rows. Called before each merge pass.
   */
  readonly materializer: { materializeInBackground(): Promise<void>; stop(): void };
  readonly maintenance: Maintenance;
  readonly objects: ObjectStore;
  readonly ids: ObjectIdAllocator;
  readonly metrics: StorageMetrics;
  readonly logger: StorageLogger | undefined;
  readonly config: MergeLimits & { readonly mergeIntervalMs: number };
  members(): Iterable<MergeMember>;
}

const PARTITIONS_PER_QUERY = new InternalLimit('cluster.merge-partitions', 100);
/**
 * Limits the merge rounds for each group of PARTITIONS_PER_QUERY partitions, so that busy partitions cannot
 * starve the others.
 */
const MAX_ROUNDS = new InternalLimit('cluster.merge-rounds', 100);
/**
 * A partition counts as idle only if at least this many bytes were committed since its last idle merge.
 * Otherwise a low-traffic partition would be merged after every pause.
 */
const IDLE_MIN_BYTES = new InternalLimit('cluster.idle-merge-bytes', 128 * 1024, [1, 2000]);

/** The rows of one partition that are merged into one row. */
interface MergeRun {
  readonly member: MergeMember;
  readonly rows: readonly UnmergedRow[];
  readonly length: number;
}

export class Merger {
  readonly #deps: MergerDeps;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  /** Each partition's `bytesSinceIdleMerge` at the previous call of `run`. */
  readonly #lastSeenBytes = new WeakMap<MergeMember, number>();
  /** For each partition, the offset before which rows are no longer considered for merging. */
  readonly #skipBefore = new WeakMap<MergeMember, number>();
  #stopped = false;
  /** The number of rows that merges have eliminated. Used by tests and metrics. */
  mergedRows = 0;

  constructor(deps: MergerDeps) {
    this.#deps = deps;
    this.#schedule();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#deps.materializer.stop();
    await this.#running;
  }

  #schedule(): void {
    this.#timer = this.#deps.clock.setTimer(this.#deps.config.mergeIntervalMs, () => {
      this.#running = this.run()
        .catch((error: unknown) => {
          this.#deps.metrics.maintenanceFailures.merge += 1;
          this.#deps.logger?.warn(
            { event: 'storage.merge_failed', err: error },
            'row merge failed, will retry',
          );
        })
        .finally(() => {
          this.#running = undefined;
          if (!this.#stopped) this.#schedule();
        });
    });
  }

  /**
   * Merges rows until no partition has enough rows to merge. A failure loses no data.
   * @throws DatabaseError, ObjectStoreError or LogError
   */
  async run(): Promise<void> {
    const { materializer, config } = this.#deps;
    await materializer.materializeInBackground();
    // Sort by log ID, because that is the order of the partitions within an object.
    const all = [...this.#deps.members()].sort((a, b) => a.logId - b.logId);
    const idle = all.filter((member) => this.#sampleIdleness(member));
    await this.#mergeAll(idle, true);
    for (const member of idle) member.bytesSinceIdleMerge -= this.#lastSeenBytes.get(member)!;
    const due = all.filter(({ unmergedRows }) => unmergedRows >= config.mergeMinRows);
    await this.#mergeAll(due, false);
  }

  #sampleIdleness(member: MergeMember): boolean {
    const before = this.#lastSeenBytes.get(member);
    this.#lastSeenBytes.set(member, member.bytesSinceIdleMerge);
    return before === member.bytesSinceIdleMerge && before >= IDLE_MIN_BYTES.value;
  }

  async #mergeAll(due: readonly MergeMember[], areIdle: boolean): Promise<void> {
    for (let from = 0; from < due.length; from += PARTITIONS_PER_QUERY.value) {
      let members = due.slice(from, from + PARTITIONS_PER_QUERY.value);
      const attempted = new Map<MergeMember, number>();
      for (let round = 0; round < MAX_ROUNDS.value && members.length > 0 && !this.#stopped; round++) {
        const { runs, revisit } = await this.#plan(members, areIdle);
        // If the same rows are selected again, the previous merge had no effect, for example because the
        // leader changed.
        const stuck = new Set(
          runs.filter((run) => attempted.get(run.member) === runEndOffset(run)).map(({ member }) => member),
        );
        for (const run of runs) attempted.set(run.member, runEndOffset(run));
        members = revisit.filter((member) => !stuck.has(member));
        const fresh = runs.filter(({ member }) => !stuck.has(member));
        for (const group of packBySize(fresh, this.#deps.config.mergedMaxBytes))
          await this.#mergeIntactRuns(group);
      }
    }
  }

  /**
   * Selects the rows to merge in each partition. `revisit` lists the partitions that might have more rows to
   * merge.
   */
  async #plan(
    members: readonly MergeMember[],
    areIdle: boolean,
  ): Promise<{ runs: MergeRun[]; revisit: MergeMember[] }> {
    const { maintenance, config } = this.#deps;
    const requested = members.map((member) => ({
      logId: member.logId,
      fromOffset: this.#skipBefore.get(member) ?? 0,
    }));
    const found = Map.groupBy(await maintenance.listUnmerged(requested), ({ logId }) => logId);
    const runs: MergeRun[] = [];
    const revisit: MergeMember[] = [];
    for (const member of members.filter(({ inactive }) => !inactive)) {
      const partitionRows = found.get(member.logId) ?? [];
      const rows = rowsToMerge(
        partitionRows,
        config,
        areIdle,
        mergePeriods(member.config, this.#deps.clock.now()),
      );
      const isComplete = partitionRows.length < MAX_UNMERGED.value;
      if (rows !== undefined) runs.push({ member, rows, length: totalRowBytes(rows) });
      else if (isComplete) member.unmergedRows = 0;
      else this.#skipBefore.set(member, partitionRows.at(-config.mergeMinRows)!.baseOffset);
      if (rows !== undefined || !isComplete) revisit.push(member);
    }
    return { runs, revisit };
  }

  /**
   * Merges each MergeRun, except a run that contains a missing or corrupt row. All rows of such a run are
   * skipped from then on. Otherwise they would block all later merges of the partition, and the partition's
   * inline rows would accumulate in PostgreSQL.
   */
  async #mergeIntactRuns(runs: readonly MergeRun[]): Promise<void> {
    if (this.#stopped) return;
    try {
      await this.#merge(runs);
    } catch (error) {
      if (!isCorruptOrMissing(error)) throw error;
      if (runs.length > 1) {
        for (const run of runs) await this.#mergeIntactRuns([run]);
        return;
      }
      const { member, rows } = runs[0]!;
      // This is not corruption if retention has just deleted the rows.
      if (rows[0]!.nextOffset <= member.firstOffset) return;
      this.#skipBefore.set(member, rows.at(-1)!.nextOffset);
      this.#deps.logger?.warn(
        { event: 'storage.merge_skipped', partition: member.name, err: error },
        'skipped merging rows because one of them is unreadable',
      );
    }
  }

  async #merge(runs: readonly MergeRun[]): Promise<void> {
    const { maintenance, objects, ids, config } = this.#deps;
    const sources = await readSources(
      runs.flatMap(({ rows }) => rows),
      { maintenance, objects },
    );
    if (sources === undefined) return;
    const inline: Uint8Array[] = [];
    const body: PartitionBatches[] = [];
    const inlineEnd = { bytes: 0 };
    const bodyEnd = { bytes: 0 };
    const needsObject = ({ length }: MergeRun): boolean => length > config.mergedInlineMaxBytes;
    const id = runs.some(needsObject) ? await ids.allocate() : undefined;
    const object = id?.id;
    const replacing: ReplacingRow[] = [];
    const throttler = new Throttler(this.#deps.clock, () => Infinity);
    for (const run of runs) {
      const partition = run.member.logId;
      const [target, end] = needsObject(run) ? [[], bodyEnd] : [inline, inlineEnd];
      if (needsObject(run)) body.push({ partition, buffers: target });
      const rowParts = new RowPartsBuilder();
      for (const row of run.rows) {
        // Verifying checksums is CPU-heavy, so yield to produce and fetch requests.
        await throttler.yieldIfNeeded();
        const { bytes, starts } = await fetchVerifiedRow(this.#deps, partition, row, sources.get(row));
        for (const at of starts) rowParts.add(bytes, at, batchSizeInBytes(bytes, at));
        target.push(bytes);
      }
      replacing.push({
        logId: run.member.logId,
        leaderEpoch: run.member.leaderEpoch,
        baseOffset: run.rows[0]!.baseOffset,
        nextOffset: run.rows.at(-1)!.nextOffset,
        maxTimestamp: rowParts.maxTimestamp,
        object: needsObject(run) ? object : undefined,
        position: end.bytes,
        length: run.length,
        replaces: run.rows.length,
        level: 1,
        parts: rowParts.encode(),
      });
      end.bytes += run.length;
    }
    if (id !== undefined) await writeObject(objects, ids, id, body);
    if ((await maintenance.replace({ rows: replacing, inline, object })) === 'done')
      this.mergedRows += replacing.reduce((sum, { replaces }) => sum + replaces - 1, 0);
  }
}

const runEndOffset = ({ rows }: MergeRun): number => rows.at(-1)!.nextOffset;

const isCorruptOrMissing = (error: unknown): boolean =>
  (error instanceof ObjectStoreError && error.code === 'NOT_FOUND') ||
  (error instanceof LogError && error.code === 'CORRUPT');

/**
 * Returns a function that maps a timestamp to its period. Rows of different periods are not merged, because a
 * row expires only with its newest record. A period lasts `segment.ms`, but at most `retention.ms`.
 */
function mergePeriods(
  { deletes, retentionMs, segmentMs }: Pick<LogConfig, 'deletes' | 'retentionMs' | 'segmentMs'>,
  nowMs: number,
): (timestamp: number) => number {
  if (!deletes || retentionMs < 0) return () => 0;
  const periodMs = Math.max(Math.min(segmentMs, retentionMs), retentionMs / MAX_PERIODS, 1);
  const clamp = (timestamp: number): number => Math.min(Math.max(timestamp, nowMs - retentionMs), nowMs);
  return (timestamp) => Math.floor(clamp(timestamp) / periodMs);
}

/**
 * Returns the next rows of one partition to merge, or undefined if there are none.
 * @param rows the partition's rows in offset order, so merged rows come first
 * @param isIdle true if the partition is no longer being written, so waiting for more rows is pointless
 * @param periodOf see `mergePeriods`
 */
export function rowsToMerge(
  rows: Rows,
  limits: MergeLimits,
  isIdle = false,
  periodOf: (timestamp: number) => number = () => 0,
): Rows | undefined {
  // A row cannot expire before the rows that precede it, so periods never decrease.
  let latest = -Infinity;
  const periods = Map.groupBy(rows, (row) => (latest = Math.max(latest, periodOf(row.maxTimestamp))));
  const lastMergedOffset = rows.findLast(({ level }) => level > 0)?.baseOffset ?? -1;
  for (const [period, periodRows] of periods) {
    if (periodRows.at(-1)!.baseOffset <= lastMergedOffset) continue;
    const chosen = chooseRows(periodRows, limits, isIdle || period < latest);
    if (chosen !== undefined) return chosen;
  }
  return undefined;
}

function chooseRows(rows: Rows, limits: MergeLimits, isIdle: boolean): Rows | undefined {
  const firstUnmerged = rows.findLastIndex(({ level }) => level > 0) + 1;
  for (let from = firstUnmerged; from < rows.length; from++) {
    const fitting = fittingFrom(rows, from, limits);
    const hasEnoughRows = fitting.length >= limits.mergeMinRows;
    const mayGrow = !isIdle && from + fitting.length === rows.length;
    if (!hasEnoughRows && mayGrow) return undefined;
    const chosen = hasEnoughRows ? fitting : chooseFromShortRun(fitting, limits, isIdle);
    if (chosen === undefined) continue;
    return from === firstUnmerged ? includeEarlierRows(rows.slice(0, from), chosen, limits) : chosen;
  }
  return undefined;
}

function fittingFrom(rows: Rows, from: number, { mergedMaxBytes }: MergeLimits): Rows {
  let to = from;
  for (let bytes = 0; to < rows.length && bytes + rows[to]!.length <= mergedMaxBytes; to++)
    bytes += rows[to]!.length;
  return rows.slice(from, to);
}

/**
 * Chooses the rows to merge from a sequence that will never grow to `mergeMinRows` rows. Only the rows before
 * the first large row (see `SMALL_ROW_BYTES`) are considered. They are merged in either of these cases:
 *
 * - Their inline bytes exceed `mergedInlineMaxBytes`.
 * - The partition is idle, and there are at least `IDLE_MIN_ROWS` such rows.
 */
function chooseFromShortRun(
  rows: Rows,
  { mergedInlineMaxBytes }: MergeLimits,
  isIdle: boolean,
): Rows | undefined {
  const firstLarge = rows.findIndex(({ length }) => length > SMALL_ROW_BYTES.value);
  const small = firstLarge === -1 ? rows : rows.slice(0, firstLarge);
  const inlineBytes = totalRowBytes(small.filter(({ object }) => object === undefined));
  return inlineBytes > mergedInlineMaxBytes || (isIdle && small.length >= IDLE_MIN_ROWS) ? small : undefined;
}

function includeEarlierRows(earlier: Rows, chosen: Rows, { mergedMaxBytes }: MergeLimits): Rows {
  let bytes = totalRowBytes(chosen);
  let first = earlier.length;
  for (; first > 0; first--) {
    const { length, level } = earlier[first - 1]!;
    // Never merge compacted rows with uncompacted ones.
    if (level === 2 || length > bytes || bytes + length > mergedMaxBytes) break;
    bytes += length;
  }
  return [...earlier.slice(first), ...chosen];
}

/**
 * Splits `items` into consecutive groups of at most `maxBytes`. An item larger than that forms its own group.
 */
export function packBySize<Item extends { readonly length: number }>(
  items: readonly Item[],
  maxBytes: number,
): Item[][] {
  const packs: Item[][] = [];
  let bytes = Infinity;
  for (const item of items) {
    if (bytes + item.length > maxBytes) {
      packs.push([]);
      bytes = 0;
    }
    packs.at(-1)!.push(item);
    bytes += item.length;
  }
  return packs;
}

/**
 * Reads the input rows of a merge from PostgreSQL and object storage. Rows that are close together in one
 * object are read with one request.
 *
 * Returns the bytes of each row, or undefined if a row was replaced concurrently.
 *
 * @throws DatabaseError or ObjectStoreError
 */
async function readSources(
  rows: readonly UnmergedRow[],
  { maintenance, objects }: { readonly maintenance: Maintenance; readonly objects: ObjectStore },
): Promise<ReadonlyMap<UnmergedRow, Uint8Array> | undefined> {
  const found = new Map<UnmergedRow, Uint8Array>();
  const inline = rows.filter(({ object }) => object === undefined);
  for (const group of packBySize(inline, INLINE_BYTES_PER_QUERY.value)) {
    const bytes = await maintenance.inlineBytes(group);
    if (group.some(({ length }, i) => bytes[i]?.length !== length)) return undefined;
    for (const [i, row] of group.entries()) found.set(row, bytes[i]!);
  }
  const requests = [...Map.groupBy(rows, ({ object }) => object)].flatMap(([object, objectRows]) =>
    object === undefined ? [] : coalesce(objectRows, Infinity).map((request) => ({ object, ...request })),
  );
  await forEachConcurrent(
    requests,
    READ_CONCURRENCY.value,
    async ({ object, position: start, length, ranges }) => {
      const bytes = await objects.get(objectKey(object), { start, length });
      for (const row of ranges)
        found.set(row, bytes.subarray(row.position - start, row.position - start + row.length));
    },
  );
  return found;
}
