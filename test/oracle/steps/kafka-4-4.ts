// Steps for the requests, versions and configs that Kafka 4.4 added. Streams groups are in streams-groups.ts.
import type { CodecName } from '@moldau/protocol/compression/codec.ts';
import { buildBatch } from '@moldau/protocol/records/record-writer.ts';
import type { StructValue } from '../../../packages/protocol/gen/interpreter.ts';
import type { Memory, Step } from '../step.ts';
import { alter, GROUP } from './requests.ts';

const name = (memory: Memory): string => `oracle-44-${memory.run}`;

/** The IDs that each server returned. */
const ids = new WeakMap<Memory, { clusterId?: string; topicId?: Uint8Array }>();

const step = (what: string, api: string, fields: Step['fields'], more: Partial<Step> = {}): Step => ({
  name: `4.4: ${what}`,
  api,
  fields,
  ...more,
});

const versions = (what: string, fields: Step['fields']): Step =>
  step(
    `ApiVersions with ${what}`,
    'ApiVersions',
    (memory) => ({ clientSoftwareName: 'oracle', clientSoftwareVersion: '1', ...fields(memory) }),
    {
      by: what,
      compared: ({ errorCode, apiKeys }) => ({ errorCode, hasApis: (apiKeys as unknown[]).length > 0 }),
    },
  );

/** The record's body is 7 bytes longer than its value. */
const produce = (codec: CodecName, valueBytes: number): Step =>
  step(
    `produce ${valueBytes} bytes, ${codec}`,
    'Produce',
    (memory) => {
      const record = { timestamp: Date.now(), key: null, value: Buffer.alloc(valueBytes), headers: [] };
      const records = buildBatch({ codec, records: [record] });
      return {
        acks: -1,
        timeoutMs: 5000,
        topicData: [{ name: name(memory), partitionData: [{ index: 0, records }] }],
      };
    },
    { version: 12, compared: (response) => JSON.stringify(response).match(/"errorCode":-?\d+/g) },
  );

const commit = (what: string, version: number, fields: Record<string, unknown>, topicId?: Uint8Array): Step =>
  step(
    `TxnOffsetCommit ${version}, ${what}`,
    'TxnOffsetCommit',
    (memory) => ({
      transactionalId: name(memory),
      groupId: name(memory),
      ...memory.producers.get('4.4'),
      topics: [
        {
          name: name(memory),
          topicId: topicId ?? ids.get(memory)?.topicId,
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

const bothVersions = (what: string, fields: Record<string, unknown>): Step[] =>
  [5, 6].map((version) => commit(what, version, fields));

const resource = (memory: Memory) => ({ resourceType: GROUP, resourceName: name(memory) });
const groupConfig = (key: string, value: string): Step =>
  alter(`4.4, ${key}=${value}`, [{ name: key, configOperation: 0, value }], resource);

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
    (memory) => ({
      timeoutMs: 5000,
      topics: [
        {
          name: name(memory),
          numPartitions: 1,
          replicationFactor: 1,
          configs: [{ name: 'max.decompressed.message.bytes', value: '100' }],
        },
      ],
    }),
    { settleMs: 1000 },
  ),
  step('look up ids', 'Metadata', (memory) => ({ topics: [{ name: name(memory) }] }), {
    keep: ({ clusterId, topics }, memory) =>
      void ids.set(memory, {
        clusterId: clusterId as string,
        topicId: (topics as StructValue[])[0]?.['topicId'] as Uint8Array,
      }),
  }),
  versions('matching ids', (memory) => ({ clusterId: ids.get(memory)?.clusterId, nodeId: memory.brokerId })),
  versions('another node id', (memory) => ({ clusterId: ids.get(memory)?.clusterId, nodeId: 99 })),
  versions('another cluster id', (memory) => ({ clusterId: 'other', nodeId: memory.brokerId })),
  versions('only a cluster id', () => ({ clusterId: 'other' })),
  versions('only a node id', () => ({ nodeId: 99 })),
  ...(['none', 'gzip', 'zstd'] as const).flatMap((codec) => [produce(codec, 93), produce(codec, 94)]),
  step(
    'start a transactional producer',
    'InitProducerId',
    (memory) => ({ transactionalId: name(memory), transactionTimeoutMs: 60_000 }),
    {
      version: 5,
      keep: ({ producerId, producerEpoch }, memory) =>
        void memory.producers.set('4.4', {
          producerId: producerId as number,
          producerEpoch: producerEpoch as number,
        }),
    },
  ),
  ...bothVersions('unknown group', { memberId: 'a', generationIdOrMemberEpoch: 1 }),
  commit('unknown topic id', 6, {}, new Uint8Array(16).fill(7)),
  commit('zero topic id', 6, {}, new Uint8Array(16)),
  step(
    'join a consumer group',
    'ConsumerGroupHeartbeat',
    (memory) => ({
      groupId: name(memory),
      memberId: 'a',
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: [name(memory)],
      topicPartitions: [],
    }),
    { compared: ({ errorCode }) => ({ errorCode }) },
  ),
  ...bothVersions('wrong member epoch', { memberId: 'a', generationIdOrMemberEpoch: 99 }),
  ...bothVersions('unknown member', { memberId: 'b', generationIdOrMemberEpoch: 1 }),
  ...bothVersions('no member', {}),
  step('delete groups', 'DeleteGroups', (memory) => ({ groupsNames: [name(memory), 'oracle-none'] })),
  step('abort', 'EndTxn', (memory) => ({
    transactionalId: name(memory),
    ...memory.producers.get('4.4'),
    committed: false,
  })),
  step(
    'leave',
    'ConsumerGroupHeartbeat',
    (memory) => ({ groupId: name(memory), memberId: 'a', memberEpoch: -1 }),
    { settleMs: 500 },
  ),
  step('unregister an unknown controller', 'UnregisterController', () => ({ controllerId: 99 })),
  step('unregister the active controller', 'UnregisterController', (memory) => ({
    controllerId: memory.brokerId,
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
  step('describe group configs', 'DescribeConfigs', (memory) => ({
    includeSynonyms: true,
    resources: [{ ...resource(memory), configurationKeys: null }],
  })),
  step(
    'describe broker configs',
    'DescribeConfigs',
    (memory) => ({
      includeSynonyms: true,
      resources: [
        { resourceType: 4, resourceName: String(memory.brokerId), configurationKeys: BROKER_CONFIGS },
      ],
    }),
    { compared: ({ results }) => (results as StructValue[])[0]?.['configs'] },
  ),
  step('reset group configs', 'AlterConfigs', (memory) => ({
    resources: [{ ...resource(memory), configs: [] }],
  })),
  step('delete the group', 'DeleteGroups', (memory) => ({ groupsNames: [name(memory)] })),
  step(
    'delete the topic',
    'DeleteTopics',
    (memory) => ({ timeoutMs: 5000, topics: [{ name: name(memory) }] }),
    { settleMs: 300 },
  ),
];
