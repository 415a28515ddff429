// Steps for the requests, versions and configs that Kafka 4.4 added. Streams groups are in streams-groups.ts.
import type { CodecName } from '@moldau/protocol/compression';
import { buildBatch } from '@moldau/protocol/records';
import type { StructValue } from '@moldau/protocol/test-support';
import type { RunState, Step } from '../step.ts';
import { changeConfig, deleteTopics, GROUP, NOW, saveProducer, stepsNamed } from './requests.ts';

const name = (state: RunState): string => `oracle-44-${state.run}`;

/** The IDs that each server returned. */
const ids = new WeakMap<RunState, { clusterId?: string; topicId?: Uint8Array }>();

const step = stepsNamed('4.4');

const versions = (description: string, fields: Step['fields']): Step =>
  step(
    `ApiVersions with ${description}`,
    'ApiVersions',
    (state) => ({ clientSoftwareName: 'oracle', clientSoftwareVersion: '1', ...fields(state) }),
    {
      client: description,
      compared: ({ errorCode, apiKeys }) => ({ errorCode, hasApis: (apiKeys as unknown[]).length > 0 }),
    },
  );

/** The record's body is 7 bytes longer than its value. */
const produce = (codec: CodecName, valueBytes: number): Step =>
  step(
    `produce ${valueBytes} bytes, ${codec}`,
    'Produce',
    (state) => {
      const record = { timestamp: NOW, key: null, value: Buffer.alloc(valueBytes), headers: [] };
      const records = buildBatch({ codec, records: [record] });
      return {
        acks: -1,
        timeoutMs: 5000,
        topicData: [{ name: name(state), partitionData: [{ index: 0, records }] }],
      };
    },
    { version: 12, compared: (response) => JSON.stringify(response).match(/"errorCode":-?\d+/g) },
  );

const commit = (
  description: string,
  version: number,
  fields: Record<string, unknown>,
  topicId?: Uint8Array,
): Step =>
  step(
    `TxnOffsetCommit ${version}, ${description}`,
    'TxnOffsetCommit',
    (state) => ({
      transactionalId: name(state),
      groupId: name(state),
      ...state.producers.get('4.4'),
      topics: [
        {
          name: name(state),
          topicId: topicId ?? ids.get(state)?.topicId,
          partitions: [0, 9].map((partitionIndex) => ({ partitionIndex, committedOffset: 1 })),
        },
      ],
      ...fields,
    }),
    { version, compared: byPartition },
  );

/** Kafka lists the unknown partitions first. */
const byPartition = ({ topics }: StructValue): unknown =>
  (topics as StructValue[]).flatMap(({ partitions }) => partitions);

const bothVersions = (description: string, fields: Record<string, unknown>): Step[] =>
  [5, 6].map((version) => commit(description, version, fields));

const resource = (state: RunState) => ({ resourceType: GROUP, resourceName: name(state) });
const groupConfig = (key: string, value: string): Step =>
  changeConfig(`4.4, ${key}=${value}`, resource, key, value);

/** Broker configs of 4.4 that can change at runtime, or deliberately cannot. */
const BROKER_CONFIGS = [
  'max.decompressed.message.bytes',
  'errors.deadletterqueue.auto.create.topics.enable',
  'errors.deadletterqueue.topic.name.prefix',
  'log.remote.copy.lag.bytes',
  'log.remote.copy.lag.ms',
  'group.share.dlq.manager.class.name',
  ...['audience', 'issuer'].map((claim) => `sasl.oauthbearer.allow.unverified.${claim}`),
  ...['consumer', 'share', 'streams'].map((type) => `group.${type}.assignor.offload.enable`),
  ...[
    'acceptable.recovery.lag',
    'assignors',
    'max.warmup.replicas',
    'min.task.offset.interval.ms',
    'num.warmup.replicas',
    'rack.aware.assignment.tags',
    'task.offset.interval.ms',
    'topology.description.plugin.class',
  ].map((key) => `group.streams.${key}`),
];

export const kafka44: Step[] = [
  step(
    'create a topic',
    'CreateTopics',
    (state) => ({
      timeoutMs: 5000,
      topics: [
        {
          name: name(state),
          numPartitions: 1,
          replicationFactor: 1,
          configs: [{ name: 'max.decompressed.message.bytes', value: '100' }],
        },
      ],
    }),
    { propagates: true },
  ),
  step('look up ids', 'Metadata', (state) => ({ topics: [{ name: name(state) }] }), {
    save: ({ clusterId, topics }, state) =>
      void ids.set(state, {
        clusterId: clusterId as string,
        topicId: (topics as StructValue[])[0]?.['topicId'] as Uint8Array,
      }),
  }),
  versions('matching ids', (state) => ({ clusterId: ids.get(state)?.clusterId, nodeId: state.brokerId })),
  versions('another node id', (state) => ({ clusterId: ids.get(state)?.clusterId, nodeId: 99 })),
  versions('another cluster id', (state) => ({ clusterId: 'other', nodeId: state.brokerId })),
  versions('only a cluster id', () => ({ clusterId: 'other' })),
  versions('only a node id', () => ({ nodeId: 99 })),
  ...(['none', 'gzip', 'zstd'] as const).flatMap((codec) => [produce(codec, 93), produce(codec, 94)]),
  step(
    'start a transactional producer',
    'InitProducerId',
    (state) => ({ transactionalId: name(state), transactionTimeoutMs: 60_000 }),
    { version: 5, save: saveProducer('4.4') },
  ),
  ...bothVersions('unknown group', { memberId: 'a', generationIdOrMemberEpoch: 1 }),
  commit('unknown topic id', 6, {}, new Uint8Array(16).fill(7)),
  commit('zero topic id', 6, {}, new Uint8Array(16)),
  step(
    'join a consumer group',
    'ConsumerGroupHeartbeat',
    (state) => ({
      groupId: name(state),
      memberId: 'a',
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: [name(state)],
      topicPartitions: [],
    }),
    { compared: ({ errorCode }) => ({ errorCode }) },
  ),
  ...bothVersions('wrong member epoch', { memberId: 'a', generationIdOrMemberEpoch: 99 }),
  ...bothVersions('unknown member', { memberId: 'b', generationIdOrMemberEpoch: 1 }),
  ...bothVersions('no member', {}),
  ...['all partitions', 'one partition'].map((scope) =>
    step(
      `stable offsets of ${scope}, while the first commit is pending`,
      'OffsetFetch',
      (state) => ({
        groupId: name(state),
        requireStable: true,
        topics: scope === 'all partitions' ? null : [{ name: name(state), partitionIndexes: [0] }],
      }),
      { version: 7 },
    ),
  ),
  step('delete groups', 'DeleteGroups', (state) => ({ groupsNames: [name(state), 'oracle-none'] })),
  step('abort', 'EndTxn', (state) => ({
    transactionalId: name(state),
    ...state.producers.get('4.4'),
    committed: false,
  })),
  step(
    'leave',
    'ConsumerGroupHeartbeat',
    (state) => ({ groupId: name(state), memberId: 'a', memberEpoch: -1 }),
    { propagates: true },
  ),
  step('unregister an unknown controller', 'UnregisterController', () => ({ controllerId: 99 })),
  step('unregister the active controller', 'UnregisterController', (state) => ({
    controllerId: state.brokerId,
  })),
  step('upload a description without a plugin', 'StreamsGroupTopologyDescriptionUpdate', () => ({
    groupId: 'g',
    memberId: 'a',
    topologyDescription: { subtopologies: [], globalStores: [] },
  })),
  groupConfig('streams.assignor.name', 'sticky'),
  groupConfig('streams.assignor.name', 'other'),
  groupConfig('streams.num.warmup.replicas', '21'),
  groupConfig('streams.task.offset.interval.ms', '14999'),
  groupConfig('streams.rack.aware.assignment.tags', 'a,a'),
  groupConfig('streams.acceptable.recovery.lag', '5'),
  groupConfig('errors.deadletterqueue.topic.name', '__dlq'),
  step('describe group configs', 'DescribeConfigs', (state) => ({
    includeSynonyms: true,
    resources: [{ ...resource(state), configurationKeys: null }],
  })),
  step(
    'describe broker configs',
    'DescribeConfigs',
    (state) => ({
      includeSynonyms: true,
      resources: [
        { resourceType: 4, resourceName: String(state.brokerId), configurationKeys: BROKER_CONFIGS },
      ],
    }),
    { compared: ({ results }) => (results as StructValue[])[0]?.['configs'] },
  ),
  step('reset group configs', 'AlterConfigs', (state) => ({
    resources: [{ ...resource(state), configs: [] }],
  })),
  step('delete the group', 'DeleteGroups', (state) => ({ groupsNames: [name(state)] })),
  deleteTopics('4.4: delete the topic', (state) => [{ name: name(state) }]),
];
