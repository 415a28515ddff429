// Storage maintenance for the simulated sequencer. It follows the same rules as the PostgreSQL
// implementation.
import type { StoredRow } from './sequencer.ts';
import type { SimulatedSequencer } from './simulated-sequencer.ts';
import {
  MAX_UNMERGED,
  MERGED_LOOKBACK,
  type GcLimits,
  type ReplaceOutcome,
  type Replacement,
  type RowQuery,
  type UnmergedRow,
  type Maintenance,
} from './upkeep.ts';

export class SimulatedMaintenance implements Maintenance {
  readonly #tables: SimulatedSequencer;

  constructor(tables: SimulatedSequencer) {
    this.#tables = tables;
  }

  async listUnmerged(partitions: readonly RowQuery[]): Promise<readonly UnmergedRow[]> {
    return partitions.flatMap(({ logId, fromOffset }) => {
      const rows = this.#tables.partitions[logId]!.rows.filter(({ baseOffset }) => baseOffset >= fromOffset);
      const oldest = rows.filter(({ level }) => level > 0).at(-MERGED_LOOKBACK);
      const first = oldest === undefined ? 0 : rows.indexOf(oldest);
      return rows
        .slice(first, first + MAX_UNMERGED)
        .map(({ bytes: _bytes, parts: _parts, ...row }) => ({ logId, ...row }));
    });
  }

  async inlineBytes(
    rows: readonly { readonly logId: number; readonly baseOffset: number }[],
  ): Promise<readonly Uint8Array[]> {
    return rows.flatMap(({ logId, baseOffset }) => {
      const row = this.#tables.partitions[logId]!.rows.find((found) => found.baseOffset === baseOffset);
      return row?.bytes ?? [];
    });
  }

  async replace({ rows, inline, object, abortMarkers }: Replacement): Promise<ReplaceOutcome> {
    const { partitions, objects } = this.#tables;
    if (object !== undefined && objects.get(object)?.state !== 'intent') return 'lost';
    const held = rows.filter(({ logId, leaderEpoch }) => {
      const partition = partitions[logId]!;
      return !partition.deleted && partition.leaderEpoch === leaderEpoch;
    });
    const covered = (
      { baseOffset, nextOffset, level }: StoredRow,
      by: Replacement['rows'][number],
    ): boolean => baseOffset >= by.baseOffset && nextOffset <= by.nextOffset && level <= by.level;
    for (const row of held) {
      if (partitions[row.logId]!.rows.filter((old) => covered(old, row)).length !== row.replaces)
        return 'lost';
    }
    const bytes = Buffer.concat(inline);
    for (const replacing of held) {
      const { logId, leaderEpoch: _, replaces, position, ...row } = replacing;
      const partition = partitions[logId]!;
      const first = partition.rows.findIndex((old) => covered(old, replacing));
      const isInline = row.object === undefined;
      const replaced = partition.rows.splice(first, replaces, {
        ...row,
        position: isInline ? 0 : position,
        bytes: isInline ? new Uint8Array(bytes.subarray(position, position + row.length)) : undefined,
      });
      if (abortMarkers !== undefined) {
        partition.aborted = partition.aborted.filter(
          ({ lastOffset }) =>
            lastOffset < row.baseOffset || lastOffset >= row.nextOffset || abortMarkers.includes(lastOffset),
        );
      }
      partition.bytes += row.length - replaced.reduce((sum, { length }) => sum + length, 0);
    }
    if (object !== undefined && held.length > 0) this.#tables.use(object);
    return 'done';
  }

  async markForDeletion({ intentMs, graceMs }: GcLimits): Promise<number> {
    const { objects, partitions, entries, now } = this.#tables;
    const referenced = new Set<string | undefined>(entries.flatMap((entry) => entry.objects));
    for (const { object } of partitions.flatMap(({ rows }) => rows)) referenced.add(object);
    let count = 0;
    for (const [id, { state, sinceMs }] of objects) {
      const ageMs = now() - sinceMs;
      const isExpired =
        state === 'intent' ? ageMs > intentMs : state === 'used' && ageMs > graceMs && !referenced.has(id);
      if (!isExpired) continue;
      objects.set(id, { state: 'doomed', sinceMs: now() });
      count += 1;
    }
    return count;
  }

  async listDeletable({ graceMs, redeleteMs }: GcLimits, nowMs: number): Promise<readonly string[]> {
    const { objects, now } = this.#tables;
    return [...objects].flatMap(([id, { state, sinceMs }]) => {
      const ageMs = (state === 'doomed' ? Math.min(now(), nowMs) : now()) - sinceMs;
      return (state === 'doomed' && ageMs > graceMs) || (state === 'removed' && ageMs > redeleteMs) ? [id] : [];
    });
  }

  async markRemoved(ids: readonly string[], { redeleteMs }: GcLimits): Promise<void> {
    const { objects, now } = this.#tables;
    for (const id of ids) {
      const { state, sinceMs = 0 } = objects.get(id) ?? {};
      if (state === 'removed' && now() - sinceMs > redeleteMs) objects.delete(id);
      else if (state === 'doomed') objects.set(id, { state: 'removed', sinceMs: now() });
    }
  }

  async purge(): Promise<boolean> {
    for (const partition of this.#tables.partitions) if (partition.deleted) partition.rows = [];
    return false;
  }

  async listPurged(): Promise<readonly number[]> {
    return this.#tables.partitions.flatMap(({ logId, deleted, rows }) =>
      deleted && rows.length === 0 ? [logId] : [],
    );
  }

  /** Log IDs are array indexes, so a dropped partition stays in the array, marked as deleted. */
  async dropPartitions(): Promise<void> {}
}
