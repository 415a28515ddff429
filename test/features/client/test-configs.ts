// Broker configs that speed up tests on both Moldau and Kafka: no initial rebalance delay, and short session
// timeouts.
export const TEST_CONFIGS: readonly string[] = [
  'group.initial.rebalance.delay.ms=0',
  'group.min.session.timeout.ms=100',
  'group.consumer.min.session.timeout.ms=100',
  'group.consumer.min.heartbeat.interval.ms=50',
];

/** Additional configs for a single-node Kafka, whose internal topics default to three replicas. */
export const KAFKA_TEST_CONFIGS: readonly string[] = [
  ...TEST_CONFIGS,
  'share.coordinator.state.topic.replication.factor=1',
  'share.coordinator.state.topic.num.partitions=3',
  'share.coordinator.state.topic.min.isr=1',
  'group.share.min.record.lock.duration.ms=1000',
];
