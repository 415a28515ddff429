// Merges the many small rows that commits create into a few large rows per partition, in the background.
//
//   before:  object a: [p1][p2][p3]   object b: [p1][p3]   inline: [p2][p2]
//   after:   one object: [p1 p1][p2 p2 p2][p3 p3], with one row per partition
//
// An active partition is merged once it has enough small rows. An idle partition is merged with fewer,
// because they would otherwise stay scattered forever.
//
// Input is read per object, not per row. A crash leaves the log unchanged, plus an orphaned object for the
// garbage collector.
//
// Invariants:
// - Memory use is limited to one merge: `mergedMaxBytes` plus the gaps read between rows.
// - Every batch is verified before its source row is deleted.
import { ObjectStoreError, type Clock, type ObjectStore, type Timer } from '@moldau/runtime';
import { batchSizeInBytes } from '@moldau/protocol/records/batch-header.ts';

import { Slices } from '../compaction/slices.ts';
import type { LogLogger } from '../log-logger.ts';
import { LogError } from '../partition-log.ts';
import type { PartitionBatches } from './bound-checksum.ts';
import { bytesOf, packed, rowsToMerge, type MergeLimits } from './merge-plan.ts';
import { writeObject, type ObjectIds } from './object-ids.ts';
import { RowParts } from './row-parts.ts';
import { verifiedRow } from './stored-batches.ts';
import { readSources } from './merge-sources.ts';
import { MAX_UNMERGED, type ReplacingRow, type UnmergedRow, type Upkeep } from './upkeep.ts';

export interface MergeMember {
  readonly number: number;
  readonly leaderEpoch: number;
  readonly name: string;
  readonly firstOffset: number;
  readonly gone: boolean;
  /** An estimate of the rows committed since the last merge. */
  unmergedRows: number;
  /** Bytes committed since the last idle merge. */
  bytesSinceRest: number;
}

export interface MergerParts {
  readonly clock: Clock;
  /** The journal is materialized before each merge run. */
  readonly settler: { unhurried(): Promise<void>; stop(): void };
  readonly upkeep: Upkeep;
  readonly objects: ObjectStore;
  readonly ids: ObjectIds;
  readonly logger: LogLogger | undefined;
  readonly settings: MergeLimits & { readonly mergeIntervalMs: number };
  members(): Iterable<MergeMember>;
}

const MEMBERS_AT_ONCE = 100;
/** Limits the rounds per group of partitions, so that busy partitions cannot starve the others. */
const MAX_ROUNDS = 100;
/** A partition with fewer new bytes is treated as low-traffic rather than idle. */
const LEAST_RESTING_BYTES = 128 * 1024;

/** The rows of one partition that are merged into one row. */
interface Run {
  readonly member: MergeMember;
  readonly rows: readonly UnmergedRow[];
  readonly length: number;
}

export class Merger {
  readonly #parts: MergerParts;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  /** Each partition's `bytesSinceIdleMerge` at the previous run. */
  readonly #seen = new WeakMap<MergeMember, number>();
  /** Rows before this offset are no longer considered for merging. */
  readonly #passed = new WeakMap<MergeMember, number>();
  #stopped = false;
  /** The number of rows eliminated, for tests and metrics. */
  mergedRows = 0;

  constructor(parts: MergerParts) {
    this.#parts = parts;
    this.#later();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#parts.settler.stop();
    await this.#running;
  }

  #later(): void {
    this.#timer = this.#parts.clock.setTimer(this.#parts.settings.mergeIntervalMs, () => {
      this.#running = this.run()
        .catch((error: unknown) => {
          this.#parts.logger?.warn(
            { event: 'storage.merge_failed', err: error },
            'row merge failed, will retry',
          );
        })
        .finally(() => {
          this.#running = undefined;
          if (!this.#stopped) this.#later();
        });
    });
  }

  /**
   * Merges until no partition qualifies.
   * @throws DatabaseError, ObjectStoreError or LogError. No data is lost.
   */
  async run(): Promise<void> {
    const { settler, settings } = this.#parts;
    await settler.unhurried();
    // Sort by log ID, which is the order within objects.
    const all = [...this.#parts.members()].sort((one, other) => one.number - other.number);
    const resting = all.filter((member) => this.#hasComeToRest(member));
    await this.#mergeAll(resting, true);
    for (const member of resting) member.bytesSinceRest -= this.#seen.get(member)!;
    const due = all.filter(({ unmergedRows }) => unmergedRows >= settings.mergeMinRows);
    await this.#mergeAll(due, false);
  }

  #hasComeToRest(member: MergeMember): boolean {
    const before = this.#seen.get(member);
    this.#seen.set(member, member.bytesSinceRest);
    return before === member.bytesSinceRest && before >= LEAST_RESTING_BYTES;
  }

  async #mergeAll(due: readonly MergeMember[], areResting: boolean): Promise<void> {
    for (let from = 0; from < due.length; from += MEMBERS_AT_ONCE) {
      let members = due.slice(from, from + MEMBERS_AT_ONCE);
      const tried = new Map<MergeMember, number>();
      for (let round = 0; round < MAX_ROUNDS && members.length > 0 && !this.#stopped; round++) {
        const { runs, again } = await this.#plan(members, areResting);
        // Getting the same rows again means that the merge had no effect. The leader may have changed.
        const stuck = new Set(
          runs.filter((run) => tried.get(run.member) === endOf(run)).map(({ member }) => member),
        );
        for (const run of runs) tried.set(run.member, endOf(run));
        members = again.filter((member) => !stuck.has(member));
        const fresh = runs.filter(({ member }) => !stuck.has(member));
        for (const together of packed(fresh, this.#parts.settings.mergedMaxBytes))
          await this.#mergeWhatIsWhole(together);
      }
    }
  }

  /** `revisit` lists the partitions that may have more rows to merge. */
  async #plan(
    members: readonly MergeMember[],
    areResting: boolean,
  ): Promise<{ runs: Run[]; again: MergeMember[] }> {
    const { upkeep, settings } = this.#parts;
    const asked = members.map((member) => ({
      number: member.number,
      fromOffset: this.#passed.get(member) ?? 0,
    }));
    const found = Map.groupBy(await upkeep.unmerged(asked), ({ number }) => number);
    const runs: Run[] = [];
    const again: MergeMember[] = [];
    for (const member of members.filter(({ gone }) => !gone)) {
      const own = found.get(member.number) ?? [];
      const rows = rowsToMerge(own, settings, areResting);
      const seesAll = own.length < MAX_UNMERGED;
      if (rows !== undefined) runs.push({ member, rows, length: bytesOf(rows) });
      else if (seesAll) member.unmergedRows = 0;
      else this.#passed.set(member, own.at(-settings.mergeMinRows)!.baseOffset);
      if (rows !== undefined || !seesAll) again.push(member);
    }
    return { runs, again };
  }

  /**
   * Skips runs that contain a missing or corrupt row. Otherwise all later inline rows would pile up in
   * PostgreSQL.
   */
  async #mergeWhatIsWhole(runs: readonly Run[]): Promise<void> {
    if (this.#stopped) return;
    try {
      await this.#merge(runs);
    } catch (error) {
      if (!isDamage(error)) throw error;
      if (runs.length > 1) {
        for (const run of runs) await this.#mergeWhatIsWhole([run]);
        return;
      }
      const { member, rows } = runs[0]!;
      // Retention may have just deleted the rows.
      if (rows[0]!.nextOffset <= member.firstOffset) return;
      this.#passed.set(member, rows.at(-1)!.nextOffset);
      this.#parts.logger?.warn(
        { event: 'storage.merge_skipped', partition: member.name, err: error },
        'skipped merging rows because one of them is unreadable',
      );
    }
  }

  async #merge(runs: readonly Run[]): Promise<void> {
    const { upkeep, objects, ids, settings } = this.#parts;
    const sources = await readSources(
      runs.flatMap(({ rows }) => rows),
      { upkeep, objects },
    );
    if (sources === undefined) return;
    const inline: Uint8Array[] = [];
    const body: PartitionBatches[] = [];
    const [inlineEnd, bodyEnd] = [{ bytes: 0 }, { bytes: 0 }];
    const isBulk = ({ length }: Run): boolean => length > settings.mergedInlineMaxBytes;
    const id = runs.some(isBulk) ? await ids.take() : undefined;
    const object = id?.id;
    const replacing: ReplacingRow[] = [];
    const slices = new Slices(this.#parts.clock, () => Infinity);
    for (const run of runs) {
      const partition = run.member.number;
      const [target, end] = isBulk(run) ? [[], bodyEnd] : [inline, inlineEnd];
      if (isBulk(run)) body.push({ partition, buffers: target });
      const parts = new RowParts();
      for (const row of run.rows) {
        // Verifying checksums is CPU-heavy, so yield to produce and fetch requests.
        if (slices.over) await slices.rest();
        const { bytes, starts } = await verifiedRow(this.#parts, partition, row, sources.get(row));
        for (const at of starts) parts.add(bytes, at, batchSizeInBytes(bytes, at));
        target.push(bytes);
      }
      replacing.push({
        number: run.member.number,
        leaderEpoch: run.member.leaderEpoch,
        baseOffset: run.rows[0]!.baseOffset,
        nextOffset: run.rows.at(-1)!.nextOffset,
        maxTimestamp: parts.maxTimestamp,
        object: isBulk(run) ? object : undefined,
        position: end.bytes,
        length: run.length,
        replaces: run.rows.length,
        level: 1,
        parts: parts.encode(),
      });
      end.bytes += run.length;
    }
    if (id !== undefined) await writeObject(objects, ids, id, body);
    if ((await upkeep.replace({ rows: replacing, inline, object })) === 'done')
      this.mergedRows += replacing.reduce((sum, { replaces }) => sum + replaces - 1, 0);
  }
}

const endOf = ({ rows }: Run): number => rows.at(-1)!.nextOffset;

const isDamage = (error: unknown): boolean =>
  (error instanceof ObjectStoreError && error.code === 'NOT_FOUND') ||
  (error instanceof LogError && error.code === 'CORRUPT');
