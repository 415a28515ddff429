// Apache Kafka stores a schedule even if no scheduler runs, and the job then waits forever. A scheduler
// commits an offset for each schedule topic that it serves, which shows that it exists.
//
// Invariant: a scheduler that is only down causes no error, because its offset remains.

import { SCHEDULE_TOPIC_CONFIGS, SCHEDULER_GROUP, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import { createAdmin } from '../admin/admin.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ensureTopic } from '../cluster/ensure-topic.ts';
import { cancellableSleep } from '../cluster/wait.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';

/** How long a scheduler may take to find a new schedule topic. */
const TIMEOUT_MS = 30_000;
const POLL_MS = 500;

/**
 * Resolves once a scheduler has served `target`, or if this client may not describe the scheduler's group.
 *
 * @throws KafkaError, with code UNSUPPORTED_BY_BROKER if there is no scheduler
 */
export async function requireScheduler(
  cluster: Cluster,
  target: string,
  signal?: AbortSignal,
): Promise<void> {
  const topic = scheduleTopicOf(target);
  await ensureTopic(cluster, topic, SCHEDULE_TOPIC_CONFIGS, TIMEOUT_MS);
  const { groups } = createAdmin(cluster);
  const partitions = [{ topic, partition: 0 }];
  const deadline = cluster.clock.monotonic() + TIMEOUT_MS;
  while (cluster.clock.monotonic() < deadline) {
    try {
      const committed = await groups.committed(SCHEDULER_GROUP, { partitions, signal });
      if (committed.some(({ offset }) => offset >= 0)) return;
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'GROUP_AUTHORIZATION_FAILED') return;
      throw error;
    }
    await cancellableSleep(cluster, POLL_MS, signal, 'waiting for a scheduler');
  }
  throw clientError('UNSUPPORTED_BY_BROKER', 'no scheduler serves this topic', {
    topic: target,
    hint: `On Apache Kafka, delays, repeats and a list as retry.backoff need "moldau scheduler ${target}".`,
  });
}
