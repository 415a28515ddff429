// Builds requests whose values get past the broker's first validation checks. Rules are selected by field
// name, or by API and path where a name has several meanings.
import { MAX_NAME_LENGTH, REQUEST_STRING_LIMITS } from '@moldau/protocol';
import { buildBatch } from '@moldau/protocol/records';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import type { FieldSchema, Value } from '@moldau/protocol/test-support';
import type { ApiCodecs } from '../fuzz/random-request.ts';
import { type BrokerFixture, FIXTURE_GROUP, FIXTURE_TRANSACTIONAL_ID, WIDE_PARTITIONS } from './fixture.ts';
import type { AttackHarness } from './harness.ts';
import { apiName, buildMessage, type FieldPath, type ValueProvider } from './request-shape.ts';

/**
 * What an array's elements refer to: different existing resources (as far as there are enough), the same
 * resource, resources that do not exist, or resources whose names are as long as the broker allows. `denied`
 * is `distinct` from a user without any permission.
 */
export const FILL_MODES = ['distinct', 'repeated', 'unknown', 'long', 'denied'] as const;
export type FillMode = (typeof FILL_MODES)[number];
/** Less than the limit, because an element can have several strings. */
const LONG_BYTES = Math.min(REQUEST_STRING_LIMITS.maxLongBytes / 2, 80e6);

interface ValueContext {
  readonly api: string;
  readonly version: number;
  /** The array that has many elements. */
  readonly target: FieldPath | undefined;
  readonly fillMode: FillMode;
  readonly fixture: BrokerFixture;
  /** Unique for each request. */
  readonly requestId: number;
  /** Resource type for the config APIs: topic, broker, logger, client metrics or group. */
  readonly resourceType: number;
}

type Rule = (context: ValueContext, index: number, field: FieldSchema) => Value;

export const RESOURCE_TYPES: readonly number[] = [2, 4, 8, 16, 32];
const BROKER_ID = 1;
const UNKNOWN_ID = 0x7f;
const NOT_A_PARTITION = 1_000_000;

const batch = buildBatch({ records: [{ timestamp: 1_700_000_000_000, value: Buffer.from('hostile') }] });

const named =
  (kind: string): Rule =>
  ({ fillMode }, index) =>
    fillMode === 'repeated' ? kind : `${kind}-${index}`;
const always =
  (value: Value): Rule =>
  () =>
    value;

const topic: Rule = ({ fillMode, fixture }, index) =>
  fillMode === 'unknown' ? `none-${index}` : knownTopic(fixture, fillMode, index).name;
const topicId: Rule = ({ fillMode, fixture }, index) => {
  if (fillMode !== 'unknown') return knownTopic(fixture, fillMode, index).id;
  const id = Buffer.alloc(16, UNKNOWN_ID);
  id.writeInt32BE(index, 8);
  return id;
};
const partition: Rule = ({ fillMode, target }, index) => {
  if (fillMode === 'unknown') return NOT_A_PARTITION + index;
  // When the long array lists topics, use partition 0, because most topics have only one partition.
  const many = /partition/i.test(target?.split('.').at(-1) ?? '');
  return fillMode === 'repeated' || !many ? 0 : index % WIDE_PARTITIONS;
};
const group: Rule = ({ fillMode }, index) => (fillMode === 'repeated' ? FIXTURE_GROUP : `group-${index}`);
const resourceName: Rule = (context, index, field) => {
  switch (context.resourceType) {
    case 2:
      return topic(context, index, field);
    case 4:
    case 8:
      return context.fillMode === 'repeated' ? String(BROKER_ID) : String(BROKER_ID + index);
    default:
      return named('thing')(context, index, field);
  }
};
/** The member ID of the fixture's group. */
const fixtureMember: Rule = ({ fixture }) => fixture.memberId;

const BY_FIELD: Readonly<Record<string, Rule>> = {
  topic,
  topicName: topic,
  topicNames: topic,
  topicId,
  partition,
  partitions: partition,
  partitionIndex: partition,
  partitionIndexes: partition,
  index: partition,
  groupId: group,
  groupsNames: group,
  groupIds: group,
  subscribedTopicNames: topic,
  acknowledgeTypes: always(1),
  groups: group,
  coordinatorKeys: group,
  key: group,
  transactionalId: always(FIXTURE_TRANSACTIONAL_ID),
  v3AndBelowTransactionalId: always(FIXTURE_TRANSACTIONAL_ID),
  transactionalIds: named(FIXTURE_TRANSACTIONAL_ID),
  producerId: ({ fixture }) => fixture.producerId,
  v3AndBelowProducerId: ({ fixture }) => fixture.producerId,
  producerEpoch: ({ fixture }) => fixture.producerEpoch,
  v3AndBelowProducerEpoch: ({ fixture }) => fixture.producerEpoch,
  memberId: always(''),
  groupInstanceId: always(null),
  brokerIds: (_, index) => BROKER_ID + index,
  replicas: (_, index) => BROKER_ID + index,
  resourceType: ({ resourceType }) => resourceType,
  resourceName,
  configurationKeys: named('retention.ms'),
  timeoutMs: always(1000),
  maxWaitMs: always(0),
  minBytes: always(1),
  partitionMaxBytes: always(1000),
  records: always(batch),
  acks: always(-1),
  cursor: always(null),
  committedMetadata: always('m'),
  includeSynonyms: always(true),
  includeDocumentation: always(true),
  includeAuthorizedOperations: always(true),
  includeTopicAuthorizedOperations: always(true),
  allowAutoTopicCreation: always(false),
};

/** Keyed by `API.path`. Takes precedence over BY_FIELD. */
const BY_PATH: Readonly<Record<string, Rule>> = {
  ...topicNames([
    'AddPartitionsToTxn.transactions.topics.name',
    'AddPartitionsToTxn.v3AndBelowTopics.name',
    'AlterPartitionReassignments.topics.name',
    'AlterReplicaLogDirs.dirs.topics.name',
    'CreatePartitions.topics.name',
    'DeleteRecords.topics.name',
    'DescribeProducers.topics.name',
    'DescribeTopicPartitions.topics.name',
    'ListOffsets.topics.name',
    'ListPartitionReassignments.topics.name',
    'OffsetCommit.topics.name',
    'OffsetDelete.topics.name',
    'OffsetFetch.topics.name',
    'OffsetFetch.groups.topics.name',
    'Produce.topicData.name',
    'TxnOffsetCommit.topics.name',
    'WriteTxnMarkers.markers.topics.name',
  ]),
  'AlterClientQuotas.entries.entity.entityType': always('user'),
  'AlterClientQuotas.entries.entity.entityName': named('user'),
  'AlterClientQuotas.entries.ops.key': always('consumer_byte_rate'),
  'AlterClientQuotas.entries.ops.value': always(1e9),
  'AlterConfigs.resources.configs.name': named('retention.ms'),
  'AlterConfigs.resources.configs.value': always('1000000000'),
  'AlterReplicaLogDirs.dirs.path': named('/none'),
  'AlterUserScramCredentials.deletions': always([]),
  'AlterUserScramCredentials.deletions.name': named('user'),
  'AlterUserScramCredentials.deletions.mechanism': always(1),
  'AlterUserScramCredentials.upsertions': always([]),
  'AlterUserScramCredentials.upsertions.name': named('user'),
  'AlterUserScramCredentials.upsertions.mechanism': always(1),
  'AlterUserScramCredentials.upsertions.iterations': always(4096),
  'AlterUserScramCredentials.upsertions.salt': always(Buffer.alloc(16, 1)),
  'AlterUserScramCredentials.upsertions.saltedPassword': always(Buffer.alloc(32, 1)),
  'CreateAcls.creations.resourceType': always(2),
  'CreateAcls.creations.resourcePatternType': always(3),
  'CreateAcls.creations.principal': named('User:user'),
  'CreateAcls.creations.host': always('*'),
  'CreateAcls.creations.operation': always(3),
  'CreateAcls.creations.permissionType': always(3),
  'CreatePartitions.topics.count': always(WIDE_PARTITIONS + 1),
  'CreatePartitions.topics.assignments': always(null),
  'CreatePartitions.validateOnly': always(true),
  'CreateTopics.topics.name': (context, index) =>
    context.fillMode === 'repeated' ? 'made' : `made-${context.requestId}-${index}`,
  'CreateTopics.topics.numPartitions': always(1),
  'CreateTopics.topics.replicationFactor': always(1),
  'CreateTopics.topics.assignments': always([]),
  'CreateTopics.topics.configs': always([]),
  'CreateTopics.topics.configs.name': named('retention.ms'),
  'CreateTopics.topics.configs.value': always('1000000000'),
  'CreateTopics.validateOnly': always(true),
  'DeleteAcls.filters.resourceTypeFilter': always(2),
  'DeleteAcls.filters.resourceNameFilter': named('thing'),
  'DeleteAcls.filters.patternTypeFilter': always(1),
  'DeleteAcls.filters.principalFilter': always(null),
  'DeleteAcls.filters.hostFilter': always(null),
  'DeleteAcls.filters.operation': always(1),
  'DeleteAcls.filters.permissionType': always(1),
  // Delete only names that do not exist, because other requests need the fixture.
  'DeleteGroups.groupsNames.': named('none'),
  'DeleteTopics.topics.name': ({ version }, index) => (version % 2 === 0 ? `none-${index}` : null),
  'DeleteTopics.topics.topicId': always(Buffer.alloc(16)),
  'DeleteTopics.topicNames.': named('none'),
  'DescribeAcls.resourceTypeFilter': always(1),
  'DescribeAcls.patternTypeFilter': always(1),
  'DescribeAcls.operation': always(1),
  'DescribeAcls.permissionType': always(1),
  'DescribeClientQuotas.components.entityType': always('user'),
  'DescribeClientQuotas.components.match': named('user'),
  'DescribeConfigs.resources.configurationKeys': always(null),
  'DescribeQuorum.topics.topicName': named('__cluster_metadata'),
  'DescribeUserScramCredentials.users.name': named('user'),
  'Fetch.forgottenTopicsData': always([]),
  'Heartbeat.memberId': fixtureMember,
  'IncrementalAlterConfigs.resources.configs.name': named('retention.ms'),
  'IncrementalAlterConfigs.resources.configs.value': always('1000000000'),
  'InitProducerId.transactionalId': always(null),
  'InitProducerId.transactionTimeoutMs': always(1000),
  'InitProducerId.producerId': always(-1),
  'InitProducerId.producerEpoch': always(-1),
  // A static member needs no member ID, so the broker goes on to process its protocols.
  'JoinGroup.groupId': ({ requestId }) => `joined-${requestId}`,
  'JoinGroup.groupInstanceId': always('static'),
  'JoinGroup.sessionTimeoutMs': always(6000),
  'JoinGroup.rebalanceTimeoutMs': always(100),
  'JoinGroup.protocolType': always('consumer'),
  'JoinGroup.protocols.name': named('range'),
  'LeaveGroup.members.memberId': named('nobody'),
  'ListConfigResources.resourceTypes.': always(2),
  'ListGroups.statesFilter.': named('Stable'),
  'ListGroups.typesFilter.': named('classic'),
  'ListTransactions.stateFilters.': named('Ongoing'),
  'ListTransactions.producerIdFilters.': ({ fillMode }, index) => (fillMode === 'repeated' ? 1 : index),
  'Metadata.topics.name': (context, index, field) => (byId(context) ? null : topic(context, index, field)),
  'Metadata.topics.topicId': (context, index, field) =>
    byId(context) ? topicId(context, index, field) : Buffer.alloc(16),
  'OffsetCommit.groupId': always('offsets'),
  'OffsetFetch.groups.memberId': always(null),
  'OffsetFetch.groups.memberEpoch': always(-1),
  'Produce.transactionalId': always(null),
  // Opens a new share session, which any member may do for any topics.
  'ShareFetch.memberId': always('AAAAAAAAAAAAAAAAAAAAAQ'),
  'ShareFetch.shareSessionEpoch': always(0),
  'ShareFetch.maxRecords': always(100),
  'ShareFetch.maxBytes': always(1_000_000),
  'ShareFetch.topics.partitions.acknowledgementBatches': always([]),
  // A joining member that sends its topology.
  'StreamsGroupHeartbeat.groupId': ({ requestId }) => `streams-${requestId}`,
  'StreamsGroupHeartbeat.memberId': always('AAAAAAAAAAAAAAAAAAAAAQ'),
  'StreamsGroupHeartbeat.rebalanceTimeoutMs': always(1000),
  'StreamsGroupHeartbeat.processId': always('process'),
  'StreamsGroupHeartbeat.activeTasks': always([]),
  'StreamsGroupHeartbeat.standbyTasks': always([]),
  'StreamsGroupHeartbeat.warmupTasks': always([]),
  'StreamsGroupHeartbeat.topology.subtopologies.sourceTopics.': topic,
  'StreamsGroupHeartbeat.topology.subtopologies.copartitionGroups': always([]),
  'SyncGroup.groupId': always(FIXTURE_GROUP),
  'SyncGroup.generationId': ({ fixture }) => fixture.generationId,
  'SyncGroup.memberId': fixtureMember,
  'SyncGroup.protocolType': always('consumer'),
  'SyncGroup.protocolName': always('range'),
  'SyncGroup.assignments.memberId': (context, index) =>
    context.fillMode === 'repeated' ? context.fixture.memberId : `nobody-${index}`,
  'TxnOffsetCommit.groupId': always('offsets'),
  'UpdateFeatures.featureUpdates.feature': named('feature'),
  'UpdateFeatures.featureUpdates.maxVersionLevel': always(1),
  'WriteTxnMarkers.markers.producerId': (_, index) => 1_000_000 + index,
};

/** Returns the value provider for one request. */
function plausibleValues(context: ValueContext): ValueProvider {
  return (path: FieldPath, field, index) => {
    // `path.` addresses an element of the array at `path`. The array as a whole may have a separate rule.
    const element = path.endsWith('.');
    const rule = BY_PATH[`${context.api}.${path}`] ?? BY_FIELD[field.name];
    if (field.type.kind === 'array' && !element) {
      return BY_PATH[`${context.api}.${path}`]?.(context, index, field);
    }
    return rule?.(context, index, field);
  };
}

/** Metadata supports topic IDs from version 12. Use them in odd versions. */
function byId({ version }: ValueContext): boolean {
  return version >= 12 && version % 2 === 1;
}

function knownTopic(
  fixture: BrokerFixture,
  fillMode: FillMode,
  index: number,
): BrokerFixture['topics'][number] {
  return fixture.topics[
    fillMode === 'repeated' ? 0 : index % fixture.topics.length
  ] as BrokerFixture['topics'][number];
}

function topicNames(paths: readonly string[]): Record<string, Rule> {
  return Object.fromEntries(paths.map((path) => [path, topic]));
}

export interface RequestShape {
  readonly api: ApiCodecs;
  readonly version: number;
  /** The array that gets `count` elements. If undefined, every array has one element. */
  readonly array?: FieldPath | undefined;
  readonly count?: number;
  /** Default: distinct. */
  readonly fillMode?: FillMode;
  /** Resource type for the config APIs. Default: topic. */
  readonly resourceType?: number;
  /** Overrides field values. Returns undefined to keep the plausible value. */
  readonly overrides?: ValueProvider;
}

/** Builds a request for any API, with plausible values and one array of a chosen length. */
export function plausibleRequest(harness: AttackHarness, shape: RequestShape): Uint8Array {
  const { api, version, array, count = 1, fillMode = 'distinct', resourceType = 2, overrides } = shape;
  const requestId = harness.nextRequestId();
  const { fixture } = harness;
  const defaults = plausibleValues({
    api: apiName(api),
    version,
    target: array,
    fillMode,
    fixture,
    requestId,
    resourceType,
  });
  const length = fillMode === 'long' ? Math.max(249, Math.min(MAX_NAME_LENGTH, LONG_BYTES / count)) : 0;
  const message = buildMessage(api.request.message, version, array, count, (path, field, index) => {
    const override = overrides?.(path, field, index);
    const value = override === undefined ? defaults(path, field, index) : override;
    return typeof value === 'string' && value.endsWith(`-${index}`) ? value.padStart(length, 'x') : value;
  });
  return encodeRequestFrame(api.request.codec, message, version, requestId, 'hostile');
}
