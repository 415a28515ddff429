// Internals that only the suites, the benchmarks, the tools and the tests of other packages need.

export type { ClusterOptions } from '../src/cluster/cluster-options.ts';
export type { Cluster } from '../src/cluster/cluster.ts';
export { openConnection } from '../src/connection/open-connection.ts';
export { Authenticator } from '../src/connection/sasl/authenticator.ts';
export type { CommonConsumerOptions } from '../src/consumer/consumer-options.ts';
export { createConsumer } from '../src/consumer/consumer.ts';
export { CONSUMER_GROUP_HEARTBEAT } from '../src/consumer/group/consumer-protocol/running-consumer-protocol-member.ts';
export { createOffsetStore } from '../src/consumer/group/group-membership.ts';
export type { GroupOptions, MembershipHandler, MembershipState } from '../src/consumer/membership.ts';
export { listOffsetsOnce } from '../src/consumer/position/list-offsets.ts';
export { brokerError, clientError, UnreachableError } from '../src/errors/kafka-error.ts';
export { exactlyOnce } from '../src/exactly-once/exactly-once.ts';
export { partitionForKey } from '../src/producer/partitioner.ts';
export { createProducer } from '../src/producer/producer.ts';
export { createTransactionalProducer } from '../src/producer/transaction/transactional-producer.ts';
export { prepareWorker } from '../src/share/run/prepare-worker.ts';
export { createShareConsumer } from '../src/share/share-consumer.ts';
export type { AcknowledgeResult } from '../src/share/share-options.ts';
