// Applies recovered data to one partition: batches from the WAL, and directly written batches that a frame
// locates in a segment.
//
// Invariants:
// - All recovered data is already durable.
// - Recovered batches must continue the log exactly, in both position and offset. Anything else is
//   corruption.
// - Segments are not truncated until the log is synced, because later frames may refer to their trailing
//   bytes.
import { LogError, type AppendedBatch } from '../../partition-log.ts';
import type { LocalPartitionLog } from './local-partition-log.ts';
import type { LogState } from './log-state.ts';
import type { SegmentSection } from '../wal/wal-scan.ts';

export function beginRecovery({ segments }: LogState): void {
  if (segments.active !== undefined) segments.active.trimLater = true;
}

/** Applies a WAL batch while the scan is still in progress. */
export function recoverBatch(
  log: LocalPartitionLog,
  batch: AppendedBatch,
  beginsSegment: boolean,
  sequence: number,
): void {
  const { segments } = log.state;
  const { active } = segments;
  addDurableBatch(log, batch, beginsSegment, sequence);
  if (segments.active !== active) beginRecovery(log.state);
}

/** Adds a batch from WAL frame `sequence` to the tail as durable. */
export function addDurableBatch(
  log: LocalPartitionLog,
  batch: AppendedBatch,
  beginsSegment: boolean,
  sequence: number,
): void {
  const { state, tail } = log;
  if (beginsSegment || (state.segments.active?.finished ?? true)) state.beginSegment();
  state.add([batch]);
  tail.taken = tail.end;
  log.committed(tail.end, undefined, sequence);
}

/** Advances the end offset of an offline log to `offset`, skipping any missing offsets. */
export function resumeAt(log: LogState, offset: number): void {
  log.endOffset = Math.max(log.endOffset, offset);
  log.durableEndOffset = log.endOffset;
}

/**
 * Applies verified batches that were written directly to the active segment.
 * @throws DiskError, or LogError `CORRUPT`
 */
export async function recoverSegment(
  log: LocalPartitionLog,
  section: SegmentSection,
  maxTimestamps: readonly number[],
  sequence: number,
): Promise<void> {
  const last = section.batches.at(-1);
  if (last === undefined || last.lastOffset < log.endOffset) return;
  await log.flush();
  const { state } = log;
  const segment = state.segments.active;
  if (
    segment?.baseOffset !== section.segmentBase ||
    segment.written.size !== section.position ||
    section.batches[0]!.baseOffset !== log.endOffset
  ) {
    throw new LogError(
      'CORRUPT',
      `${segment?.log.path ?? state.directory} ends at byte ${segment?.written.size ?? 0} and offset ${log.endOffset}, but WAL frame ${sequence} ` + `expects segment ${section.segmentBase}, byte ${section.position}, offset ${section.batches[0]!.baseOffset}.`,
    );
  }
  await segment.prepareToWrite();
  const batches = section.batches.map((batch, i) => ({ ...batch, maxTimestamp: maxTimestamps[i]! }));
  const { indexIntervalBytes } = state.config;
  for (const batch of batches) {
    state.epochs.assign(batch.leaderEpoch, batch.baseOffset);
    segment.planned.advance(batch, batch.length, indexIntervalBytes);
    state.sizeInBytes += batch.length;
  }
  segment.commitWrite(batches, indexIntervalBytes);
  // The data may be only in the page cache, if the process died between the write and the fsync.
  segment.log.dirty = true;
  state.endOffset = last.lastOffset + 1;
  state.durableEndOffset = state.endOffset;
  state.directoryChanged = true;
  state.dirtySince(sequence);
}

/**
 * Rewrites directly written data. After a failed fsync, the kernel can treat pages as clean although they are
 * not on disk. Another fsync alone would not write them.
 * @throws DiskError
 */
export async function rewriteSegment(log: LogState, section: SegmentSection): Promise<void> {
  const segment = log.segments.active;
  if (segment?.baseOffset !== section.segmentBase) return;
  const bytes = new Uint8Array(section.batches.reduce((sum, batch) => sum + batch.length, 0));
  await segment.log.read(bytes, section.position);
  await segment.log.write([bytes], section.position);
}
