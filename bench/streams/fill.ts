// Creates and fills an input topic of the stream processing benchmark.
import type { Kafka } from '@moldau/client';
import { jsonTopic } from './workloads.ts';

const RECORDS_PER_SEND = 20_000;

export async function fill(
  kafka: Kafka,
  name: string,
  count: number,
  toRecord: (index: number) => { key: string; value: object; timestamp: number },
  partitions = 1,
): Promise<void> {
  await kafka.admin.topics.create({ topic: name, partitions });
  await using producer = kafka.producer();
  for (let from = 0; from < count; from += RECORDS_PER_SEND) {
    const length = Math.min(RECORDS_PER_SEND, count - from);
    const records = Array.from({ length }, (_, at) => toRecord(from + at));
    await producer.sendMany(jsonTopic<object>(name), records);
  }
}
