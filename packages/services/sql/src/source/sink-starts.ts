// Reads from `__moldau_sinks` where a topic's sinks must start. An archive has no position in a partition
// until it has a record of it, so only this list shows that earlier records were meant for it.

import { type Kafka, KafkaError } from '@moldau/client';
import { recordsOf, StateReader } from '@moldau/client/service';
import { SinkList, SINKS_TOPIC } from '@moldau/protocol/records/sink-list';

const UNREADABLE = new Set(['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED']);

/**
 * The result is empty if the cluster has no list, or the client may not read it.
 *
 * @throws KafkaError
 */
export async function readSinkStarts(
  { admin, cluster }: Kafka,
  topic: string,
  signal: AbortSignal,
): Promise<Map<number, number>> {
  const list = new SinkList();
  try {
    // The reader would wait for a missing topic.
    await admin.topics.describe(SINKS_TOPIC, { signal });
    await cluster.refreshMetadata([SINKS_TOPIC]);
    await new StateReader(cluster, {
      topic: SINKS_TOPIC,
      partitions: [0],
      signal,
      apply: (batch) => {
        for (const { key, value } of recordsOf(batch)) list.apply(key, value);
      },
    }).readToEnd('last-stable');
  } catch (error) {
    if (!(error instanceof KafkaError && UNREADABLE.has(error.code))) throw error;
  }
  return list.findStarts(topic);
}
