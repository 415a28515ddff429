// Dumps a `.log` file or a KRaft snapshot. After a corrupt region, it continues with the next valid batch.
import type { Disk } from '@moldau/runtime';
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records/batch-header.ts';
import { failureText, scanBatches } from '../log/batch-scan.ts';
import { findBatch } from '../log/find-batch.ts';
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
    let damages = 0;
    let nextOffset = 0;
    let position: number | undefined = 0;
    while (position !== undefined && position < size) {
      const end = await scanBatches(
        file,
        async (bytes, at, batchPosition) => {
          const baseOffset = batchBaseOffset(bytes, at);
          if (baseOffset < nextOffset) {
            damages += 1;
            const problem = `the batch starts at offset ${baseOffset}, but the previous batch ended at ${nextOffset - 1}`;
            await sink({ row: 'damage', position: batchPosition, problem, advice: NOT_OF_ONE_LOG });
          }
          nextOffset = batchLastOffset(bytes, at) + 1;
          const problem = await dumpBatch(bytes, at, batchPosition, options, sink);
          if (problem === undefined) return;
          damages += 1;
          await sink({
            row: 'damage',
            position: batchPosition,
            problem: `the records of the batch cannot be read: ${problem}`,
            advice: 'The checksum is valid, so the batch was written this way. Consumers fail on it too.',
          });
        },
        position,
      );
      if (end.problem === undefined) break;
      damages += 1;
      position = await findBatch(file, end.position + 1, size, nextOffset);
      await sink({
        row: 'damage',
        position: end.position,
        problem: failureText(end.problem),
        next: position ?? null,
        advice: position === undefined ? AT_THE_END : IN_THE_MIDDLE,
      });
    }
    return damages;
  } finally {
    await file.close();
  }
}

const NOT_OF_ONE_LOG =
  'The file was concatenated from several files or written by two processes. Restore it from a backup.';
const AT_THE_END =
  'All earlier batches are intact. In the active segment, this is a torn write that the next ' + 'startup truncates. In any other segment, the file is corrupt: restore it from a backup or ' + 'another replica.';
const IN_THE_MIDDLE =
  'The records between this position and `next` are lost. Restore the file from a backup or ' + 'another replica.';
