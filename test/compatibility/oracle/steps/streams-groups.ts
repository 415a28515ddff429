// Valid and invalid requests of the streams group protocol (KIP-1071). The coordinator's own tests cover
// complete scenarios.
import type { RunState, Step } from '../step.ts';
import { changeConfig, deleteTopics, group, GROUP, stepsNamed, topic } from './requests.ts';

const applicationId = (state: RunState): string => `${group(state)}-streams`;
const changelog = (state: RunState): string => `${applicationId(state)}-changelog`;

const heartbeat = (
  name: string,
  fields: (state: RunState) => Record<string, unknown>,
  elapseMs?: number,
): Step => ({
  name: `streams heartbeat: ${name}`,
  api: 'StreamsGroupHeartbeat',
  elapseMs,
  fields: (state) => ({ groupId: applicationId(state), memberId: 'one', memberEpoch: 0, ...fields(state) }),
});

const joinFields = (
  state: RunState,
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
    subtopologies: [{ subtopologyId: '0', sourceTopics: [topic(state)], ...subtopology }],
  },
  ...fields,
});

const joinWithSubtopology = (name: string, subtopology: (state: RunState) => Record<string, unknown>): Step =>
  heartbeat(name, (state) => joinFields(state, subtopology(state)));

const joinWith = (name: string, fields: Record<string, unknown>): Step =>
  heartbeat(name, (state) => joinFields(state, {}, fields));

const describe = (name: string, groupIds: (state: RunState) => string[]): Step => ({
  name: `streams describe: ${name}`,
  api: 'StreamsGroupDescribe',
  fields: (state) => ({
    groupIds: groupIds(state),
    includeAuthorizedOperations: true,
    includeTopologyDescription: true,
  }),
});

const groupResource = (state: RunState) => ({ resourceType: GROUP, resourceName: applicationId(state) });
const setConfig = (name: string, value: string): Step =>
  changeConfig(`streams group, ${name}`, groupResource, name, value);

const groupRequest = stepsNamed('streams group');

export const streamsGroups: Step[] = [
  describe('no group', (state) => [applicationId(state)]),
  describe('a classic group', (state) => [group(state)]),
  heartbeat('no group', () => ({ memberEpoch: 1 })),
  heartbeat('leave no group', () => ({ memberEpoch: -1 })),
  joinWith('no member id', { memberId: '' }),
  joinWith('no group id', { groupId: '' }),
  joinWith('blank rack', { rackId: ' ' }),
  joinWith('a blank instance id', { instanceId: ' ' }),
  joinWith('no rebalance timeout', { rebalanceTimeoutMs: -1 }),
  joinWith('no topology', { topology: null }),
  joinWith('no active tasks', { activeTasks: null }),
  joinWith('standby tasks', { standbyTasks: [{ subtopologyId: '0', partitions: [0] }] }),
  heartbeat('invalid epoch', () => ({ memberEpoch: -3 })),
  heartbeat('static leave', () => ({ memberEpoch: -2 })),
  joinWithSubtopology('a regular expression', () => ({ sourceTopicRegex: ['a.*'] })),
  joinWithSubtopology('an internal topic as source', () => ({ sourceTopics: ['__consumer_offsets'] })),
  joinWithSubtopology('an invalid topic name', () => ({ sourceTopics: ['no/name'] })),
  joinWithSubtopology('a changelog with partitions', (state) => ({
    stateChangelogTopics: [{ name: changelog(state), partitions: 2 }],
  })),
  joinWithSubtopology('no sources', (state) => ({
    sourceTopics: [],
    stateChangelogTopics: [{ name: changelog(state) }],
  })),
  joinWithSubtopology('a repartition topic without a writer', (state) => ({
    repartitionSourceTopics: [{ name: `${applicationId(state)}-repartition` }],
  })),
  setConfig('streams.initial.rebalance.delay.ms', '0'),
  setConfig('streams.assignment.interval.ms', '0'),
  setConfig('streams.num.standby.replicas', '1'),
  setConfig('streams.num.standby.replicas', '3'),
  heartbeat(
    'join',
    (state) =>
      joinFields(state, {
        stateChangelogTopics: [
          { name: changelog(state), topicConfigs: [{ key: 'cleanup.policy', value: 'compact' }] },
        ],
      }),
    1_000,
  ),
  describe('while internal topics are created', (state) => [applicationId(state)]),
  heartbeat('after internal topics are created', () => ({ memberEpoch: 2 })),
  heartbeat('stay', () => ({ memberEpoch: 3 })),
  heartbeat('stay, with a future epoch', () => ({ memberEpoch: 9 })),
  heartbeat('stay, with an old epoch', () => ({ memberEpoch: 1 })),
  heartbeat('unknown member', () => ({ memberEpoch: 3, memberId: 'nobody' })),
  heartbeat('a topology without joining', (state) => ({ ...joinFields(state), memberEpoch: 3 })),
  heartbeat('unknown tasks', () => ({
    memberEpoch: 3,
    activeTasks: [{ subtopologyId: '0', partitions: [99] }],
    standbyTasks: [],
    warmupTasks: [],
  })),
  heartbeat('another topology', (state) => ({ ...joinFields(state), memberId: 'two' })),
  heartbeat('an endpoint', () => ({ memberEpoch: 3, userEndpoint: { host: 'here', port: 80 } })),
  describe('a group', (state) => [applicationId(state)]),
  groupRequest('as a classic one', 'DescribeGroups', (state) => ({ groups: [applicationId(state)] })),
  groupRequest('as a consumer group', 'ConsumerGroupDescribe', (state) => ({
    groupIds: [applicationId(state)],
  })),
  groupRequest('list', 'ListGroups', () => ({ statesFilter: [], typesFilter: ['streams'] })),
  groupRequest('delete with members', 'DeleteGroups', (state) => ({ groupsNames: [applicationId(state)] })),
  groupRequest('a member of another protocol', 'ConsumerGroupHeartbeat', (state) => ({
    groupId: applicationId(state),
    memberId: 'one',
    memberEpoch: 0,
    rebalanceTimeoutMs: 10_000,
    subscribedTopicNames: [topic(state)],
    topicPartitions: [],
  })),
  groupRequest('delete offsets', 'OffsetDelete', (state) => ({
    groupId: applicationId(state),
    topics: [{ name: topic(state), partitions: [{ partitionIndex: 0 }] }],
  })),
  setConfig('streams.rack.aware.assignment.tags', 'zone,rack'),
  setConfig('streams.task.offset.interval.ms', '20000'),
  heartbeat('a missing client tag', () => ({ memberEpoch: 4 })),
  heartbeat('request application shutdown', () => ({ memberEpoch: 5, shutdownApplication: true })),
  heartbeat('leave', () => ({ memberEpoch: -1 })),
  describe('an empty group', (state) => [applicationId(state)]),
  groupRequest('delete', 'DeleteGroups', (state) => ({ groupsNames: [applicationId(state)] })),
  deleteTopics('streams group: delete its topic', (state) => [{ name: changelog(state) }]),
];
