// Opens the log of a sink's partition together with the undeletions of its topic.

import type { Kafka, TopicPartition } from '@moldau/client';
import { AdminContext, listMerges, type PartitionMerge } from '@moldau/client/admin';
import { type LogReader, openLogReader } from '@moldau/client/service';

export interface SinkLog extends LogReader {
  /** Lists the undeletions that have appended a successor to the partition, oldest first. */
  listMerges?(): Promise<readonly PartitionMerge[]>;
}

export function openSinkLog(
  { cluster }: Kafka,
  { topic, partition }: TopicPartition,
  signal: AbortSignal,
): SinkLog {
  return Object.assign(openLogReader(cluster, { topic, partition }, { signal }), {
    async listMerges() {
      const merges = await listMerges(new AdminContext(cluster), topic, { signal });
      return merges.filter((merge) => merge.partition === partition);
    },
  });
}
