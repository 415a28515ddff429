import type { Kafka } from '@moldau/client/kafka.ts';
import type { Consumer } from '@moldau/client/consumer/consumer-api.ts';
import { EndWatch, endSignal } from './end-watch.ts';
import type { ReadOffsets } from './last-records.ts';

/** The fetch.max.wait.ms for short runs. */
export const SHORT_WAIT_MS = 50;

/** Creates a ReadOffsets function that consumes the ranges to see which offsets hold visible records. */
export function offsetsReader(
  kafka: Kafka,
  isolation: 'read_committed' | 'read_uncommitted',
  signal: AbortSignal,
): ReadOffsets {
  return async (stretches, count) => {
    const found = new Map(stretches.map((each) => [keyOf(each), { end: each.end, offsets: [] as number[] }]));
    const assign = stretches.map(({ topic, partition, start }) => ({ topic, partition, offset: start }));
    await using consumer = kafka.consumer({
      assign,
      isolation,
      fetch: { maxWait: SHORT_WAIT_MS },
    }) as Consumer;
    const ends = new Map(stretches.map((each) => [keyOf(each), each.end]));
    using end = endSignal(new EndWatch(consumer, ends, false));
    try {
      for await (const batch of consumer.batches({ signal: AbortSignal.any([signal, end.signal]) })) {
        const of = found.get(keyOf(batch))!;
        for (const { offset } of batch.records) if (offset < of.end) of.offsets.push(offset);
        if (of.offsets.length > 2 * count) of.offsets.splice(0, of.offsets.length - count);
      }
    } catch (error) {
      if (signal.aborted || !end.signal.aborted) throw error;
    }
    return [...found.values()].map(({ offsets }) => offsets.slice(-count));
  };
}

const keyOf = ({ topic, partition }: { readonly topic: string; readonly partition: number }): string =>
  `${topic} ${partition}`;
