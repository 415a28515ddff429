// Reads one partition: synchronously from memory, or asynchronously from segments. A read that finds
// corruption takes the partition offline.
import { LogError, type LogSlice, type ReadLimits } from '../../partition-log.ts';
import { isDamage } from './damage.ts';
import type { LogState } from './log-state.ts';
import { NOTHING, sliceOf } from '../../piece.ts';
import type { Segment } from '../segment/segment.ts';
import { readTail } from '../../tail.ts';

/**
 * Reads durable batches, starting with the batch that contains `offset`.
 * @throws LogError `DAMAGED` or `IO`, either synchronously or as a rejection
 */
export function readLog(log: LogState, offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
  if (log.damage !== undefined) throw log.damage;
  const upTo = Math.min(limits.upToOffset, log.durableEndOffset);
  if (offset >= upTo) return NOTHING;
  const bounded = upTo === limits.upToOffset ? limits : { ...limits, upToOffset: upTo };
  const number = log.tail.find(offset);
  if (number !== undefined) return readTail(log.tail, number, bounded);
  const segment = log.segments.find(offset);
  const piece = segment === undefined ? undefined : log.context.cache.find(segment, offset);
  if (piece === undefined) return readOrTakeOut(log, offset, bounded);
  const { slice, complete } = sliceOf(piece, offset, bounded);
  if (complete) log.context.cache.readAhead(piece);
  return slice;
}

async function readOrTakeOut(log: LogState, offset: number, limits: ReadLimits): Promise<LogSlice> {
  try {
    return await readSegments(log, offset, limits);
  } catch (error) {
    if (!isDamage(error)) throw readError(log, error);
  }
  // Only an operator can bring the partition back online. Retry under the I/O mutex first, to rule out a race
  // with a file rename.
  return log.io.run(async () => {
    if (log.damage !== undefined) throw log.damage;
    try {
      return await readSegments(log, offset, limits);
    } catch (error) {
      if (!isDamage(error) || log.closed) throw readError(log, error);
      const damage = log.takeOut(error);
      // Record the offline state in a checkpoint, because startup does not read old segments. The store is
      // notified if that fails.
      log.touch();
      log.context.checkpointed(log.member).catch(() => {});
      throw damage;
    }
  });
}

function readError({ folder }: LogState, cause: unknown): LogError {
  if (cause instanceof LogError) return cause;
  return new LogError('IO', `Cannot read ${folder}: ${(cause as Error).message}`, { cause });
}

async function readSegments(log: LogState, offset: number, limits: ReadLimits): Promise<LogSlice> {
  await log.segments.load();
  for (;;) {
    const slice = await readKnownSegments(log, offset, limits);
    if (slice !== undefined) return slice;
  }
}

/**
 * Returns undefined if the read must be retried, because compaction replaced a segment or batches were
 * evicted from the tail.
 */
async function readKnownSegments(
  log: LogState,
  offset: number,
  limits: ReadLimits,
): Promise<LogSlice | undefined> {
  const { evicted } = log.tail;
  const [oldest] = log.segments.known;
  if (oldest !== undefined && oldest.baseOffset > offset && oldest.written.size > 0 && !oldest.compacted)
    refuseGap(log, offset, oldest);
  for (
    let segment = log.segments.find(offset);
    segment !== undefined;
    segment = log.segments.after(segment)
  ) {
    try {
      const known = log.context.cache.find(segment, offset);
      const piece = known ?? (await log.context.cache.load(segment, offset));
      if (piece !== undefined) {
        const { slice, complete } = sliceOf(piece, offset, limits);
        if (complete) log.context.cache.readAhead(piece);
        if (known === undefined) piece.memory?.release();
        return slice;
      }
      const next = log.segments.after(segment);
      if (next !== undefined && next.written.size > 0 && !segment.compacted && !segment.deleted)
        refuseGap(log, offset, next);
    } catch (error) {
      if (segment.replaced && !log.closed) return undefined;
      // Retention deleted the segment during the read.
      if (segment.deleted || offset < log.startOffset || log.closed) return NOTHING;
      throw error;
    }
  }
  // Compaction may leave a gap at the end of a segment, and the next batch may not be flushed yet.
  if (log.closed) return NOTHING;
  if (log.tail.evicted !== evicted) return undefined;
  return evicted === log.tail.end ? NOTHING : readTail(log.tail, evicted, limits);
}

/**
 * A gap in an uncompacted log means that a segment file is missing. Reading past it would silently skip
 * records.
 */
function refuseGap(log: LogState, offset: number, next: Segment): void {
  if (offset < log.startOffset || log.closed) return;
  throw new LogError(
    'CORRUPT',
    `${log.folder} has no segment for the offsets from ${offset} to ${next.baseOffset - 1}: a file is missing.`,
  );
}
