// Steps for share groups (KIP-932): membership, and describing, altering and deleting start offsets.
import type { Memory, Step } from '../step.ts';
import { alter, group } from './requests.ts';
import {
  ME,
  OTHER,
  shareGroup as shares,
  shareRecords,
  shareSettings,
  shareTopic as topic,
} from './share-records.ts';
import { shareStates } from './share-states.ts';

/** Kafka initializes share partitions and loads their state after it has responded. */
const BEGUN_MS = 1500;

const beat = (name: string, fields: (m: Memory) => Record<string, unknown>, settleMs?: number): Step => ({
  name: `share heartbeat: ${name}`,
  api: 'ShareGroupHeartbeat',
  ...(settleMs === undefined ? {} : { settleMs }),
  fields: (m) => ({ groupId: shares(m), memberId: ME, memberEpoch: m.memberEpoch, ...fields(m) }),
});

const joining = (m: Memory): Record<string, unknown> => ({
  memberEpoch: 0,
  subscribedTopicNames: [topic(m)],
});

const keepEpoch: Step['keep'] = (answer, m) => {
  if (answer['errorCode'] === 0) m.memberEpoch = answer['memberEpoch'] as number;
};

const describe = (name: string, groupIds: (m: Memory) => string[]): Step => ({
  name: `share describe: ${name}`,
  api: 'ShareGroupDescribe',
  fields: (m) => ({ groupIds: groupIds(m), includeAuthorizedOperations: true }),
});

const members: Step[] = [
  alter(
    'group configs, share.auto.offset.reset=earliest',
    [{ name: 'share.auto.offset.reset', configOperation: 0, value: 'earliest' }],
    shareSettings,
  ),
  describe('no group', (m) => [shares(m)]),
  describe('a classic group', (m) => [group(m)]),
  beat('no group', () => ({ memberEpoch: 1 })),
  beat('leave no group', () => ({ memberEpoch: -1 })),
  beat('no member id', (m) => ({ ...joining(m), memberId: '' })),
  beat('no group id', (m) => ({ ...joining(m), groupId: '' })),
  beat('blank rack', (m) => ({ ...joining(m), rackId: '' })),
  beat('no subscription', () => ({ memberEpoch: 0 })),
  beat('an empty subscription', () => ({ memberEpoch: 0, subscribedTopicNames: [] })),
  beat('invalid epoch', () => ({ memberEpoch: -2 })),
  beat('a classic group', (m) => ({ ...joining(m), groupId: group(m) })),
  { ...beat('join', joining, BEGUN_MS), keep: keepEpoch },
  { ...beat('stay', () => ({}), BEGUN_MS), keep: keepEpoch },
  { ...beat('stay again', () => ({})), keep: keepEpoch },
  beat('stay, with a future epoch', () => ({ memberEpoch: 99 })),
  beat('unknown member', () => ({ memberId: OTHER })),
  describe('a group', (m) => [shares(m)]),
  { name: 'share group: as a classic one', api: 'DescribeGroups', fields: (m) => ({ groups: [shares(m)] }) },
  {
    name: 'share group: as a consumer group',
    api: 'ConsumerGroupDescribe',
    fields: (m) => ({ groupIds: [shares(m)] }),
  },
  {
    name: 'share group: delete with members',
    api: 'DeleteGroups',
    fields: (m) => ({ groupsNames: [shares(m)] }),
  },
];

const whole = (m: Memory) => ({ groups: [{ groupId: shares(m), topics: null }] });

const offsets = (
  name: string,
  fields: (m: Memory) => Record<string, unknown> = whole,
  version?: number,
): Step => ({
  name: `share offsets: ${name}`,
  api: 'DescribeShareGroupOffsets',
  ...(version === undefined ? {} : { version }),
  fields,
});

const move = (
  name: string,
  topicName: (m: Memory) => string,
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

const forget = (name: string, topicName: (m: Memory) => string, groupId = shares): Step => ({
  name: `share offsets: delete ${name}`,
  api: 'DeleteShareGroupOffsets',
  fields: (m) => ({ groupId: groupId(m), topics: [{ topicName: topicName(m) }] }),
});

const places: Step[] = [
  offsets('of a group'),
  offsets('of a group, first version', whole, 0),
  offsets('no group', (m) => ({ groups: [{ groupId: `${shares(m)}-not`, topics: null }] })),
  offsets('of a classic group', (m) => ({ groups: [{ groupId: group(m), topics: null }] })),
  offsets('of one topic', (m) => ({
    groups: [{ groupId: shares(m), topics: [{ topicName: topic(m), partitions: [0] }] }],
  })),
  offsets('of an unknown topic', (m) => ({
    groups: [{ groupId: shares(m), topics: [{ topicName: 'no-such-topic', partitions: [0] }] }],
  })),
  move('with members', topic, 0, 1),
  forget('with members', topic),
  beat('leave', () => ({ memberEpoch: -1 })),
  beat('leave again', () => ({ memberEpoch: -1 })),
  describe('an empty group', (m) => [shares(m)]),
  move('the topic', topic, 0, 4),
  offsets('after altering'),
  move('an unknown partition', topic, 9, 1),
  move('an unknown topic', () => 'no-such-topic', 0, 1),
  move('to a negative offset', topic, 0, -5),
  forget('an unknown topic', () => 'no-such-topic'),
  forget('no group', topic, (m) => `${shares(m)}-not`),
  forget('the topic', topic),
  forget('the topic again', topic),
  offsets('after deleting'),
  { name: 'share group: delete', api: 'DeleteGroups', fields: (m) => ({ groupsNames: [shares(m)] }) },
  describe('a deleted group', (m) => [shares(m)]),
];

export const shareGroups: readonly Step[] = [...shareStates, ...members, ...shareRecords, ...places];
