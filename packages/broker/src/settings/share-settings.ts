// The broker-wide share group configs (KIP-932), which a group cannot override.
import type { ConfigValues } from './setting-values.ts';

export interface ShareBrokerConfig {
  /** `group.share.max.share.sessions` */
  readonly maxSessions: number;
  /** `group.share.max.size`: the maximum number of members per group. */
  readonly maxGroupSize: number;
  readonly updatesPerSnapshot: number;
  readonly pruneIntervalMs: number;
  readonly topicNumPartitions: number;
  readonly topicReplicationFactor: number;
  readonly topicMinIsr: number;
  readonly topicSegmentBytes: number;
  /** `errors.deadletterqueue.topic.name.prefix` */
  readonly deadLetterPrefix: string;
  /** `errors.deadletterqueue.auto.create.topics.enable` */
  readonly createsDeadLetterTopics: boolean;
}

export const shareBrokerConfig = (values: ConfigValues): ShareBrokerConfig => ({
  maxSessions: values.number('group.share.max.share.sessions'),
  maxGroupSize: values.number('group.share.max.size'),
  updatesPerSnapshot: values.number('share.coordinator.snapshot.update.records.per.snapshot'),
  pruneIntervalMs: values.number('share.coordinator.state.topic.prune.interval.ms'),
  topicNumPartitions: values.number('share.coordinator.state.topic.num.partitions'),
  topicReplicationFactor: values.number('share.coordinator.state.topic.replication.factor'),
  topicMinIsr: values.number('share.coordinator.state.topic.min.isr'),
  topicSegmentBytes: values.number('share.coordinator.state.topic.segment.bytes'),
  deadLetterPrefix: values.text('errors.deadletterqueue.topic.name.prefix') ?? '',
  createsDeadLetterTopics: values.boolean('errors.deadletterqueue.auto.create.topics.enable'),
});
