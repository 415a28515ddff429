// The broker configs of the group, transaction and share coordinators. The broker-wide defaults and bounds of
// group configs are declared in group-configs.ts.
import {
  boolean,
  className,
  type ConfigOf,
  int,
  list,
  long,
  MAX_INT,
  short,
  string,
} from '../config-definition.ts';
import { MIN_INTERNAL_SEGMENT_BYTES } from './topic-configs.ts';

/** The only topology description plugin that Kafka ships (KIP-1331). */
export const IN_MEMORY_DESCRIPTION_PLUGIN =
  'org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin';

/** Each entry becomes a field of `BrokerConfig`. */
export const COORDINATOR_CONFIGS = {
  groupInitialRebalanceDelayMs: int('group.initial.rebalance.delay.ms', 3000, {
    doc:
      'How long the coordinator waits for more members to join an empty group before the first rebalance, ' +
      'in ms.',
  }),
  groupMinSessionTimeoutMs: int('group.min.session.timeout.ms', 6000, {
    doc: 'The minimum session timeout that a member of a classic group may request, in ms.',
  }),
  groupMaxSessionTimeoutMs: int('group.max.session.timeout.ms', 1_800_000, {
    doc: 'The maximum session timeout that a member of a classic group may request, in ms.',
  }),
  groupRebalanceProtocols: list('group.coordinator.rebalance.protocols', 'classic,consumer,streams', {
    valid: '[consumer, classic, share, streams]',
    doc:
      'The enabled group protocols. The list must include `classic`. Listing `share` has no effect, ' +
      'because the share.version feature controls share groups.',
  }),
  groupMaxSize: int('group.max.size', MAX_INT, {
    valid: '[1,...]',
    doc: 'The maximum number of members of a classic group.',
  }),
  offsetMetadataMaxBytes: int('offset.metadata.max.bytes', 4096, {
    doc: 'The maximum length of the metadata string that a client may commit with an offset.',
  }),
  offsetsRetentionMs: int('offsets.retention.minutes', 10_080, {
    valid: '[1,...]',
    doc:
      'The time after which the committed offsets of an empty group expire, in minutes. Unless you set it, ' +
      'they expire only if the coordinator is short of memory.',
  }).map((minutes) => minutes * 60_000),
  offsetsRetentionCheckIntervalMs: long('offsets.retention.check.interval.ms', 600_000, {
    valid: '[1,...]',
    doc: 'How often the coordinator checks for expired offsets, in ms.',
  }),
  offsetsTopicNumPartitions: int('offsets.topic.num.partitions', 50, {
    valid: '[1,...]',
    doc: 'The number of partitions of __consumer_offsets. It applies only when the topic is created.',
  }),
  offsetsTopicReplicationFactor: short('offsets.topic.replication.factor', 3, {
    valid: '[1,...]',
    doc: 'The replication factor of __consumer_offsets. It is capped at the number of brokers.',
  }),
  offsetsTopicSegmentBytes: int('offsets.topic.segment.bytes', 104_857_600, {
    valid: `[${MIN_INTERNAL_SEGMENT_BYTES},...]`,
    doc: 'The segment size of __consumer_offsets, in bytes.',
  }),
  transactionMaxTimeoutMs: int('transaction.max.timeout.ms', 900_000, {
    valid: '[1,...]',
    doc: 'The maximum transaction timeout that a producer may request, in ms.',
  }),
  transactionAbortTimedOutIntervalMs: int(
    'transaction.abort.timed.out.transaction.cleanup.interval.ms',
    10_000,
    {
      valid: '[1,...]',
      doc: 'How often the coordinator aborts transactions that have timed out, in ms.',
    },
  ),
  transactionalIdExpirationMs: int('transactional.id.expiration.ms', 604_800_000, {
    valid: '[1,...]',
    doc: 'The time after which a transactional id without a transaction expires, in ms.',
  }),
  transactionRemoveExpiredIntervalMs: int(
    'transaction.remove.expired.transaction.cleanup.interval.ms',
    3_600_000,
    {
      valid: '[1,...]',
      doc: 'How often the coordinator removes expired transactional ids, in ms.',
    },
  ),
  transactionTwoPhaseCommitEnable: boolean('transaction.two.phase.commit.enable', false, {
    doc:
      'Whether producers may take part in an external two-phase commit (KIP-939). Such transactions never ' +
      'time out.',
  }),
  transactionTopicNumPartitions: int('transaction.state.log.num.partitions', 50, {
    valid: '[1,...]',
    doc: 'The number of partitions of __transaction_state. It applies only when the topic is created.',
  }),
  transactionTopicReplicationFactor: short('transaction.state.log.replication.factor', 3, {
    valid: '[1,...]',
    doc: 'The replication factor of __transaction_state. It is capped at the number of brokers.',
  }),
  transactionTopicMinIsr: int('transaction.state.log.min.isr', 2, {
    valid: '[1,...]',
    doc:
      'The min.insync.replicas of __transaction_state. It applies only when the topic is created, and is ' +
      'capped at its replication factor.',
  }),
  transactionTopicSegmentBytes: int('transaction.state.log.segment.bytes', 104_857_600, {
    valid: `[${MIN_INTERNAL_SEGMENT_BYTES},...]`,
    doc: 'The segment size of __transaction_state, in bytes.',
  }),
  consumer: {
    maxSize: int('group.consumer.max.size', MAX_INT, {
      valid: '[1,...]',
      doc: 'The maximum number of members of a consumer group (KIP-848).',
    }),
    assignors: list('group.consumer.assignors', 'uniform,range', {
      doc: 'The server-side assignors of consumer groups (KIP-848): uniform, range. The first is the default.',
    }),
    migrationPolicy: string('group.consumer.migration.policy', 'bidirectional', {
      valid: '(case insensitive) [DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL]',
      doc:
        'Whether a non-empty group may convert from the classic to the consumer protocol (upgrade), in the ' +
        'other direction (downgrade), in both (bidirectional), or not at all (disabled).',
    }).map((policy) => policy.toLowerCase()),
    patternRefreshIntervalMs: int('group.consumer.regex.refresh.interval.ms', 600_000, {
      valid: '[10000,...]',
      internal: true,
      doc:
        'How often the regular expression subscriptions of consumer groups are resolved again to apply ACL ' +
        'changes, in ms.',
    }),
  },
  share: {
    maxSessions: int('group.share.max.share.sessions', 2000, {
      valid: '[1,...]',
      doc:
        'The maximum number of share sessions on one broker. Each member that fetches from the broker has ' +
        'one.',
    }),
    maxGroupSize: int('group.share.max.size', 200, {
      valid: '[1,...,1000]',
      doc: 'The maximum number of members of a share group.',
    }),
    updatesPerSnapshot: int('share.coordinator.snapshot.update.records.per.snapshot', 500, {
      valid: '[0,...,500]',
      doc:
        'The number of update records that the share coordinator writes for a share partition between two ' +
        'snapshots.',
    }),
    pruneIntervalMs: int('share.coordinator.state.topic.prune.interval.ms', 300_000, {
      valid: '[1,...]',
      internal: true,
      doc: 'How often obsolete records are deleted from __share_group_state, in ms.',
    }),
    topicNumPartitions: int('share.coordinator.state.topic.num.partitions', 50, {
      valid: '[1,...]',
      doc: 'The number of partitions of __share_group_state. It applies only when the topic is created.',
    }),
    topicReplicationFactor: short('share.coordinator.state.topic.replication.factor', 3, {
      valid: '[1,...]',
      doc: 'The replication factor of __share_group_state. It is capped at the number of brokers.',
    }),
    topicMinIsr: short('share.coordinator.state.topic.min.isr', 2, {
      valid: '[1,...]',
      doc:
        'The min.insync.replicas of __share_group_state. It applies only when the topic is created, and is ' +
        'capped at its replication factor.',
    }),
    topicSegmentBytes: int('share.coordinator.state.topic.segment.bytes', 104_857_600, {
      valid: `[${MIN_INTERNAL_SEGMENT_BYTES},...]`,
      doc: 'The segment size of __share_group_state, in bytes.',
    }),
    deadLetterPrefix: string('errors.deadletterqueue.topic.name.prefix', 'dlq.', {
      dynamic: 'cluster-wide',
      doc: 'The prefix that the names of dead-letter topics must have (KIP-1191).',
    }),
    createsDeadLetterTopics: boolean('errors.deadletterqueue.auto.create.topics.enable', false, {
      dynamic: 'cluster-wide',
      doc: 'Whether the dead-letter topic of a share group is created if it does not exist (KIP-1191).',
    }),
  },
  streams: {
    maxSize: int('group.streams.max.size', MAX_INT, {
      valid: '[1,...]',
      doc: 'The maximum number of members of a streams group.',
    }),
    storesDescriptions: className('group.streams.topology.description.plugin.class', null, {
      doc:
        `Set it to ${IN_MEMORY_DESCRIPTION_PLUGIN} to collect topology descriptions ` +
        '(KIP-1331). Other classes are rejected.',
    }).map((plugin = '') => plugin !== ''),
  },
};

export type ConsumerBrokerConfig = ConfigOf<typeof COORDINATOR_CONFIGS.consumer>;
