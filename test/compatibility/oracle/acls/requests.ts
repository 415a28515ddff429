// The requests of the ACL comparison. For every API there is a request that reaches each of its authorization
// checks. Most requests name two resources: one that the ACLs cover (its name starts with `m-`) and one that
// no ACL names (`other`).
//
// Invariants:
// - Even if it is allowed, a request changes nothing that shows in a later response. Requests therefore use
//   validateOnly, unknown members and the like.
// - The API, version and variant form the request's key in kafka-responses.txt.
import { testBatch } from '@moldau/broker/test-support/storage';
import { ANY_ACL } from './rounds.ts';

/** Server-specific IDs that the requests need. */
export interface ServerIds {
  readonly topicIds: ReadonlyMap<string, Uint8Array>;
  readonly brokerId: number;
}

export interface RequestSpec {
  /** Kafka's name of the API. */
  readonly api: string;
  readonly version: number;
  /** Distinguishes several requests of the same API and version. */
  readonly variant?: string;
  readonly fields: (ids: ServerIds) => Record<string, unknown>;
}

export const TOPICS = ['m-topic', 'other'];
export const GROUPS = ['m-group', 'other'];
export const TRANSACTIONAL_IDS = ['m-transaction', 'other'];
/** Topics for the DeleteTopics requests. They are recreated before each round. */
export const DELETABLE_TOPICS = ['m-doomed', 'm-doomed-too', 'doomed', 'doomed-too'];

const CONFIG_RESOURCE_TYPES = { broker: 4, logger: 8, metrics: 16, group: 32, topic: 2 };
const getTopicId = ({ topicIds }: ServerIds, name: string): Uint8Array =>
  topicIds.get(name) ?? new Uint8Array(16);
const NO_PRODUCER = { producerId: 987_654, producerEpoch: 0 };
const PARTITION = [{ partitionIndex: 0 }];
const UNKNOWN_MEMBER = { memberId: 'nobody', generationId: 7 };

const spec = (
  api: string,
  version: number,
  fields: RequestSpec['fields'],
  variant?: string,
): RequestSpec => ({
  api,
  version,
  fields,
  ...(variant === undefined ? {} : { variant }),
});

const produceFields = (ids: ServerIds, transactionalId: string | null) => ({
  acks: -1,
  timeoutMs: 1000,
  transactionalId,
  topicData: TOPICS.map((name) => ({
    name,
    topicId: getTopicId(ids, name),
    partitionData: [
      {
        index: 0,
        records: testBatch(
          ['value'],
          transactionalId === null ? {} : { ...NO_PRODUCER, baseSequence: 0, transactional: true },
        ),
      },
    ],
  })),
});

const fetchFields = (ids: ServerIds) => ({
  maxWaitMs: 0,
  maxBytes: 1000,
  sessionEpoch: -1,
  topics: TOPICS.map((topic) => ({
    topic,
    topicId: getTopicId(ids, topic),
    partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }],
  })),
});

const committed = (ids: ServerIds, groupId: string) => ({
  groupId,
  generationIdOrMemberEpoch: -1,
  topics: TOPICS.map((name) => ({
    name,
    topicId: getTopicId(ids, name),
    partitions: [{ partitionIndex: 0, committedOffset: 5 }],
  })),
});

const RECORDS: readonly RequestSpec[] = [
  spec('Produce', 12, (ids) => produceFields(ids, null), 'by name'),
  spec('Produce', 13, (ids) => produceFields(ids, null), 'by id'),
  spec('Produce', 13, (ids) => produceFields(ids, 'm-transaction'), 'in a transaction'),
  spec('Fetch', 12, fetchFields, 'by name'),
  spec('Fetch', 17, fetchFields, 'by id'),
  spec('ListOffsets', 10, () => ({
    replicaId: -1,
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, timestamp: -2 }] })),
  })),
  spec('OffsetForLeaderEpoch', 4, () => ({
    replicaId: -1,
    topics: TOPICS.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] })),
  })),
  spec('DeleteRecords', 2, () => ({
    timeoutMs: 1000,
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, offset: 0 }] })),
  })),
  spec('DescribeProducers', 0, () => ({
    topics: TOPICS.map((name) => ({ name, partitionIndexes: [7] })),
  })),
];

const named = (names: readonly string[]) => names.map((name) => ({ name }));
const NEW_TOPIC = { numPartitions: 1, replicationFactor: 1 };

const DESCRIBED = {
  includeTopicAuthorizedOperations: true,
  includeClusterAuthorizedOperations: true,
  allowAutoTopicCreation: false,
};

const TOPIC_REQUESTS: readonly RequestSpec[] = [
  spec('Metadata', 0, () => ({ topics: named(TOPICS) }), 'by name, version 0'),
  spec('Metadata', 8, () => ({ ...DESCRIBED, topics: named([...TOPICS, 'm-unknown']) }), 'by name'),
  spec('Metadata', 10, () => ({ ...DESCRIBED, topics: null }), 'all'),
  spec(
    'Metadata',
    13,
    (ids) => ({
      includeTopicAuthorizedOperations: true,
      allowAutoTopicCreation: false,
      topics: TOPICS.map((name) => ({ name: null, topicId: getTopicId(ids, name) })),
    }),
    'by id',
  ),
  spec('DescribeTopicPartitions', 0, () => ({
    topics: named([...TOPICS, 'm-unknown']),
    responsePartitionLimit: 100,
  })),
  spec('DescribeTopicPartitions', 0, () => ({ topics: [], responsePartitionLimit: 100 }), 'all'),
  spec('CreateTopics', 7, () => ({
    validateOnly: true,
    timeoutMs: 1000,
    topics: ['m-new', 'new', 'm-topic'].map((name) => ({ name, ...NEW_TOPIC })),
  })),
  spec('CreatePartitions', 3, () => ({
    validateOnly: true,
    timeoutMs: 1000,
    topics: [...TOPICS, 'm-unknown', 'unknown'].map((name) => ({ name, count: 5, assignments: null })),
  })),
  spec(
    'DeleteTopics',
    5,
    () => ({ topicNames: ['m-doomed', 'doomed', 'm-unknown', 'unknown'], timeoutMs: 1000 }),
    'by name',
  ),
  spec(
    'DeleteTopics',
    6,
    (ids) => ({
      timeoutMs: 1000,
      topics: [
        { name: null, topicId: getTopicId(ids, 'm-doomed-too') },
        { name: null, topicId: getTopicId(ids, 'doomed-too') },
        { name: null, topicId: new Uint8Array(16).fill(9) },
      ],
    }),
    'by id',
  ),
  spec('ElectLeaders', 2, () => ({
    electionType: 0,
    timeoutMs: 1000,
    topicPartitions: TOPICS.map((topic) => ({ topic, partitions: [0] })),
  })),
  spec('AlterPartitionReassignments', 0, () => ({
    timeoutMs: 1000,
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, replicas: null }] })),
  })),
  spec('ListPartitionReassignments', 0, () => ({ timeoutMs: 1000, topics: null })),
];

const resources = ({ brokerId }: ServerIds, extra: Record<string, unknown>) => [
  ...TOPICS.map((resourceName) => ({ resourceType: CONFIG_RESOURCE_TYPES.topic, resourceName, ...extra })),
  ...GROUPS.map((resourceName) => ({ resourceType: CONFIG_RESOURCE_TYPES.group, resourceName, ...extra })),
  { resourceType: CONFIG_RESOURCE_TYPES.broker, resourceName: String(brokerId), ...extra },
  { resourceType: CONFIG_RESOURCE_TYPES.metrics, resourceName: 'm-metrics', ...extra },
];

const CONFIGS: readonly RequestSpec[] = [
  spec('DescribeConfigs', 4, (ids) => ({
    resources: resources(ids, { configurationKeys: ['retention.ms'] }),
  })),
  spec('IncrementalAlterConfigs', 1, (ids) => ({
    validateOnly: true,
    resources: resources(ids, { configs: [] }),
  })),
  spec('AlterConfigs', 2, (ids) => ({
    validateOnly: true,
    resources: resources(ids, { configs: [] }),
  })),
  spec(
    'ListConfigResources',
    1,
    () => ({ resourceTypes: [CONFIG_RESOURCE_TYPES.metrics] }),
    'client metrics',
  ),
  spec('ListConfigResources', 1, () => ({ resourceTypes: [CONFIG_RESOURCE_TYPES.topic] }), 'topics'),
];

const coordinators = (keyType: number, keys: readonly string[]) => [
  spec('FindCoordinator', 3, () => ({ keyType, key: keys[0] }), `one, type ${keyType}`),
  spec('FindCoordinator', 6, () => ({ keyType, coordinatorKeys: keys }), `type ${keyType}`),
];

const GROUP_REQUESTS: readonly RequestSpec[] = [
  ...coordinators(0, GROUPS),
  spec('JoinGroup', 9, () => ({
    groupId: 'm-group',
    sessionTimeoutMs: 1,
    rebalanceTimeoutMs: 1000,
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
  })),
  spec('SyncGroup', 5, () => ({
    groupId: 'm-group',
    protocolType: 'consumer',
    protocolName: 'range',
    ...UNKNOWN_MEMBER,
  })),
  spec('Heartbeat', 4, () => ({ groupId: 'm-group', ...UNKNOWN_MEMBER })),
  spec('LeaveGroup', 5, () => ({ groupId: 'm-group', members: [{ memberId: 'nobody' }] })),
  spec('DescribeGroups', 6, () => ({ groups: GROUPS, includeAuthorizedOperations: true })),
  spec('ListGroups', 5, () => ({})),
  spec('DeleteGroups', 2, () => ({ groupsNames: ['m-unknown', 'other'] })),
  spec('OffsetCommit', 9, (ids) => committed(ids, 'm-group'), 'by name'),
  spec('OffsetCommit', 10, (ids) => committed(ids, 'm-group'), 'by id'),
  spec(
    'OffsetFetch',
    7,
    () => ({ groupId: 'm-group', topics: TOPICS.map((name) => ({ name, partitionIndexes: [0] })) }),
    'one group',
  ),
  spec('OffsetFetch', 7, () => ({ groupId: 'm-group', topics: null }), 'one group, all topics'),
  ...[9, 10].map((version) =>
    spec(
      'OffsetFetch',
      version,
      (ids) => ({
        groups: GROUPS.map((groupId) => ({
          groupId,
          topics: TOPICS.map((name) => ({ name, topicId: getTopicId(ids, name), partitionIndexes: [0] })),
        })),
      }),
      version === 9 ? 'by name' : 'by id',
    ),
  ),
  spec(
    'OffsetFetch',
    10,
    () => ({ groups: GROUPS.map((groupId) => ({ groupId, topics: null })) }),
    'all topics',
  ),
  spec('OffsetDelete', 0, () => ({
    groupId: 'm-group',
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 3 }] })),
  })),
  spec('ConsumerGroupHeartbeat', 1, () => ({
    groupId: 'm-group',
    memberId: 'AAAAAAAAAAAAAAAAAAAAAQ',
    memberEpoch: 7,
    subscribedTopicNames: TOPICS,
    topicPartitions: null,
  })),
  spec('ConsumerGroupDescribe', 1, () => ({ groupIds: GROUPS, includeAuthorizedOperations: true })),
  spec('ShareGroupHeartbeat', 1, () => ({
    groupId: 'm-group',
    memberId: 'AAAAAAAAAAAAAAAAAAAAAQ',
    memberEpoch: 7,
    subscribedTopicNames: TOPICS,
  })),
  spec('ShareGroupDescribe', 1, () => ({ groupIds: GROUPS, includeAuthorizedOperations: true })),
];

const SHARE_MEMBER = { groupId: 'm-group', memberId: 'b2Fvb2Fvb2Fvb2Fvb2FvbQ' };
/** Builds a share state request for a partition that has no state. */
const shareStateRequest = (variant: string, fields: Record<string, unknown>): RequestSpec =>
  spec(variant === 'Summary' ? 'ReadShareGroupStateSummary' : `${variant}ShareGroupState`, 0, (ids) => ({
    groupId: 'm-group',
    topics: [{ topicId: getTopicId(ids, 'm-topic'), partitions: [{ partition: 0, ...fields }] }],
  }));
const sharedTopics = (partition: Record<string, unknown>) =>
  TOPICS.map((topicName) => ({ topicName, partitions: [{ partitionIndex: 0, ...partition }] }));

const SHARE_AND_STREAMS: readonly RequestSpec[] = [
  spec('ShareFetch', 2, () => ({ ...SHARE_MEMBER, shareSessionEpoch: 7 })),
  spec('ShareAcknowledge', 2, () => ({ ...SHARE_MEMBER, shareSessionEpoch: 7 })),
  shareStateRequest('Initialize', { partition: -1 }),
  ...['Read', 'Write', 'Summary', 'Delete'].map((variant) => shareStateRequest(variant, {})),
  spec('DescribeShareGroupOffsets', 1, () => ({
    groups: GROUPS.map((groupId) => ({
      groupId,
      topics: TOPICS.map((topicName) => ({ topicName, partitions: [0] })),
    })),
  })),
  spec('AlterShareGroupOffsets', 0, () => ({
    groupId: 'm-group',
    topics: sharedTopics({ startOffset: 0 }),
  })),
  spec('DeleteShareGroupOffsets', 0, () => ({
    groupId: 'm-group',
    topics: TOPICS.map((topicName) => ({ topicName })),
  })),
  spec('StreamsGroupHeartbeat', 0, () => ({
    groupId: 'm-group',
    memberId: 'nobody',
    memberEpoch: 0,
    rebalanceTimeoutMs: 1000,
    processId: 'process',
    activeTasks: [],
    standbyTasks: [],
    warmupTasks: [],
    topology: { epoch: 0, subtopologies: [{ subtopologyId: '0', sourceTopics: TOPICS }] },
  })),
  spec('StreamsGroupTopologyDescriptionUpdate', 0, () => ({
    groupId: 'm-group',
    memberId: 'nobody',
    topologyDescription: { subtopologies: [], globalStores: [] },
  })),
  spec('StreamsGroupDescribe', 0, () => ({ groupIds: GROUPS, includeAuthorizedOperations: true })),
];

const TRANSACTION_FIELDS = { ...NO_PRODUCER, transactionalId: 'm-transaction' };
const ADDED = { name: 'm-topic', partitions: [0] };

const TRANSACTIONS: readonly RequestSpec[] = [
  ...coordinators(1, TRANSACTIONAL_IDS),
  spec('InitProducerId', 5, () => ({ transactionalId: null, transactionTimeoutMs: 1000 }), 'idempotent'),
  spec('InitProducerId', 5, () => ({ transactionalId: 'm-new', transactionTimeoutMs: 0 }), 'transactional'),
  ...[['m-topic'], TOPICS].map((topics) =>
    spec(
      'AddPartitionsToTxn',
      3,
      () => ({
        v3AndBelowTransactionalId: 'm-transaction',
        v3AndBelowProducerId: NO_PRODUCER.producerId,
        v3AndBelowProducerEpoch: 0,
        v3AndBelowTopics: topics.map((name) => ({ ...ADDED, name })),
      }),
      `${topics.length} topics`,
    ),
  ),
  spec(
    'AddPartitionsToTxn',
    5,
    () => ({ transactions: [{ ...TRANSACTION_FIELDS, topics: [ADDED] }] }),
    'of brokers',
  ),
  spec('AddOffsetsToTxn', 4, () => ({ ...TRANSACTION_FIELDS, groupId: 'm-group' })),
  spec('TxnOffsetCommit', 5, () => ({
    ...TRANSACTION_FIELDS,
    groupId: 'm-group',
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, committedOffset: 5 }] })),
  })),
  spec('TxnOffsetCommit', 6, (ids) => ({
    ...TRANSACTION_FIELDS,
    groupId: 'm-group',
    topics: TOPICS.map((name) => ({
      topicId: getTopicId(ids, name),
      partitions: [{ partitionIndex: 0, committedOffset: 5 }],
    })),
  })),
  spec('EndTxn', 5, () => ({ ...TRANSACTION_FIELDS, committed: false })),
  spec('WriteTxnMarkers', 1, () => ({
    markers: [{ ...NO_PRODUCER, topics: [{ name: 'm-topic', partitionIndexes: [7] }] }],
  })),
  spec('DescribeTransactions', 0, () => ({ transactionalIds: [...TRANSACTIONAL_IDS, 'm-unknown'] })),
  spec('ListTransactions', 2, () => ({})),
];

const QUOTA = [{ entityType: 'client-id', entityName: 'm-client' }];

const CLUSTER: readonly RequestSpec[] = [
  spec('DescribeCluster', 2, () => ({ endpointType: 1, includeClusterAuthorizedOperations: true })),
  spec('DescribeQuorum', 2, () => ({
    topics: [{ topicName: '__cluster_metadata', partitions: PARTITION }],
  })),
  spec('DescribeLogDirs', 4, () => ({ topics: [{ topic: 'm-topic', partitions: [0] }] })),
  spec('AlterReplicaLogDirs', 2, () => ({
    dirs: [{ path: '/nowhere', topics: TOPICS.map((name) => ({ name, partitions: [0] })) }],
  })),
  spec('UpdateFeatures', 2, () => ({ validateOnly: true, timeoutMs: 1000 })),
  spec('UnregisterBroker', 0, () => ({ brokerId: 99 })),
  spec('UnregisterController', 0, () => ({ controllerId: 99 })),
  spec('DescribeClientQuotas', 1, () => ({
    components: [{ entityType: 'client-id', matchType: 0, match: 'm-client' }],
  })),
  spec('AlterClientQuotas', 1, () => ({
    validateOnly: true,
    entries: [{ entity: QUOTA, ops: [{ key: 'producer_byte_rate', value: 1000 }] }],
  })),
  spec('DescribeUserScramCredentials', 0, () => ({ users: [{ name: 'nobody' }] })),
  spec('AlterUserScramCredentials', 0, () => ({ deletions: [{ name: 'nobody', mechanism: 1 }] })),
  spec('DescribeAcls', 3, () => ({ ...ANY_ACL, resourceTypeFilter: 2, resourceNameFilter: 'none' })),
  spec('CreateAcls', 3, () => ({
    creations: [
      {
        resourceType: 2,
        resourceName: '',
        resourcePatternType: 3,
        principal: 'User:nobody',
        host: '*',
        operation: 3,
        permissionType: 3,
      },
    ],
  })),
  spec('DeleteAcls', 3, () => ({
    filters: [{ ...ANY_ACL, resourceTypeFilter: 2, resourceNameFilter: 'none' }],
  })),
];

export const REQUESTS: readonly RequestSpec[] = [
  ...RECORDS,
  // Runs before the topic deletions, which take a while to propagate.
  ...CONFIGS,
  ...TOPIC_REQUESTS,
  ...GROUP_REQUESTS,
  ...SHARE_AND_STREAMS,
  ...TRANSACTIONS,
  ...CLUSTER,
];
