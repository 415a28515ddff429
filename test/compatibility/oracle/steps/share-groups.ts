// Steps for share groups (KIP-932): membership, and describing, altering and deleting start offsets.
import type { RunState, Step } from '../step.ts';
import { alter, deleteGroup, describeGroup, group } from './requests.ts';
import {
  MEMBER_ID,
  OTHER_MEMBER_ID,
  shareGroup as shares,
  shareRecords,
  shareGroupResource,
  shareTopic as topic,
} from './share-records.ts';
import { shareStates } from './share-states.ts';

/** Longer than the interval between two assignments of a group. */
const ASSIGNMENT_INTERVAL_MS = 1500;

const heartbeat = (
  name: string,
  fields: (m: RunState) => Record<string, unknown>,
  elapseMs?: number,
): Step => ({
  name: `share heartbeat: ${name}`,
  api: 'ShareGroupHeartbeat',
  elapseMs,
  fields: (m) => ({ groupId: shares(m), memberId: MEMBER_ID, memberEpoch: m.memberEpoch, ...fields(m) }),
});

const joinFields = (m: RunState): Record<string, unknown> => ({
  memberEpoch: 0,
  subscribedTopicNames: [topic(m)],
});

const saveEpoch: Step['save'] = (response, m) => {
  if (response['errorCode'] === 0) m.memberEpoch = response['memberEpoch'] as number;
};

const describe = (name: string, groupIds: (m: RunState) => string[]): Step => ({
  name: `share describe: ${name}`,
  api: 'ShareGroupDescribe',
  fields: (m) => ({ groupIds: groupIds(m), includeAuthorizedOperations: true }),
});

const memberSteps: Step[] = [
  alter(
    'group configs, share.auto.offset.reset=earliest',
    [{ name: 'share.auto.offset.reset', configOperation: 0, value: 'earliest' }],
    shareGroupResource,
  ),
  describe('no group', (m) => [shares(m)]),
  describe('a classic group', (m) => [group(m)]),
  heartbeat('no group', () => ({ memberEpoch: 1 })),
  heartbeat('leave no group', () => ({ memberEpoch: -1 })),
  heartbeat('no member id', (m) => ({ ...joinFields(m), memberId: '' })),
  heartbeat('no group id', (m) => ({ ...joinFields(m), groupId: '' })),
  heartbeat('blank rack', (m) => ({ ...joinFields(m), rackId: '' })),
  heartbeat('no subscription', () => ({ memberEpoch: 0 })),
  heartbeat('an empty subscription', () => ({ memberEpoch: 0, subscribedTopicNames: [] })),
  heartbeat('invalid epoch', () => ({ memberEpoch: -2 })),
  heartbeat('a classic group', (m) => ({ ...joinFields(m), groupId: group(m) })),
  { ...heartbeat('join', joinFields, ASSIGNMENT_INTERVAL_MS), save: saveEpoch },
  { ...heartbeat('stay', () => ({}), ASSIGNMENT_INTERVAL_MS), save: saveEpoch },
  { ...heartbeat('stay again', () => ({})), save: saveEpoch },
  heartbeat('stay, with a future epoch', () => ({ memberEpoch: 99 })),
  heartbeat('unknown member', () => ({ memberId: OTHER_MEMBER_ID })),
  describe('a group', (m) => [shares(m)]),
  describeGroup('share group: as a classic one', shares),
  {
    name: 'share group: as a consumer group',
    api: 'ConsumerGroupDescribe',
    fields: (m) => ({ groupIds: [shares(m)] }),
  },
  deleteGroup('share group: delete with members', shares),
];

const allTopics = (m: RunState) => ({ groups: [{ groupId: shares(m), topics: null }] });

const offsets = (
  name: string,
  fields: (m: RunState) => Record<string, unknown> = allTopics,
  version?: number,
): Step => ({
  name: `share offsets: ${name}`,
  api: 'DescribeShareGroupOffsets',
  version,
  fields,
});

const alterOffsets = (
  name: string,
  topicName: (m: RunState) => string,
  partitionIndex: number,
  startOffset: number,
): Step => ({
  name: `share offsets: alter ${name}`,
  api: 'AlterShareGroupOffsets',
  fields: (m) => ({
    groupId: shares(m),
    topics: [{ topicName: topicName(m), partitions: [{ partitionIndex, startOffset }] }],
  }),
});

const deleteOffsets = (name: string, topicName: (m: RunState) => string, groupId = shares): Step => ({
  name: `share offsets: delete ${name}`,
  api: 'DeleteShareGroupOffsets',
  fields: (m) => ({ groupId: groupId(m), topics: [{ topicName: topicName(m) }] }),
});

const offsetSteps: Step[] = [
  offsets('of a group'),
  offsets('of a group, first version', allTopics, 0),
  offsets('no group', (m) => ({ groups: [{ groupId: `${shares(m)}-not`, topics: null }] })),
  offsets('of a classic group', (m) => ({ groups: [{ groupId: group(m), topics: null }] })),
  offsets('of one topic', (m) => ({
    groups: [{ groupId: shares(m), topics: [{ topicName: topic(m), partitions: [0] }] }],
  })),
  offsets('of an unknown topic', (m) => ({
    groups: [{ groupId: shares(m), topics: [{ topicName: 'no-such-topic', partitions: [0] }] }],
  })),
  alterOffsets('with members', topic, 0, 1),
  deleteOffsets('with members', topic),
  heartbeat('leave', () => ({ memberEpoch: -1 })),
  heartbeat('leave again', () => ({ memberEpoch: -1 })),
  describe('an empty group', (m) => [shares(m)]),
  alterOffsets('the topic', topic, 0, 4),
  offsets('after altering'),
  alterOffsets('an unknown partition', topic, 9, 1),
  alterOffsets('an unknown topic', () => 'no-such-topic', 0, 1),
  alterOffsets('to a negative offset', topic, 0, -5),
  deleteOffsets('an unknown topic', () => 'no-such-topic'),
  deleteOffsets('no group', topic, (m) => `${shares(m)}-not`),
  deleteOffsets('the topic', topic),
  deleteOffsets('the topic again', topic),
  offsets('after deleting'),
  deleteGroup('share group: delete', shares),
  describe('a deleted group', (m) => [shares(m)]),
];

export const shareGroups: readonly Step[] = [...shareStates, ...memberSteps, ...shareRecords, ...offsetSteps];
