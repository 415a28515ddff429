import type { PartitionCheckpoint } from '../checkpoint-file.ts';
import type { LogState } from './log-state.ts';

/**
 * Builds a checkpoint entry for the part of the log that is in segments. It never refers to a segment below
 * the start offset, because that segment is about to be deleted.
 */
export function buildCheckpointEntry(log: LogState): Omit<PartitionCheckpoint, 'snapshot' | 'aborted'> {
  const { id, startOffset, writtenEndOffset: endOffset, segments } = log;
  let active: PartitionCheckpoint['active'];
  let unwritten = 0;
  for (const [i, segment] of segments.known.entries()) {
    const next = segments.known[i + 1]?.baseOffset ?? Infinity;
    if (segment.created && next > startOffset)
      active = { baseOffset: segment.baseOffset, progress: segment.written.state() };
    unwritten += segment.planned.size - segment.written.size;
  }
  return {
    id,
    startOffset,
    endOffset,
    sizeInBytes: log.sizeInBytes - unwritten,
    active,
    epochs: log.epochs.entries.filter((entry) => entry.startOffset < endOffset),
    compaction: log.compaction.mark,
  };
}
