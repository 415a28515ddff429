// Logs every leadership change that involves a broker of this process, with one line per topic.
import type { Logger } from '../observability/logger.ts';
import type { MetadataStore } from './metadata-store.ts';

/** Logs until the returned function is called. */
export function logLeaderChanges(
  metadata: MetadataStore,
  brokerIds: readonly number[],
  logger: Logger,
): () => void {
  return metadata.subscribe((image, previous, topics) => {
    for (const topic of topics) {
      const before = previous.topics.get(topic);
      const after = image.topics.get(topic);
      if (before === undefined || after === undefined || before.id !== after.id) continue;
      const changes = before.partitions.flatMap(({ leader: from }, partition) => {
        const { leader: to, leaderEpoch } = after.partitions[partition]!;
        const isOurs = brokerIds.includes(from) || brokerIds.includes(to);
        return from !== to && isOurs ? [{ partition, from, to, leaderEpoch }] : [];
      });
      if (changes.length > 0)
        logger.info({ event: 'partition.leader_changed', topic, changes }, 'partition leadership changed');
    }
  });
}
