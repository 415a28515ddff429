// Compacts one log of the local engine. Builds a key map from the dirty segments, then rewrites all segments
// up to that point without the superseded records. If the keys do not fit in the map, it makes further
// passes.
//
//   log      | clean ...... | dirty, fits the map | dirty, does not fit | uncleanable |
//   pass 1     rewritten      mapped, rewritten
//   pass 2     rewritten ...................        mapped, rewritten
//
// Before the first swap, a checkpoint records that these segments are complete and may have offset gaps. WAL
// recovery then no longer depends on them.
//
// Invariants:
// - Memory use is the key map, a few blocks and one batch.
// - The log can be read, appended to, truncated from the start and closed during compaction.
// - Output that is not swapped in leaves the log unchanged.
import { DiskError } from '@moldau/runtime';

import { LogError, type CompactionResult } from '../../partition-log.ts';
import type { LogState } from '../partition/log-state.ts';
import type { Segment } from '../segment/segment.ts';
import { scanSegment } from '../segment/segment-scan.ts';
import { BatchCleaner } from '../../compaction/batch-cleaner.ts';
import { ScratchBuffer, type FilterRules } from '../../compaction/batch-filter.ts';
import { findCleanableRange, sealedSegments, type CleanableRange } from './cleanable.ts';
import { CleanedSegmentWriter } from './cleaned-writer.ts';
import { KeyMap } from '../../compaction/key-map.ts';
import { mayJoin, type SealedSegment } from './join-segments.ts';
import { TimeSlicer } from '../../compaction/slices.ts';
import { swapIn, type SwapOutcome } from './swap.ts';
import { TransactionOutcomes } from '../../compaction/transaction-fates.ts';

/** Thrown to stop a compaction when the log is closed or compaction is disabled. */
class CompactionAbortedError extends Error {}

/**
 * @throws LogError `CORRUPT`, `IO` or `NO_SPACE` (the log is unchanged or partially compacted), or `FAILED`
 *   (the engine has stopped)
 */
export function compactLog(log: LogState, nowMs: number): Promise<CompactionResult> {
  return log.compaction.run(() => compactNow(log, nowMs));
}

async function compactNow(log: LogState, nowMs: number): Promise<CompactionResult> {
  const cleanable = await findCleanableRange(log, nowMs);
  const noResult = {
    compacted: false,
    cleanedTo: cleanable.firstDirty,
    bytesBefore: 0,
    bytesAfter: 0,
    passes: 0,
  };
  if (cleanable.cleanableBytes === 0) return noResult;
  const compaction = new LogCompaction(log, nowMs);
  try {
    return (await compaction.run(cleanable)) ?? noResult;
  } catch (error) {
    if (error instanceof CompactionAbortedError || log.closed) return noResult;
    if (error instanceof LogError) throw error;
    const code = error instanceof DiskError && error.code === 'NO_SPACE' ? 'NO_SPACE' : 'IO';
    throw new LogError(code, `Cannot compact ${log.directory}: ${(error as Error).message}`, { cause: error });
  }
}

/** Segments that are compacted into one. */
interface SegmentGroup {
  readonly replaced: Segment[];
  end: number;
  readonly cleaned: CleanedSegmentWriter;
}

class LogCompaction {
  readonly #log: LogState;
  readonly #nowMs: number;
  readonly #cleaner: BatchCleaner;
  /** The location of the current batch, for log messages. */
  #location: { readonly segment: Segment; readonly position: number } | undefined;
  readonly #scratch = new ScratchBuffer();
  #bytesBefore = 0;
  #bytesAfter = 0;

  constructor(log: LogState, nowMs: number) {
    this.#log = log;
    this.#nowMs = nowMs;
    const { context } = log;
    this.#cleaner = new BatchCleaner({
      slicer: new TimeSlicer(context.clock, () => context.cleaner().ioBytesPerSecond),
      throwIfAborted: () => this.#throwIfAborted(),
      onUnreadable: ({ message }) =>
        context.logger?.warn(
          { event: 'compaction.batch_unreadable',
            partition: log.directory,
            segment: this.#location?.segment.log.path,
            position: this.#location?.position,
            reason: message,
          },
          'compaction skipped a batch with unreadable records',
        ),
    });
  }

  async run({ firstDirty, endOffset: wantedEnd }: CleanableRange): Promise<CompactionResult | undefined> {
    const log = this.#log;
    const endOffset = Math.min(wantedEnd, await this.#checkpointSealedSegments(wantedEnd));
    let passes = 0;
    let cleanedTo = firstDirty;
    while (cleanedTo < endOffset) {
      const keys = this.#newKeyMap(endOffset - cleanedTo);
      const mappedTo = await this.#fillKeyMap(keys, cleanedTo, endOffset);
      const before = this.#bytesBefore;
      const complete = await this.#rewrite({
        keys,
        mappedTo,
        endOffset,
        nowMs: this.#nowMs,
        // A delete horizon is a timestamp, so it counts from the real wall clock even while deletion lags.
        deleteRetentionMs:
          Math.max(0, log.config.deleteRetentionMs) + (log.context.clock.expiryLagMs?.() ?? 0),
        lastOfProducer: (producerId) => log.lastOfProducer(producerId),
        scratch: this.#scratch,
      });
      passes += 1;
      if (passes > 1) this.#bytesBefore = before;
      // Retention deleted segments during the pass. The next compaction handles the rest.
      if (!complete) break;
      cleanedTo = mappedTo;
      log.compaction.advanceTo(cleanedTo);
      log.markDirty();
    }
    if (passes === 0) return undefined;
    return {
      compacted: true,
      cleanedTo,
      bytesBefore: this.#bytesBefore,
      bytesAfter: this.#bytesAfter,
      passes,
    };
  }

  /**
   * Waits for a checkpoint that covers all sealed segments and allows gaps below `endOffset`. Returns the end
   * offset of those segments.
   */
  async #checkpointSealedSegments(endOffset: number): Promise<number> {
    const log = this.#log;
    // This segment will have a file once all currently durable batches are flushed.
    const newest = log.segments.find(log.durableEndOffset - 1);
    log.compaction.allowGapsBelow(endOffset);
    await log.aborted.ensureReconciled();
    await log.context.awaitCheckpoint(log.member);
    this.#throwIfAborted();
    return newest?.baseOffset ?? 0;
  }

  #newKeyMap(offsets: number): KeyMap {
    const { dedupeBufferBytes, dedupeLoadFactor } = this.#log.context.cleaner();
    return new KeyMap(dedupeBufferBytes, dedupeLoadFactor, offsets);
  }

  /**
   * Adds the keys from `from` on to the map. Returns the offset at which the map filled up, or `endOffset`.
   */
  async #fillKeyMap(keys: KeyMap, from: number, endOffset: number): Promise<number> {
    const log = this.#log;
    const outcomes = new TransactionOutcomes(await log.aborted.find(from, endOffset));
    for (const { segment, end } of this.#segmentsFrom(from, endOffset)) {
      let fullAt: number | undefined;
      await scanSegment(segment, {
        from: await segment.indexes.locate(from),
        verify: true,
        onBatch: async (bytes, at, position, size) => {
          this.#location = { segment, position };
          fullAt = await this.#cleaner.mapKeys(bytes, at, size, from, keys, outcomes);
          return fullAt === undefined;
        },
      });
      if (fullAt !== undefined) return fullAt;
      if (end >= endOffset) break;
    }
    return endOffset;
  }

  /**
   * Rewrites all segments that start below `rules.mappedTo`. Returns false if some were deleted concurrently.
   */
  async #rewrite(rules: FilterRules): Promise<boolean> {
    const log = this.#log;
    const segments = this.#segmentsFrom(0, rules.mappedTo);
    const first = segments[0]?.segment.baseOffset ?? 0;
    const outcomes = new TransactionOutcomes(await log.aborted.find(first, segments.at(-1)?.end ?? first));
    this.#bytesBefore = 0;
    this.#bytesAfter = 0;
    let group: SegmentGroup | undefined;
    let complete = true;
    try {
      for (const sealed of segments) {
        if (
          group !== undefined &&
          !mayJoin(group.cleaned.size, group.cleaned.segment.baseOffset, sealed, log.config)
        ) {
          const full = group;
          group = undefined;
          complete = (await this.#installGroup(full)) && complete;
        }
        group ??= { replaced: [], end: 0, cleaned: new CleanedSegmentWriter(log, sealed.segment.baseOffset) };
        await this.#filterSegment(sealed.segment, group.cleaned, outcomes, rules);
        group.replaced.push(sealed.segment);
        group.end = sealed.end;
      }
    } catch (error) {
      await group?.cleaned.remove();
      throw error;
    }
    return group === undefined ? complete : (await this.#installGroup(group)) && complete;
  }

  /** Swaps in the group's cleaned segment. Returns false if some of its source segments have been deleted. */
  async #installGroup({ replaced, end, cleaned }: SegmentGroup): Promise<boolean> {
    const swap: { outcome: SwapOutcome } = { outcome: 'not begun' };
    try {
      await cleaned.finish();
      this.#throwIfAborted();
      for (const segment of replaced) this.#bytesBefore += segment.written.size;
      this.#bytesAfter += cleaned.segment.written.size;
      // A single unchanged segment needs no swap.
      if (replaced.length === 1 && !cleaned.changed) return true;
      const { segment, aborted } = cleaned;
      await this.#log.io.run(() =>
        swapIn(this.#log, replaced, end, segment, aborted, (outcome) => {
          swap.outcome = outcome;
        }),
      );
      return swap.outcome === 'done';
    } finally {
      // Once the swap has begun, recovery needs the new files, so keep them even after a failure.
      if (swap.outcome === 'not begun') await cleaned.remove();
    }
  }

  async #filterSegment(
    segment: Segment,
    cleaned: CleanedSegmentWriter,
    outcomes: TransactionOutcomes,
    rules: FilterRules,
  ): Promise<void> {
    await scanSegment(segment, {
      from: { position: 0, lastOffset: undefined, baseOffset: segment.baseOffset },
      verify: true,
      onBatch: async (bytes, at, position, size) => {
        this.#location = { segment, position };
        const { filtered, aborted } = await this.#cleaner.filter(bytes, at, size, rules, outcomes);
        if (aborted !== undefined) cleaned.aborted.push(aborted);
        if (filtered === 'keep') await cleaned.add(bytes, at, size);
        else cleaned.changed = true;
        if (typeof filtered !== 'string') await cleaned.add(filtered, 0, filtered.length);
      },
    });
  }

  #segmentsFrom(from: number, endOffset: number): SealedSegment[] {
    return sealedSegments(this.#log).filter(
      ({ segment, end }) => end > from && segment.baseOffset < endOffset,
    );
  }

  #throwIfAborted(): void {
    if (this.#log.closed || !this.#log.config.compacts || !this.#log.context.cleaner().enabled)
      throw new CompactionAbortedError();
  }
}
