// Determines which offsets of a partition are intact and which are lost, from its segments and `.kept` files.
//
//     start offset                                       end offset in the checkpoint
//       [ 0.log ........ ] lost [ 0.log .. ][ 2000.log ][ 2500.kept ] lost
//
// Invariants:
// - Nothing is written.
// - An intact file forms a single part, so that the repair can leave it untouched.
import type { Disk } from '@moldau/runtime';
import type { PartitionCheckpoint } from '../log/local/checkpoint-file.ts';
import { LeaderEpochs } from '../log/leader-epochs.ts';
import {
  KEPT_SUFFIX,
  offsetName,
  parseOffsetName,
  partitionFolderName,
} from '../log/local/partition/partition-files.ts';
import { wholeRuns, type Run } from './whole-runs.ts';

/** The offsets [from, to). */
export interface Offsets {
  readonly from: number;
  readonly to: number;
}

/** The offsets of a run that belong in the repaired log. */
export interface Part extends Offsets {
  readonly run: Run;
}

export interface ExaminedPartition {
  readonly checkpoint: PartitionCheckpoint;
  readonly folder: string;
  readonly parts: readonly Part[];
  readonly lost: readonly Offsets[];
  /** `lost`, plus missing offsets before the start offset in the first segment. */
  readonly holes: readonly Offsets[];
  /** Descriptions of the problems, with file names. */
  readonly problems: readonly string[];
  readonly epochs: LeaderEpochs;
  /** The base offset of the segment that contains the start offset. */
  readonly firstOffset: number;
  readonly endOffset: number;
}

/** @throws DiskError */
export async function examinePartition(
  disk: Disk,
  logs: string,
  checkpoint: PartitionCheckpoint,
): Promise<ExaminedPartition> {
  const folder = `${logs}/${partitionFolderName(checkpoint.id)}`;
  const names = (await disk.exists(folder)) ? (await disk.list(folder)).map((entry) => entry.name) : [];
  const problems = checkpoint.damage === undefined ? [] : [checkpoint.damage.replace(/\.$/, '')];
  const damagedAt: number[] = [];
  const note = (text: string, offset: number): void => {
    damagedAt.push(offset);
    if (!problems.includes(text)) problems.push(text);
  };
  const epochs = new LeaderEpochs(checkpoint.epochs);
  const gapsBelow = checkpoint.compaction?.gapsBelow ?? 0;
  const { active, damage, startOffset } = checkpoint;
  const stored: Run[] = [];
  const bases = segmentBases(names, checkpoint);
  for (const base of bases) {
    // In an online log, bytes after the checkpointed size were never committed.
    const limit = damage === undefined && base === active?.baseOffset ? active.progress.size : Infinity;
    const file = { path: `${folder}/${offsetName(base)}.log`, baseOffset: base, limit };
    stored.push(...(await wholeRuns(disk, { ...file, mayHaveGaps: base < gapsBelow }, epochs, note)));
  }
  const kept: Run[] = [];
  for (const name of names.filter((each) => each.endsWith(KEPT_SUFFIX)).sort()) {
    const file = { path: `${folder}/${name}`, baseOffset: Number.parseInt(name, 10), limit: Infinity };
    kept.push(...(await wholeRuns(disk, { ...file, mayHaveGaps: false }, epochs, note)));
  }
  const from = Math.min(startOffset, bases.findLast((base) => base <= startOffset) ?? startOffset);
  const endOffset = Math.max(
    checkpoint.endOffset,
    stored.at(-1)?.endOffset ?? 0,
    kept.at(-1)?.endOffset ?? 0,
  );
  const isLost = (gap: Offsets): boolean =>
    gap.to > gapsBelow || damagedAt.some((offset) => offset >= gap.from && offset <= gap.to);
  const { parts, gaps } = inOrder(stored, kept, { from, to: endOffset });
  const holes = gaps.filter(isLost);
  return {
    checkpoint,
    folder,
    parts,
    holes,
    lost: holes
      .filter(({ to }) => to > startOffset)
      .map((range) => ({ from: Math.max(range.from, startOffset), to: range.to })),
    problems,
    epochs,
    firstOffset: from,
    endOffset,
  };
}

/**
 * Returns the base offsets of the log's segments, without those before the start offset and without crash
 * leftovers.
 */
function segmentBases(
  names: readonly string[],
  { startOffset, endOffset, damage }: PartitionCheckpoint,
): number[] {
  const bases = names
    .map(parseOffsetName)
    .filter((parsed) => parsed?.suffix === 'log')
    .map((parsed) => parsed!.offset)
    .filter((base) => damage !== undefined || base < endOffset)
    .sort((a, b) => a - b);
  return bases.slice(
    Math.max(
      0,
      bases.findLastIndex((base) => base <= startOffset),
    ),
  );
}

/**
 * Orders the runs by offset. A `.kept` file takes precedence over a segment, whose data at the same offsets
 * may have been rolled back.
 */
function inOrder(
  stored: readonly Run[],
  kept: readonly Run[],
  all: Offsets,
): { parts: Part[]; gaps: Offsets[] } {
  const parts: Part[] = [];
  const gaps: Offsets[] = [];
  let nextStored = 0;
  let nextKept = 0;
  for (let at = all.from; at < all.to;) {
    while ((stored[nextStored]?.endOffset ?? Infinity) <= at) nextStored += 1;
    while ((kept[nextKept]?.endOffset ?? Infinity) <= at) nextKept += 1;
    const inSegment = stored[nextStored];
    const aside = kept[nextKept];
    const asideFrom = aside?.baseOffset ?? Infinity;
    const run = asideFrom <= at ? aside : inSegment;
    const runFrom = run === undefined ? Infinity : run.baseOffset;
    if (run !== undefined && runFrom <= at) {
      const to = run === aside ? run.endOffset : Math.min(run.endOffset, asideFrom);
      parts.push({ run, from: at, to });
      at = to;
    } else {
      const to = Math.min(runFrom, asideFrom, all.to);
      gaps.push({ from: at, to });
      at = to;
    }
  }
  return { parts, gaps };
}
