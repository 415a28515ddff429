// Runs a scheduler outside a broker. Its instances divide the schedule topics through a consumer group, so
// that each topic has one active scheduler and the others stand by.
//
// Invariant: the consumer never reads or commits. It only provides the assignment.

import { scheduleTargetOf, SCHEDULE_TOPIC_PREFIX, SCHEDULER_GROUP } from '@moldau/protocol/records/schedule';
import type { Scheduler } from './scheduler.ts';

/** The group of the checkpoints must stay empty, because only then can a non-member commit to it. */
const MEMBERS_GROUP = `${SCHEDULER_GROUP}.members`;
const SESSION_TIMEOUT_MS = 10_000;
const TOPIC_REFRESH_MS = 2000;

/**
 * Serves the schedule topics of the matching targets, including future ones, until the scheduler is closed.
 *
 * @param targets topic names, in which `*` matches any characters
 * @throws KafkaError if the scheduler cannot join its group
 */
export async function runStandalone(scheduler: Scheduler, targets: readonly string[]): Promise<void> {
  const toPattern = (name: string): string =>
    name.replaceAll(/[^\w*-]/g, String.raw`\$&`).replaceAll('*', '.*');
  const assigned = new Set<string>();
  const remove = (partitions: readonly { readonly topic: string; readonly partition: number }[]): void => {
    for (const { topic, partition } of partitions)
      if (partition === 0) assigned.delete(scheduleTargetOf(topic)!);
    scheduler.assign(assigned);
  };
  const consumer = scheduler.kafka.consumer({
    group: MEMBERS_GROUP,
    topics: targets.map((target) => new RegExp(`^${toPattern(SCHEDULE_TOPIC_PREFIX + target)}$`)),
    // With the classic protocol, the client chooses how soon a standby takes over.
    protocol: 'classic',
    sessionTimeout: SESSION_TIMEOUT_MS,
    topicRefresh: TOPIC_REFRESH_MS,
    autoCommit: false,
    onOffsetReset: () => {},
    onRebalance: {
      assigned(partitions) {
        consumer.pause(partitions);
        for (const { topic, partition } of partitions)
          if (partition === 0) assigned.add(scheduleTargetOf(topic)!);
        scheduler.assign(assigned);
      },
      revoked: remove,
      lost: remove,
    },
  });
  await consumer.run({ handler: () => {} });
}
