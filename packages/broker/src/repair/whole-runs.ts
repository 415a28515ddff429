// Finds the runs of consecutive intact batches in a file.
//
//     [batch][batch] ...corrupt... [batch][batch]
//      \____ run ___/               \____ run ___/
import type { Disk } from '@moldau/runtime';
import { batchBaseOffset, batchLastOffset, batchLeaderEpoch } from '@moldau/protocol/records/batch-header.ts';
import { describeBatchFailure, scanBatches } from '../log/batch-scan.ts';
import { findNextValidBatch } from '../log/find-batch.ts';
import type { LeaderEpochCache } from '../log/leader-epochs.ts';

export interface IntactRun {
  readonly path: string;
  /** The run occupies the file positions [from, to). */
  readonly from: number;
  to: number;
  readonly baseOffset: number;
  endOffset: number;
  /** True if the run covers the entire file. */
  isWholeFile: boolean;
}

export interface FileToRead {
  readonly path: string;
  /** From the file name. */
  readonly baseOffset: number;
  /** Bytes from this position on are ignored. */
  readonly limit: number;
  /** True if the file is compacted and may have offset gaps. */
  readonly mayHaveGaps: boolean;
}

/**
 * Adds each batch's epoch to `epochs`. Calls `onProblem` for each corrupt region, with the first offset that
 * may be lost.
 * @throws DiskError
 */
export async function findIntactRuns(
  disk: Disk,
  { path, baseOffset: firstOffset, limit, mayHaveGaps }: FileToRead,
  epochs: LeaderEpochCache,
  onProblem: (text: string, offset: number) => void,
): Promise<IntactRun[]> {
  const runs: IntactRun[] = [];
  const file = await disk.open(path, { mode: 'read' });
  try {
    const size = await file.size();
    const end = Math.min(size, limit);
    let run: IntactRun | undefined;
    let next = firstOffset;
    const visit = (bytes: Uint8Array, at: number, position: number, length: number): void => {
      const baseOffset = batchBaseOffset(bytes, at);
      // Skip rolled-back batches after the log end, which repeat earlier offsets.
      if (baseOffset < next) return;
      next = batchLastOffset(bytes, at) + 1;
      epochs.assign(batchLeaderEpoch(bytes, at), baseOffset);
      if (run?.to === position && (mayHaveGaps || run.endOffset === baseOffset)) {
        run.to = position + length;
        run.endOffset = next;
        return;
      }
      run = { path, from: position, to: position + length, baseOffset, endOffset: next, isWholeFile: false };
      runs.push(run);
    };
    for (let position: number | undefined = 0; position !== undefined && position < end;) {
      const stopped = await scanBatches(file, visit, position, end);
      if (stopped.problem === undefined) break;
      onProblem(`${path} is corrupt at byte ${stopped.position}: ${describeBatchFailure(stopped.problem)}`, next);
      position = await findNextValidBatch(file, stopped.position + 1, end, next);
    }
    const [first] = runs;
    if (first !== undefined) first.isWholeFile = first.from === 0 && first.to === size;
    return runs;
  } finally {
    await file.close();
  }
}
