// Dumps a `.log` file or a KRaft snapshot. After a corrupt region, it continues with the next valid batch.
import type { Disk } from '@moldau/runtime';
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records/batch-header.ts';
import { describeBatchFailure, scanBatches } from '../log/batch-scan.ts';
import { findNextValidBatch } from '../log/find-batch.ts';
import { dumpBatch, type BatchDumpOptions } from './dump-batches.ts';
import type { DumpSink } from './dump-row.ts';

/**
 * Returns the number of corruptions found.
 * @throws DiskError
 */
export async function dumpSegment(
  disk: Disk,
  path: string,
  options: BatchDumpOptions,
  sink: DumpSink,
): Promise<number> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const size = await file.size();
    let corruptions = 0;
    let nextOffset = 0;
    let position: number | undefined = 0;
    while (position !== undefined && position < size) {
      const end = await scanBatches(
        file,
        async (bytes, at, batchPosition) => {
          const baseOffset = batchBaseOffset(bytes, at);
          if (baseOffset < nextOffset) {
            corruptions += 1;
            const problem = `the batch starts at offset ${baseOffset}, but the previous batch ended at ${nextOffset - 1}`;
            await sink({ row: 'corruption', position: batchPosition, problem, advice: OUT_OF_ORDER_ADVICE });
          }
          nextOffset = batchLastOffset(bytes, at) + 1;
          const problem = await dumpBatch(bytes, at, batchPosition, options, sink);
          if (problem === undefined) return;
          corruptions += 1;
          await sink({
            row: 'corruption',
            position: batchPosition,
            problem: `the records of the batch cannot be read: ${problem}`,
            advice: 'The checksum is valid, so the batch was written this way. Consumers fail on it too.',
          });
        },
        position,
      );
      if (end.problem === undefined) break;
      corruptions += 1;
      position = await findNextValidBatch(file, end.position + 1, size, nextOffset);
      await sink({
        row: 'corruption',
        position: end.position,
        problem: describeBatchFailure(end.problem),
        next: position ?? null,
        advice: position === undefined ? CORRUPT_TAIL_ADVICE : CORRUPT_MIDDLE_ADVICE,
      });
    }
    return corruptions;
  } finally {
    await file.close();
  }
}

const OUT_OF_ORDER_ADVICE =
  'The file was concatenated from several files or written by two processes. Restore it from a backup.';
const CORRUPT_TAIL_ADVICE =
  'All earlier batches are intact. In the active segment, this is a torn write that the next ' + 'startup truncates. In any other segment, the file is corrupt: restore it from a backup or ' + 'another replica.';
const CORRUPT_MIDDLE_ADVICE =
  'The records between this position and `next` are lost. Restore the file from a backup or ' + 'another replica.';
