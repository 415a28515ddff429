// Valid and invalid requests of the streams group protocol (KIP-1071). The coordinator's own tests cover
// complete scenarios.
import type { Memory, Step } from '../step.ts';
import { alter, GROUP, group, topic } from './requests.ts';

const program = (memory: Memory): string => `${group(memory)}-streams`;
const changelog = (memory: Memory): string => `${program(memory)}-changelog`;

const beat = (name: string, fields: (memory: Memory) => Record<string, unknown>, settleMs = 0): Step => ({
  name: `streams heartbeat: ${name}`,
  api: 'StreamsGroupHeartbeat',
  settleMs,
  fields: (memory) => ({ groupId: program(memory), memberId: 'one', memberEpoch: 0, ...fields(memory) }),
});

const joining = (
  memory: Memory,
  subtopology: Record<string, unknown> = {},
  fields: Record<string, unknown> = {},
): Record<string, unknown> => ({
  rebalanceTimeoutMs: 10_000,
  processId: 'process',
  activeTasks: [],
  standbyTasks: [],
  warmupTasks: [],
  clientTags: [{ key: 'zone', value: 'a' }],
  topology: {
    epoch: 0,
    subtopologies: [{ subtopologyId: '0', sourceTopics: [topic(memory)], ...subtopology }],
  },
  ...fields,
});

const changed = (name: string, subtopology: (memory: Memory) => Record<string, unknown>): Step =>
  beat(name, (memory) => joining(memory, subtopology(memory)));

const without = (name: string, fields: Record<string, unknown>): Step =>
  beat(name, (memory) => joining(memory, {}, fields));

const describe = (name: string, groupIds: (memory: Memory) => string[]): Step => ({
  name: `streams describe: ${name}`,
  api: 'StreamsGroupDescribe',
  fields: (memory) => ({
    groupIds: groupIds(memory),
    includeAuthorizedOperations: true,
    includeTopologyDescription: true,
  }),
});

const setting = (name: string, value: string): Step =>
  alter(`streams group, ${name}`, [{ name, configOperation: 0, value }], (memory) => ({
    resourceType: GROUP,
    resourceName: program(memory),
  }));

const about = (name: string, api: string, fields: (memory: Memory) => Record<string, unknown>): Step => ({
  name: `streams group: ${name}`,
  api,
  fields,
});

export const streamsGroups: Step[] = [
  describe('no group', (memory) => [program(memory)]),
  describe('a classic group', (memory) => [group(memory)]),
  beat('no group', () => ({ memberEpoch: 1 })),
  beat('leave no group', () => ({ memberEpoch: -1 })),
  without('no member id', { memberId: '' }),
  without('no group id', { groupId: '' }),
  without('blank rack', { rackId: ' ' }),
  without('a blank instance id', { instanceId: ' ' }),
  without('no rebalance timeout', { rebalanceTimeoutMs: -1 }),
  without('no topology', { topology: null }),
  without('no active tasks', { activeTasks: null }),
  without('standby tasks', { standbyTasks: [{ subtopologyId: '0', partitions: [0] }] }),
  beat('invalid epoch', () => ({ memberEpoch: -3 })),
  beat('static leave', () => ({ memberEpoch: -2 })),
  changed('a regular expression', () => ({ sourceTopicRegex: ['a.*'] })),
  changed('an internal topic as source', () => ({ sourceTopics: ['__consumer_offsets'] })),
  changed('an invalid topic name', () => ({ sourceTopics: ['no/name'] })),
  changed('a changelog with partitions', (memory) => ({
    stateChangelogTopics: [{ name: changelog(memory), partitions: 2 }],
  })),
  changed('no sources', (memory) => ({
    sourceTopics: [],
    stateChangelogTopics: [{ name: changelog(memory) }],
  })),
  changed('a repartition topic without a writer', (memory) => ({
    repartitionSourceTopics: [{ name: `${program(memory)}-repartition` }],
  })),
  setting('streams.initial.rebalance.delay.ms', '0'),
  setting('streams.assignment.interval.ms', '0'),
  setting('streams.num.standby.replicas', '1'),
  setting('streams.num.standby.replicas', '3'),
  beat(
    'join',
    (memory) =>
      joining(memory, {
        stateChangelogTopics: [
          { name: changelog(memory), topicConfigs: [{ key: 'cleanup.policy', value: 'compact' }] },
        ],
      }),
    1_000,
  ),
  describe('while internal topics are created', (memory) => [program(memory)]),
  beat('after internal topics are created', () => ({ memberEpoch: 2 })),
  beat('stay', () => ({ memberEpoch: 3 })),
  beat('stay, with a future epoch', () => ({ memberEpoch: 9 })),
  beat('stay, with an old epoch', () => ({ memberEpoch: 1 })),
  beat('unknown member', () => ({ memberEpoch: 3, memberId: 'nobody' })),
  beat('a topology without joining', (memory) => ({ ...joining(memory), memberEpoch: 3 })),
  beat('unknown tasks', () => ({
    memberEpoch: 3,
    activeTasks: [{ subtopologyId: '0', partitions: [99] }],
    standbyTasks: [],
    warmupTasks: [],
  })),
  beat('another topology', (memory) => ({ ...joining(memory), memberId: 'two' })),
  beat('an endpoint', () => ({ memberEpoch: 3, userEndpoint: { host: 'here', port: 80 } })),
  describe('a group', (memory) => [program(memory)]),
  about('as a classic one', 'DescribeGroups', (memory) => ({ groups: [program(memory)] })),
  about('as a consumer group', 'ConsumerGroupDescribe', (memory) => ({ groupIds: [program(memory)] })),
  about('list', 'ListGroups', () => ({ statesFilter: [], typesFilter: ['streams'] })),
  about('delete with members', 'DeleteGroups', (memory) => ({ groupsNames: [program(memory)] })),
  about('a member of another protocol', 'ConsumerGroupHeartbeat', (memory) => ({
    groupId: program(memory),
    memberId: 'one',
    memberEpoch: 0,
    rebalanceTimeoutMs: 10_000,
    subscribedTopicNames: [topic(memory)],
    topicPartitions: [],
  })),
  about('delete offsets', 'OffsetDelete', (memory) => ({
    groupId: program(memory),
    topics: [{ name: topic(memory), partitions: [{ partitionIndex: 0 }] }],
  })),
  setting('streams.rack.aware.assignment.tags', 'zone,rack'),
  setting('streams.task.offset.interval.ms', '20000'),
  beat('a missing client tag', () => ({ memberEpoch: 4 })),
  beat('request application shutdown', () => ({ memberEpoch: 5, shutdownApplication: true })),
  beat('leave', () => ({ memberEpoch: -1 })),
  describe('an empty group', (memory) => [program(memory)]),
  about('delete', 'DeleteGroups', (memory) => ({ groupsNames: [program(memory)] })),
  {
    name: 'streams group: delete its topic',
    api: 'DeleteTopics',
    settleMs: 300,
    fields: (memory) => ({ topics: [{ name: changelog(memory) }], timeoutMs: 5000 }),
  },
];
