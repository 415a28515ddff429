// Creates a topic and waits until it appears in the metadata.
import { createAdmin } from '@moldau/client/admin';
import type { Cluster } from '@moldau/client/test-support/internals';

export async function createTopic(cluster: Cluster, topic: string, partitions: number): Promise<void> {
  await createAdmin(cluster).topics.create({ topic, partitions, replicationFactor: 1 });
  await cluster.topics([topic]);
}
