// Storage maintenance for the simulated sequencer. It follows the same rules as the PostgreSQL
// implementation.
import type { StoredRow } from './sequencer.ts';
import type { SimulatedSequencer } from './simulated-sequencer.ts';
import {
  MAX_UNMERGED,
  MERGED_BEFORE,
  type DoomLimits,
  type ReplaceOutcome,
  type Replacement,
  type RowsFrom,
  type UnmergedRow,
  type Upkeep,
} from './upkeep.ts';

export class SimulatedUpkeep implements Upkeep {
  readonly #world: SimulatedSequencer;

  constructor(world: SimulatedSequencer) {
    this.#world = world;
  }

  async unmerged(partitions: readonly RowsFrom[]): Promise<readonly UnmergedRow[]> {
    return partitions.flatMap(({ number, fromOffset }) => {
      const rows = this.#world.partitions[number]!.rows.filter(({ baseOffset }) => baseOffset >= fromOffset);
      const oldest = rows.filter(({ level }) => level > 0).at(-MERGED_BEFORE);
      const first = oldest === undefined ? 0 : rows.indexOf(oldest);
      return rows
        .slice(first, first + MAX_UNMERGED)
        .map(({ bytes: _bytes, parts: _parts, ...row }) => ({ number, ...row }));
    });
  }

  async inlineBytes(
    rows: readonly { readonly number: number; readonly baseOffset: number }[],
  ): Promise<readonly Uint8Array[]> {
    return rows.flatMap(({ number, baseOffset }) => {
      const row = this.#world.partitions[number]!.rows.find((found) => found.baseOffset === baseOffset);
      return row?.bytes ?? [];
    });
  }

  async replace({ rows, inline, object, abortMarkers }: Replacement): Promise<ReplaceOutcome> {
    const { partitions, objects } = this.#world;
    if (object !== undefined && objects.get(object)?.state !== 'intent') return 'lost';
    const held = rows.filter(({ number, leaderEpoch }) => {
      const partition = partitions[number]!;
      return !partition.deleted && partition.leaderEpoch === leaderEpoch;
    });
    const covered = (
      { baseOffset, nextOffset, level }: StoredRow,
      by: Replacement['rows'][number],
    ): boolean => baseOffset >= by.baseOffset && nextOffset <= by.nextOffset && level <= by.level;
    for (const row of held) {
      if (partitions[row.number]!.rows.filter((old) => covered(old, row)).length !== row.replaces)
        return 'lost';
    }
    const bytes = Buffer.concat(inline);
    for (const replacing of held) {
      const { number, leaderEpoch: _, replaces, position, ...row } = replacing;
      const partition = partitions[number]!;
      const first = partition.rows.findIndex((old) => covered(old, replacing));
      const isInline = row.object === undefined;
      const gone = partition.rows.splice(first, replaces, {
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
      partition.bytes += row.length - gone.reduce((sum, { length }) => sum + length, 0);
    }
    if (object !== undefined && held.length > 0) this.#world.use(object);
    return 'done';
  }

  async doom({ intentMs, graceMs }: DoomLimits): Promise<number> {
    const { objects, partitions, entries, now } = this.#world;
    const named = new Set<string | undefined>(entries.flatMap((entry) => entry.objects));
    for (const { object } of partitions.flatMap(({ rows }) => rows)) named.add(object);
    let count = 0;
    for (const [id, { state, sinceMs }] of objects) {
      const ageMs = now() - sinceMs;
      const isOver =
        state === 'intent' ? ageMs > intentMs : state === 'used' && ageMs > graceMs && !named.has(id);
      if (!isOver) continue;
      objects.set(id, { state: 'doomed', sinceMs: now() });
      count += 1;
    }
    return count;
  }

  async doomed({ graceMs, againMs }: DoomLimits, nowMs: number): Promise<readonly string[]> {
    const { objects, now } = this.#world;
    return [...objects].flatMap(([id, { state, sinceMs }]) => {
      const ageMs = (state === 'doomed' ? Math.min(now(), nowMs) : now()) - sinceMs;
      return (state === 'doomed' && ageMs > graceMs) || (state === 'removed' && ageMs > againMs) ? [id] : [];
    });
  }

  async removed(ids: readonly string[], { againMs }: DoomLimits): Promise<void> {
    const { objects, now } = this.#world;
    for (const id of ids) {
      const { state, sinceMs = 0 } = objects.get(id) ?? {};
      if (state === 'removed' && now() - sinceMs > againMs) objects.delete(id);
      else if (state === 'doomed') objects.set(id, { state: 'removed', sinceMs: now() });
    }
  }

  async purge(): Promise<boolean> {
    for (const partition of this.#world.partitions) if (partition.deleted) partition.rows = [];
    return false;
  }

  async emptied(): Promise<readonly number[]> {
    return this.#world.partitions.flatMap(({ number, deleted, rows }) =>
      deleted && rows.length === 0 ? [number] : [],
    );
  }

  /** Log IDs are array indexes, so a dropped partition stays in the array, marked as deleted. */
  async forget(): Promise<void> {}
}
