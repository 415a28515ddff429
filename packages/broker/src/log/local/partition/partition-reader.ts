// Reads of one partition: from memory at once, from segments with a promise. One that meets damage takes the partition out of service.
import { LogError, type LogSlice, type ReadLimits } from '../../partition-log.ts';
import { isDamage } from './damage.ts';
import type { LogState } from './log-state.ts';
import { NOTHING, sliceOf } from '../../piece.ts';
import type { Segment } from '../segment/segment.ts';
import { readTail } from '../../tail.ts';

/** Batches from the one that holds `offset` on, as far as they are durable. @throws LogError (or rejects) DAMAGED, IO */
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
  // Only an operator brings it back. So once more, while nobody moves its files: damage is what is still there then.
  return log.io.run(async () => {
    if (log.damage !== undefined) throw log.damage;
    try {
      return await readSegments(log, offset, limits);
    } catch (error) {
      if (!isDamage(error) || log.closed) throw readError(log, error);
      const damage = log.takeOut(error);
      // A start does not read old segments: it has to be noted. A failure to do so has been told to the store.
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

/** Undefined: compaction has replaced a segment under the reader, or batches have gone from memory to a segment; to be tried again. */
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
      // Retention took the segment away under the reader: there is nothing at this offset any more.
      if (segment.deleted || offset < log.startOffset || log.closed) return NOTHING;
      throw error;
    }
  }
  // Compaction may leave a gap at the end of a segment, and the next batch may be in no segment yet.
  if (log.closed) return NOTHING;
  if (log.tail.evicted !== evicted) return undefined;
  return evicted === log.tail.end ? NOTHING : readTail(log.tail, evicted, limits);
}

/** Only compaction leaves gaps: here a segment's file is gone, and going on behind it would skip its records without a word. */
function refuseGap(log: LogState, offset: number, next: Segment): void {
  if (offset < log.startOffset || log.closed) return;
  throw new LogError(
    'CORRUPT',
    `${log.folder} has no segment for the offsets from ${offset} to ${next.baseOffset - 1}: a file is missing.`,
  );
}
