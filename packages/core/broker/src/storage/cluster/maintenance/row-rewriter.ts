// Does the I/O of a merge. It reads the rows of many runs into one buffer, uploads them in their new order,
// and replaces each run with one row. A crash leaves at worst an orphaned object, which the garbage collector
// removes.
//
// Invariants:
// - The bytes in memory, including the gaps that are read between rows, exceed `mergeMemoryBytes` only if a
//   single run does.
// - Every batch is verified before its source row is deleted.
// - The runs of a partition are replaced in order, and none after one that failed.
// - No request uses the buffer after `rewrite` has settled.
import { CooperativeScheduler, forEachConcurrent, InternalLimit } from '@moldau/primitives';
import { batchSizeInBytes } from '@moldau/protocol/records';
import { type Clock, type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import { LogError, type StorageLogger } from '../../partition-log.ts';
import { maskSeed, toggleMask } from '../bound-checksum.ts';
import { type ObjectIdAllocator, objectKey } from '../object-ids.ts';
import { coalesce, type CoalescedRange } from '../read/range-downloader.ts';
import { fetchVerifiedRow } from '../read/row-verification.ts';
import { RowPartsBuilder } from '../row-parts.ts';
import type { Maintenance, Replacement, ReplacingRow, UnmergedRow } from './maintenance.ts';
import {
  groupOutputs,
  type MergeLimits,
  type MergeMember,
  type MergeRun,
  packBySize,
  sumOf,
} from './merge-plan.ts';

const READ_CONCURRENCY = new InternalLimit('cluster.merge-reads', 48, [1]);
const WRITE_CONCURRENCY = new InternalLimit('cluster.merge-writes', 12, [1]);
/**
 * The maximum number of inline bytes per query. Parsing a PostgreSQL response blocks the event loop, so
 * responses are kept small to let commits run between them.
 */
const INLINE_BYTES_PER_QUERY = new InternalLimit('cluster.merge-inline-bytes', 512 * 1024, [1, 500]);
/** Verifying checksums is CPU-heavy, so it yields to produce and fetch requests after this time. */
const SLICE_MS = 1;

export interface RowRewriterDeps {
  readonly clock: Clock;
  readonly maintenance: Maintenance;
  readonly objects: ObjectStore;
  readonly ids: ObjectIdAllocator;
  readonly logger: StorageLogger | undefined;
  readonly config: MergeLimits;
}

/** Receives the outcomes of the runs of one pass. */
export interface RewriteProgress {
  /** The partitions with a run that was not replaced. Their later runs are left out. */
  readonly failed: Set<MergeMember>;
  onReplaced(run: MergeRun): void;
  /** Called for a run with a row that is corrupt, or whose object is missing. */
  onUnreadable(run: MergeRun, row: UnmergedRow, error: Error): Promise<void>;
}

interface RangeRequest extends CoalescedRange<UnmergedRow> {
  readonly object: string;
}

/** The rows that were read. An inline row that has changed in the meantime is in neither map. */
interface Sources {
  readonly verified: Map<UnmergedRow, Uint8Array>;
  readonly unreadable: Map<UnmergedRow, Error>;
}

export class RowRewriter {
  readonly #deps: RowRewriterDeps;
  readonly #scheduler: CooperativeScheduler;
  /** Reused, because V8 would let several large buffers accumulate before it frees them. */
  #buffer: Uint8Array = new Uint8Array(0);

  constructor(deps: RowRewriterDeps) {
    this.#deps = deps;
    this.#scheduler = new CooperativeScheduler(deps.clock, SLICE_MS);
  }

  get bufferBytes(): number {
    return this.#buffer.length;
  }

  releaseBuffer(): void {
    this.#buffer = new Uint8Array(0);
  }

  /**
   * Replaces each run with one row. Calls must not overlap.
   * @throws DatabaseError or ObjectStoreError
   */
  async rewrite(window: readonly MergeRun[], progress: RewriteProgress): Promise<void> {
    const { mergeMemoryBytes } = this.#deps.config;
    const runs = window.filter(({ member }) => !member.inactive && !progress.failed.has(member));
    const rows = runs.flatMap((run) => run.rows);
    const inline = rows.filter(({ object }) => object === undefined);
    const requests = planRequests(rows);
    const bytes = sumOf(requests, 'length') + sumOf(inline, 'length');
    if (bytes > mergeMemoryBytes && runs.length > 1) {
      await this.rewrite(runs.slice(0, runs.length >> 1), progress);
      return this.rewrite(runs.slice(runs.length >> 1), progress);
    }
    if (bytes > this.#buffer.length)
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(bytes, Math.min(2 * bytes, mergeMemoryBytes)));
    const { verified, unreadable } = await this.#read(inline, requests);
    const broken = new Map<MergeMember, MergeRun>();
    const readable: MergeRun[] = [];
    for (const run of runs) {
      if (broken.has(run.member)) continue;
      if (run.rows.every((row) => verified.has(row))) readable.push(run);
      else broken.set(run.member, run);
    }
    await this.#write(readable, verified, progress);
    for (const [member, run] of broken) {
      const row = run.rows.find((found) => unreadable.has(found));
      if (row !== undefined && !progress.failed.has(member))
        await progress.onUnreadable(run, row, unreadable.get(row)!);
      progress.failed.add(member);
    }
  }

  async #read(inline: readonly UnmergedRow[], requests: readonly RangeRequest[]): Promise<Sources> {
    const { maintenance, objects } = this.#deps;
    const sources: Sources = { verified: new Map(), unreadable: new Map() };
    let end = 0;
    const allocate = (length: number): Uint8Array => this.#buffer.subarray(end, (end += length));
    await forEachConcurrent(requests, READ_CONCURRENCY.value, async (request) => {
      const { object, position: start, length, ranges } = request;
      try {
        const bytes = await objects.get(objectKey(object), { start, length, into: allocate(length) });
        for (const row of ranges)
          await this.#verify(
            row,
            bytes.subarray(row.position - start, row.position - start + row.length),
            sources,
          );
      } catch (error) {
        if (!isCorruptOrMissing(error)) throw error;
        for (const row of ranges) sources.unreadable.set(row, error);
      }
    });
    for (const group of packBySize(inline, INLINE_BYTES_PER_QUERY.value)) {
      const found = await maintenance.inlineBytes(group);
      if (group.some(({ length }, i) => found[i]?.length !== length)) continue;
      for (const [i, row] of group.entries()) {
        const bytes = allocate(row.length);
        bytes.set(found[i]!);
        await this.#verify(row, bytes, sources);
      }
    }
    return sources;
  }

  async #verify(row: UnmergedRow, bytes: Uint8Array, sources: Sources): Promise<void> {
    await this.#scheduler.yieldIfNeeded(this);
    try {
      sources.verified.set(row, (await fetchVerifiedRow(this.#deps, row.logId, row, bytes)).bytes);
    } catch (error) {
      if (!isCorruptOrMissing(error)) throw error;
      sources.unreadable.set(row, error);
    }
  }

  async #write(
    runs: readonly MergeRun[],
    sources: Sources['verified'],
    progress: RewriteProgress,
  ): Promise<void> {
    const { maintenance, config } = this.#deps;
    const groups = groupOutputs(runs, config);
    const uploaded = new Map<readonly MergeRun[], Replacement>();
    // The uploads that have succeeded are used even if another one fails.
    const [uploads] = await Promise.allSettled([
      forEachConcurrent(groups, WRITE_CONCURRENCY.value, async (group) => {
        uploaded.set(group, await this.#upload(group, sources));
      }),
    ]);
    for (const group of groups) {
      const replacement = uploaded.get(group);
      const isReplaced =
        replacement !== undefined &&
        group.every(({ member }) => !progress.failed.has(member)) &&
        (await maintenance.replace(replacement)) === 'done';
      for (const run of group) {
        if (isReplaced) progress.onReplaced(run);
        else progress.failed.add(run.member);
      }
    }
    if (uploads.status === 'rejected') throw uploads.reason;
  }

  /** Uploads the runs as one object, unless they stay inline. Masks the checksums in `sources` in place. */
  async #upload(runs: readonly MergeRun[], sources: Sources['verified']): Promise<Replacement> {
    const { objects, ids, config } = this.#deps;
    const id = runs[0]!.length > config.mergedInlineMaxBytes ? await ids.allocate() : undefined;
    const object = id?.id;
    const body: Uint8Array[] = [];
    const replacing: ReplacingRow[] = [];
    let position = 0;
    for (const { member, rows, length } of runs) {
      const seed = object === undefined ? undefined : maskSeed(object, member.logId);
      const parts = new RowPartsBuilder();
      await this.#scheduler.forEach(this, rows, (row) => {
        const bytes = sources.get(row)!;
        for (let at = 0; at < bytes.length; at += batchSizeInBytes(bytes, at)) {
          parts.add(bytes, at, batchSizeInBytes(bytes, at));
          if (seed !== undefined) toggleMask(bytes, at, seed);
        }
        body.push(bytes);
      });
      replacing.push({
        logId: member.logId,
        leaderEpoch: member.leaderEpoch,
        baseOffset: rows[0]!.baseOffset,
        nextOffset: rows.at(-1)!.nextOffset,
        maxTimestamp: parts.maxTimestamp,
        object,
        position,
        length,
        replaces: rows.length,
        level: 1,
        parts: parts.encode(),
      });
      position += length;
    }
    // A statement that has timed out can outlive the buffer's contents, so it gets a copy.
    if (id === undefined) return { rows: replacing, inline: [Buffer.concat(body)], object };
    await objects.put(objectKey(id.id), body);
    await ids.confirmWritten(id);
    return { rows: replacing, inline: [], object };
  }
}

/** Returns the requests that read those rows that are in objects. Neighboring rows use one request. */
function planRequests(rows: readonly UnmergedRow[]): RangeRequest[] {
  return [...Map.groupBy(rows, ({ object }) => object)].flatMap(([object, objectRows]) =>
    object === undefined ? [] : coalesce(objectRows, Infinity).map((request) => ({ object, ...request })),
  );
}

const isCorruptOrMissing = (error: unknown): error is Error =>
  (error instanceof ObjectStoreError && error.code === 'NOT_FOUND') ||
  (error instanceof LogError && error.code === 'CORRUPT');
