// Forces safe values for the configs of internal topics, regardless of topic and broker configs. These topics
// hold the state of all groups and transactions. A wrong `retention.ms` would lose offsets, and a wrong
// `max.message.bytes` would block commits. Other configs apply as usual.
import type { TopicConfig } from './topic-config.ts';

/** Kafka's default for `message.max.bytes`. The coordinators are tested with batches of this size. */
const MIN_BATCH_BYTES = 1_048_588;

/**
 * @param compacts false for a topic whose records depend on earlier ones. Its coordinator deletes obsolete
 *   records.
 */
export function internalTopicConfig(config: TopicConfig, compacts: boolean): TopicConfig {
  return {
    ...config,
    log: { ...config.log, deletes: false, compacts },
    cleanupPolicy: new Set([compacts ? 'compact' : 'delete']),
    maxMessageBytes: Math.max(config.maxMessageBytes, MIN_BATCH_BYTES),
  };
}
