import type { Kafka } from '@moldau/client/kafka.ts';
import type { Consumer } from '@moldau/client/consumer/consumer-api.ts';
import { EndWatch, createEndSignal } from './end-watch.ts';
import type { ReadOffsets } from './last-records.ts';

/** The fetch.max.wait.ms for short runs. */
export const SHORT_WAIT_MS = 50;

/** Creates a ReadOffsets function that consumes the ranges to see which offsets hold visible records. */
export function createOffsetsReader(
  kafka: Kafka,
  isolation: 'read_committed' | 'read_uncommitted',
  signal: AbortSignal,
): ReadOffsets {
  return async (ranges, count) => {
    const found = new Map(ranges.map((each) => [partitionKey(each), { end: each.end, offsets: [] as number[] }]));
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

const partitionKey = ({ topic, partition }: { readonly topic: string; readonly partition: number }): string =>
  `${topic} ${partition}`;
