// Reads a whole topic of a queue, for a search or a count.

import type { Kafka, TopicPartition } from '@moldau/client';
import { type RecordContent, recordsOf, StateReader } from '@moldau/client/service';
import type { RecordCursor } from '@moldau/protocol/records';
import type { ScanOptions } from './schedules.ts';

export interface Position extends TopicPartition {
  readonly offset: number;
}

/** Visits the committed records that a topic has now. A topic that does not exist has none. */
export async function scanTopic(
  { admin, cluster }: Kafka,
  topic: string,
  { pace, ...call }: ScanOptions,
  visit: (record: RecordCursor, at: Position) => void,
): Promise<void> {
  const metadata = (await cluster.topics([topic], { ...call, allowMissing: true })).get(topic);
  for (const { partition } of metadata?.partitions ?? []) {
    const committed = { ...call, isolation: 'read_committed' } as const;
    const { offset: startOffset } = await admin.offsets.list({ topic, partition, at: 'earliest' }, committed);
    const { offset: end } = await admin.offsets.list({ topic, partition, at: 'latest' }, committed);
    let bytes = 0;
    const reader = new StateReader(cluster, {
      topic,
      partitions: [partition],
      startOffset,
      signal: call.signal,
      apply(batch) {
        for (const record of recordsOf(batch)) {
          bytes += record.sizeInBytes;
          visit(record, { topic, partition, offset: record.offset });
        }
      },
    });
    while (reader.position(partition) < end) {
      await reader.readTo(partition, reader.position(partition) + 1);
      await pace?.(bytes);
      bytes = 0;
    }
  }
}

export function toContent({
  key,
  value,
  headers,
}: Pick<RecordCursor, 'key' | 'value'> & {
  readonly headers: Readonly<RecordCursor['headers']>;
}): RecordContent {
  return { key, value, headers: headers.map((each) => [each.key, each.value]) };
}
