// Finds the start offsets for `consume --last n`. Subtracting n from the end offset is not enough, because
// transaction markers occupy offsets and compaction leaves gaps. The search therefore reads backwards from
// the end in growing steps until it has found enough records.

import type { Consumer, Kafka } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import { createEndSignal, EndWatch } from './end-watch.ts';

export interface OffsetRange {
  readonly topic: string;
  readonly partition: number;
  readonly start: number;
  /** The exclusive end offset of the range. */
  readonly end: number;
}

/**
 * Returns, for each range, the offsets of its last `count` records in ascending order. For a range with fewer
 * records, it returns the offsets of all records.
 */
export type ReadOffsets = (
  ranges: readonly OffsetRange[],
  count: number,
) => Promise<readonly (readonly number[])[]>;

const STEP_MULTIPLIER = 4;

/** Returns, for each partition, the offset from which a consumer reads the last `count` records. */
export async function findLastRecordOffsets(
  partitions: readonly OffsetRange[],
  count: number,
  read: ReadOffsets,
): Promise<readonly number[]> {
  const searches = partitions.map((partition) => ({ partition, from: partition.end, missing: count }));
  for (let step = count; ; step *= STEP_MULTIPLIER) {
    const unfinished = searches.filter(
      ({ partition, from, missing }) => missing > 0 && from > partition.start,
    );
    if (unfinished.length === 0) return searches.map(({ from }) => from);
    const ranges = unfinished.map(({ partition, from }) => ({
      ...partition,
      start: Math.max(partition.start, from - step),
      end: from,
    }));
    const found = await read(ranges, count);
    for (const [at, search] of unfinished.entries()) {
      const offsets = found[at]!;
      search.from = offsets.at(-search.missing) ?? ranges[at]!.start;
      search.missing -= offsets.length;
    }
  }
}

/** The `fetch.max.wait.ms` for consumers that exit soon, so that an empty fetch does not delay them. */
export const SHORT_WAIT_MS = 50;

/** Creates a ReadOffsets function that consumes the ranges to see which offsets hold visible records. */
export function createOffsetsReader(
  kafka: Kafka,
  isolation: 'read_committed' | 'read_uncommitted',
  signal: AbortSignal,
): ReadOffsets {
  return async (ranges, count) => {
    const found = new Map(
      ranges.map((each) => [partitionKey(each), { end: each.end, offsets: [] as number[] }]),
    );
    const assign = ranges.map(({ topic, partition, start }) => ({ topic, partition, offset: start }));
    await using consumer = kafka.consumer({
      assign,
      isolation,
      fetch: { maxWait: SHORT_WAIT_MS },
    }) as Consumer;
    const endOffsets = new Map(ranges.map((each) => [partitionKey(each), each.end]));
    using end = createEndSignal(new EndWatch(consumer, endOffsets, false));
    try {
      for await (const batch of consumer.batches({ signal: AbortSignal.any([signal, end.signal]) })) {
        const entry = found.get(partitionKey(batch))!;
        for (const { offset } of batch.records) if (offset < entry.end) entry.offsets.push(offset);
        if (entry.offsets.length > 2 * count) entry.offsets.splice(0, entry.offsets.length - count);
      }
    } catch (error) {
      if (signal.aborted || !end.signal.aborted) throw error;
    }
    return [...found.values()].map(({ offsets }) => offsets.slice(-count));
  };
}
