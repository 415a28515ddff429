// Reads one partition: synchronously from memory, or asynchronously from segments. A read that finds
// corruption takes the partition offline.
import { LogError, type LogSlice, type ReadLimits } from '../../partition-log.ts';
import { isCorruption } from './damage.ts';
import type { LogState } from './log-state.ts';
import { EMPTY_SLICE, sliceChunk } from '../../piece.ts';
import type { Segment } from '../segment/segment.ts';
import { readTail } from '../../tail.ts';

/**
 * Reads durable batches, starting with the batch that contains `offset`.
 * @throws LogError `DAMAGED` or `IO`, either synchronously or as a rejection
 */
export function readLog(log: LogState, offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
  if (log.offlineError !== undefined) throw log.offlineError;
  const upTo = Math.min(limits.upToOffset, log.durableEndOffset);
  if (offset >= upTo) return EMPTY_SLICE;
  const bounded = upTo === limits.upToOffset ? limits : { ...limits, upToOffset: upTo };
  const index = log.tail.find(offset);
  if (index !== undefined) return readTail(log.tail, index, bounded);
  const segment = log.segments.find(offset);
  const chunk = segment === undefined ? undefined : log.context.cache.find(segment, offset);
  if (chunk === undefined) return readOrTakeOffline(log, offset, bounded);
  const { slice, complete } = sliceChunk(chunk, offset, bounded);
  if (complete) log.context.cache.readAhead(chunk);
  return slice;
}

async function readOrTakeOffline(log: LogState, offset: number, limits: ReadLimits): Promise<LogSlice> {
  try {
    return await readSegments(log, offset, limits);
  } catch (error) {
    if (!isCorruption(error)) throw readError(log, error);
  }
  // Only an operator can bring the partition back online. Retry under the I/O mutex first, to rule out a race
  // with a file rename.
  return log.io.run(async () => {
    if (log.offlineError !== undefined) throw log.offlineError;
    try {
      return await readSegments(log, offset, limits);
    } catch (error) {
      if (!isCorruption(error) || log.closed) throw readError(log, error);
      const offlineError = log.takeOffline(error);
      // Record the offline state in a checkpoint, because startup does not read old segments. The store is
      // notified if that fails.
      log.markDirty();
      log.context.awaitCheckpoint(log.member).catch(() => {});
      throw offlineError;
    }
  });
}

function readError({ directory }: LogState, cause: unknown): LogError {
  if (cause instanceof LogError) return cause;
  return new LogError('IO', `Cannot read ${directory}: ${(cause as Error).message}`, { cause });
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
    throwOnGap(log, offset, oldest);
  for (
    let segment = log.segments.find(offset);
    segment !== undefined;
    segment = log.segments.after(segment)
  ) {
    try {
      const cached = log.context.cache.find(segment, offset);
      const chunk = cached ?? (await log.context.cache.load(segment, offset));
      if (chunk !== undefined) {
        const { slice, complete } = sliceChunk(chunk, offset, limits);
        if (complete) log.context.cache.readAhead(chunk);
        if (cached === undefined) chunk.memory?.release();
        return slice;
      }
      const next = log.segments.after(segment);
      if (next !== undefined && next.written.size > 0 && !segment.compacted && !segment.deleted)
        throwOnGap(log, offset, next);
    } catch (error) {
      if (segment.replaced && !log.closed) return undefined;
      // Retention deleted the segment during the read.
      if (segment.deleted || offset < log.startOffset || log.closed) return EMPTY_SLICE;
      throw error;
    }
  }
  // Compaction may leave a gap at the end of a segment, and the next batch may not be flushed yet.
  if (log.closed) return EMPTY_SLICE;
  if (log.tail.evicted !== evicted) return undefined;
  return evicted === log.tail.end ? EMPTY_SLICE : readTail(log.tail, evicted, limits);
}

/**
 * A gap in an uncompacted log means that a segment file is missing. Reading past it would silently skip
 * records.
 */
function throwOnGap(log: LogState, offset: number, next: Segment): void {
  if (offset < log.startOffset || log.closed) return;
  throw new LogError(
    'CORRUPT',
    `${log.directory} has no segment for the offsets from ${offset} to ${next.baseOffset - 1}: a file is missing.`,
  );
}
