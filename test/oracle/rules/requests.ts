// The requests of the ACL comparison. For every API there is a request that reaches each of its authorization
// checks. Most requests name two resources: one that the ACLs cover (its name starts with `m-`) and one that
// no ACL names (`other`).
//
// Invariants:
// - Even if it is allowed, a request changes nothing that shows in a later response. Requests therefore use
//   validateOnly, unknown members and the like.
// - The API, version and variant form the request's key in kafka-responses.txt.
import { batchOf } from '@moldau/broker/testing/batches.ts';

/** Server-specific IDs that the requests need. */
export interface Subjects {
  readonly topicIds: ReadonlyMap<string, Uint8Array>;
  readonly brokerId: number;
}

export interface Asked {
  /** Kafka's name of the API. */
  readonly api: string;
  readonly version: number;
  /** Distinguishes several requests of the same API and version. */
  readonly what?: string;
  readonly fields: (subjects: Subjects) => Record<string, unknown>;
}

export const TOPICS = ['m-topic', 'other'];
export const GROUPS = ['m-group', 'other'];
export const TRANSACTIONAL_IDS = ['m-transaction', 'other'];
/** Topics for the DeleteTopics requests. They are recreated before each round. */
export const DOOMED_TOPICS = ['m-doomed', 'm-doomed-too', 'doomed', 'doomed-too'];

const CLUSTER_TYPES = { broker: 4, logger: 8, metrics: 16, group: 32, topic: 2 };
const idOf = ({ topicIds }: Subjects, name: string): Uint8Array => topicIds.get(name) ?? new Uint8Array(16);
const NO_PRODUCER = { producerId: 987_654, producerEpoch: 0 };
const PARTITION = [{ partitionIndex: 0 }];
const UNKNOWN_MEMBER = { memberId: 'nobody', generationId: 7 };

const asked = (api: string, version: number, fields: Asked['fields'], what?: string): Asked => ({
  api,
  version,
  fields,
  ...(what === undefined ? {} : { what }),
});

const produced = (subjects: Subjects, transactionalId: string | null) => ({
  acks: -1,
  timeoutMs: 1000,
  transactionalId,
  topicData: TOPICS.map((name) => ({
    name,
    topicId: idOf(subjects, name),
    partitionData: [
      {
        index: 0,
        records: batchOf(
          ['value'],
          transactionalId === null ? {} : { ...NO_PRODUCER, baseSequence: 0, transactional: true },
        ),
      },
    ],
  })),
});

const fetched = (subjects: Subjects) => ({
  maxWaitMs: 0,
  maxBytes: 1000,
  sessionEpoch: -1,
  topics: TOPICS.map((topic) => ({
    topic,
    topicId: idOf(subjects, topic),
    partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }],
  })),
});

const committed = (subjects: Subjects, groupId: string) => ({
  groupId,
  generationIdOrMemberEpoch: -1,
  topics: TOPICS.map((name) => ({
    name,
    topicId: idOf(subjects, name),
    partitions: [{ partitionIndex: 0, committedOffset: 5 }],
  })),
});

const RECORDS: readonly Asked[] = [
  asked('Produce', 12, (subjects) => produced(subjects, null), 'by name'),
  asked('Produce', 13, (subjects) => produced(subjects, null), 'by id'),
  asked('Produce', 13, (subjects) => produced(subjects, 'm-transaction'), 'in a transaction'),
  asked('Fetch', 12, fetched, 'by name'),
  asked('Fetch', 17, fetched, 'by id'),
  asked('ListOffsets', 10, () => ({
    replicaId: -1,
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, timestamp: -2 }] })),
  })),
  asked('OffsetForLeaderEpoch', 4, () => ({
    replicaId: -1,
    topics: TOPICS.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] })),
  })),
  asked('DeleteRecords', 2, () => ({
    timeoutMs: 1000,
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, offset: 0 }] })),
  })),
  asked('DescribeProducers', 0, () => ({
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

const TOPIC_REQUESTS: readonly Asked[] = [
  asked('Metadata', 0, () => ({ topics: named(TOPICS) }), 'by name, version 0'),
  asked('Metadata', 8, () => ({ ...DESCRIBED, topics: named([...TOPICS, 'm-unknown']) }), 'by name'),
  asked('Metadata', 10, () => ({ ...DESCRIBED, topics: null }), 'all'),
  asked(
    'Metadata',
    13,
    (subjects) => ({
      includeTopicAuthorizedOperations: true,
      allowAutoTopicCreation: false,
      topics: TOPICS.map((name) => ({ name: null, topicId: idOf(subjects, name) })),
    }),
    'by id',
  ),
  asked('DescribeTopicPartitions', 0, () => ({
    topics: named([...TOPICS, 'm-unknown']),
    responsePartitionLimit: 100,
  })),
  asked('DescribeTopicPartitions', 0, () => ({ topics: [], responsePartitionLimit: 100 }), 'all'),
  asked('CreateTopics', 7, () => ({
    validateOnly: true,
    timeoutMs: 1000,
    topics: ['m-new', 'new', 'm-topic'].map((name) => ({ name, ...NEW_TOPIC })),
  })),
  asked('CreatePartitions', 3, () => ({
    validateOnly: true,
    timeoutMs: 1000,
    topics: [...TOPICS, 'm-unknown', 'unknown'].map((name) => ({ name, count: 5, assignments: null })),
  })),
  asked(
    'DeleteTopics',
    5,
    () => ({ topicNames: ['m-doomed', 'doomed', 'm-unknown', 'unknown'], timeoutMs: 1000 }),
    'by name',
  ),
  asked(
    'DeleteTopics',
    6,
    (subjects) => ({
      timeoutMs: 1000,
      topics: [
        { name: null, topicId: idOf(subjects, 'm-doomed-too') },
        { name: null, topicId: idOf(subjects, 'doomed-too') },
        { name: null, topicId: new Uint8Array(16).fill(9) },
      ],
    }),
    'by id',
  ),
  asked('ElectLeaders', 2, () => ({
    electionType: 0,
    timeoutMs: 1000,
    topicPartitions: TOPICS.map((topic) => ({ topic, partitions: [0] })),
  })),
  asked('AlterPartitionReassignments', 0, () => ({
    timeoutMs: 1000,
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, replicas: null }] })),
  })),
  asked('ListPartitionReassignments', 0, () => ({ timeoutMs: 1000, topics: null })),
];

const resources = ({ brokerId }: Subjects, extra: Record<string, unknown>) => [
  ...TOPICS.map((resourceName) => ({ resourceType: CLUSTER_TYPES.topic, resourceName, ...extra })),
  ...GROUPS.map((resourceName) => ({ resourceType: CLUSTER_TYPES.group, resourceName, ...extra })),
  { resourceType: CLUSTER_TYPES.broker, resourceName: String(brokerId), ...extra },
  { resourceType: CLUSTER_TYPES.metrics, resourceName: 'm-metrics', ...extra },
];

const CONFIGS: readonly Asked[] = [
  asked('DescribeConfigs', 4, (subjects) => ({
    resources: resources(subjects, { configurationKeys: ['retention.ms'] }),
  })),
  asked('IncrementalAlterConfigs', 1, (subjects) => ({
    validateOnly: true,
    resources: resources(subjects, { configs: [] }),
  })),
  asked('AlterConfigs', 2, (subjects) => ({
    validateOnly: true,
    resources: resources(subjects, { configs: [] }),
  })),
  asked('ListConfigResources', 1, () => ({ resourceTypes: [CLUSTER_TYPES.metrics] }), 'client metrics'),
  asked('ListConfigResources', 1, () => ({ resourceTypes: [CLUSTER_TYPES.topic] }), 'topics'),
];

const coordinators = (keyType: number, keys: readonly string[]) => [
  asked('FindCoordinator', 3, () => ({ keyType, key: keys[0] }), `one, type ${keyType}`),
  asked('FindCoordinator', 6, () => ({ keyType, coordinatorKeys: keys }), `type ${keyType}`),
];

const GROUP_REQUESTS: readonly Asked[] = [
  ...coordinators(0, GROUPS),
  asked('JoinGroup', 9, () => ({
    groupId: 'm-group',
    sessionTimeoutMs: 1,
    rebalanceTimeoutMs: 1000,
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
  })),
  asked('SyncGroup', 5, () => ({
    groupId: 'm-group',
    protocolType: 'consumer',
    protocolName: 'range',
    ...UNKNOWN_MEMBER,
  })),
  asked('Heartbeat', 4, () => ({ groupId: 'm-group', ...UNKNOWN_MEMBER })),
  asked('LeaveGroup', 5, () => ({ groupId: 'm-group', members: [{ memberId: 'nobody' }] })),
  asked('DescribeGroups', 6, () => ({ groups: GROUPS, includeAuthorizedOperations: true })),
  asked('ListGroups', 5, () => ({})),
  asked('DeleteGroups', 2, () => ({ groupsNames: ['m-unknown', 'other'] })),
  asked('OffsetCommit', 9, (subjects) => committed(subjects, 'm-group'), 'by name'),
  asked('OffsetCommit', 10, (subjects) => committed(subjects, 'm-group'), 'by id'),
  asked(
    'OffsetFetch',
    7,
    () => ({ groupId: 'm-group', topics: TOPICS.map((name) => ({ name, partitionIndexes: [0] })) }),
    'one group',
  ),
  asked('OffsetFetch', 7, () => ({ groupId: 'm-group', topics: null }), 'one group, all topics'),
  ...[9, 10].map((version) =>
    asked(
      'OffsetFetch',
      version,
      (subjects) => ({
        groups: GROUPS.map((groupId) => ({
          groupId,
          topics: TOPICS.map((name) => ({ name, topicId: idOf(subjects, name), partitionIndexes: [0] })),
        })),
      }),
      version === 9 ? 'by name' : 'by id',
    ),
  ),
  asked(
    'OffsetFetch',
    10,
    () => ({ groups: GROUPS.map((groupId) => ({ groupId, topics: null })) }),
    'all topics',
  ),
  asked('OffsetDelete', 0, () => ({
    groupId: 'm-group',
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 3 }] })),
  })),
  asked('ConsumerGroupHeartbeat', 1, () => ({
    groupId: 'm-group',
    memberId: 'AAAAAAAAAAAAAAAAAAAAAQ',
    memberEpoch: 7,
    subscribedTopicNames: TOPICS,
    topicPartitions: null,
  })),
  asked('ConsumerGroupDescribe', 1, () => ({ groupIds: GROUPS, includeAuthorizedOperations: true })),
  asked('ShareGroupHeartbeat', 1, () => ({
    groupId: 'm-group',
    memberId: 'AAAAAAAAAAAAAAAAAAAAAQ',
    memberEpoch: 7,
    subscribedTopicNames: TOPICS,
  })),
  asked('ShareGroupDescribe', 1, () => ({ groupIds: GROUPS, includeAuthorizedOperations: true })),
];

const SHARE_MEMBER = { groupId: 'm-group', memberId: 'b2Fvb2Fvb2Fvb2Fvb2FvbQ' };
/** Builds a share state request for a partition that has no state. */
const state = (what: string, fields: Record<string, unknown>): Asked =>
  asked(what === 'Summary' ? 'ReadShareGroupStateSummary' : `${what}ShareGroupState`, 0, (subjects) => ({
    groupId: 'm-group',
    topics: [{ topicId: idOf(subjects, 'm-topic'), partitions: [{ partition: 0, ...fields }] }],
  }));
const sharedTopics = (partition: Record<string, unknown>) =>
  TOPICS.map((topicName) => ({ topicName, partitions: [{ partitionIndex: 0, ...partition }] }));

const SHARE_AND_STREAMS: readonly Asked[] = [
  asked('ShareFetch', 2, () => ({ ...SHARE_MEMBER, shareSessionEpoch: 7 })),
  asked('ShareAcknowledge', 2, () => ({ ...SHARE_MEMBER, shareSessionEpoch: 7 })),
  state('Initialize', { partition: -1 }),
  ...['Read', 'Write', 'Summary', 'Delete'].map((what) => state(what, {})),
  asked('DescribeShareGroupOffsets', 1, () => ({
    groups: GROUPS.map((groupId) => ({
      groupId,
      topics: TOPICS.map((topicName) => ({ topicName, partitions: [0] })),
    })),
  })),
  asked('AlterShareGroupOffsets', 0, () => ({
    groupId: 'm-group',
    topics: sharedTopics({ startOffset: 0 }),
  })),
  asked('DeleteShareGroupOffsets', 0, () => ({
    groupId: 'm-group',
    topics: TOPICS.map((topicName) => ({ topicName })),
  })),
  asked('StreamsGroupHeartbeat', 0, () => ({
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
  asked('StreamsGroupTopologyDescriptionUpdate', 0, () => ({
    groupId: 'm-group',
    memberId: 'nobody',
    topologyDescription: { subtopologies: [], globalStores: [] },
  })),
  asked('StreamsGroupDescribe', 0, () => ({ groupIds: GROUPS, includeAuthorizedOperations: true })),
];

const ENDED = { ...NO_PRODUCER, transactionalId: 'm-transaction' };
const ADDED = { name: 'm-topic', partitions: [0] };

const TRANSACTIONS: readonly Asked[] = [
  ...coordinators(1, TRANSACTIONAL_IDS),
  asked('InitProducerId', 5, () => ({ transactionalId: null, transactionTimeoutMs: 1000 }), 'idempotent'),
  asked('InitProducerId', 5, () => ({ transactionalId: 'm-new', transactionTimeoutMs: 0 }), 'transactional'),
  ...[['m-topic'], TOPICS].map((topics) =>
    asked(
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
  asked('AddPartitionsToTxn', 5, () => ({ transactions: [{ ...ENDED, topics: [ADDED] }] }), 'of brokers'),
  asked('AddOffsetsToTxn', 4, () => ({ ...ENDED, groupId: 'm-group' })),
  asked('TxnOffsetCommit', 5, () => ({
    ...ENDED,
    groupId: 'm-group',
    topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, committedOffset: 5 }] })),
  })),
  asked('TxnOffsetCommit', 6, (subjects) => ({
    ...ENDED,
    groupId: 'm-group',
    topics: TOPICS.map((name) => ({
      topicId: idOf(subjects, name),
      partitions: [{ partitionIndex: 0, committedOffset: 5 }],
    })),
  })),
  asked('EndTxn', 5, () => ({ ...ENDED, committed: false })),
  asked('WriteTxnMarkers', 1, () => ({
    markers: [{ ...NO_PRODUCER, topics: [{ name: 'm-topic', partitionIndexes: [7] }] }],
  })),
  asked('DescribeTransactions', 0, () => ({ transactionalIds: [...TRANSACTIONAL_IDS, 'm-unknown'] })),
  asked('ListTransactions', 2, () => ({})),
];

const ANY_RULE = {
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};
const QUOTA = [{ entityType: 'client-id', entityName: 'm-client' }];

const CLUSTER: readonly Asked[] = [
  asked('DescribeCluster', 2, () => ({ endpointType: 1, includeClusterAuthorizedOperations: true })),
  asked('DescribeQuorum', 2, () => ({
    topics: [{ topicName: '__cluster_metadata', partitions: PARTITION }],
  })),
  asked('DescribeLogDirs', 4, () => ({ topics: [{ topic: 'm-topic', partitions: [0] }] })),
  asked('AlterReplicaLogDirs', 2, () => ({
    dirs: [{ path: '/nowhere', topics: TOPICS.map((name) => ({ name, partitions: [0] })) }],
  })),
  asked('UpdateFeatures', 2, () => ({ validateOnly: true, timeoutMs: 1000 })),
  asked('UnregisterBroker', 0, () => ({ brokerId: 99 })),
  asked('UnregisterController', 0, () => ({ controllerId: 99 })),
  asked('DescribeClientQuotas', 1, () => ({
    components: [{ entityType: 'client-id', matchType: 0, match: 'm-client' }],
  })),
  asked('AlterClientQuotas', 1, () => ({
    validateOnly: true,
    entries: [{ entity: QUOTA, ops: [{ key: 'producer_byte_rate', value: 1000 }] }],
  })),
  asked('DescribeUserScramCredentials', 0, () => ({ users: [{ name: 'nobody' }] })),
  asked('AlterUserScramCredentials', 0, () => ({ deletions: [{ name: 'nobody', mechanism: 1 }] })),
  asked('DescribeAcls', 3, () => ({ ...ANY_RULE, resourceTypeFilter: 2, resourceNameFilter: 'none' })),
  asked('CreateAcls', 3, () => ({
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
  asked('DeleteAcls', 3, () => ({
    filters: [{ ...ANY_RULE, resourceTypeFilter: 2, resourceNameFilter: 'none' }],
  })),
];

export const REQUESTS: readonly Asked[] = [
  ...RECORDS,
  // Runs before the topic deletions, which take a while to propagate.
  ...CONFIGS,
  ...TOPIC_REQUESTS,
  ...GROUP_REQUESTS,
  ...SHARE_AND_STREAMS,
  ...TRANSACTIONS,
  ...CLUSTER,
];
