// Valid and invalid requests of the consumer group protocol (KIP-848). The coordinator's own tests cover
// complete scenarios.
import type { RunState, Step } from '../step.ts';
import { deleteGroup, describeGroup, group, topic } from './requests.ts';

const consumerGroupId = (state: RunState): string => `${group(state)}-consumers`;

const heartbeat = (
  name: string,
  fields: (state: RunState) => Record<string, unknown>,
  version = 1,
): Step => ({
  name: `consumer heartbeat: ${name}`,
  api: 'ConsumerGroupHeartbeat',
  version,
  fields: (state) => ({
    groupId: consumerGroupId(state),
    memberId: 'one',
    memberEpoch: 0,
    ...fields(state),
  }),
});

const joinFields = (state: RunState): Record<string, unknown> => ({
  rebalanceTimeoutMs: 10_000,
  subscribedTopicNames: [topic(state)],
  topicPartitions: [],
});

const describe = (name: string, groupIds: (state: RunState) => string[], version = 1): Step => ({
  name: `consumer describe: ${name}`,
  api: 'ConsumerGroupDescribe',
  version,
  fields: (state) => ({ groupIds: groupIds(state), includeAuthorizedOperations: false }),
});

export const consumerGroups: Step[] = [
  describe('no group', (state) => [consumerGroupId(state)]),
  describe('a classic group', (state) => [group(state)]),
  heartbeat('no group', () => ({ memberEpoch: 1 })),
  heartbeat('leave no group', () => ({ memberEpoch: -1 })),
  heartbeat('no member id', (state) => ({ ...joinFields(state), memberId: '' })),
  heartbeat('no group id', (state) => ({ ...joinFields(state), groupId: '' })),
  heartbeat('blank instance id', (state) => ({ ...joinFields(state), instanceId: ' ' })),
  heartbeat('blank rack', (state) => ({ ...joinFields(state), rackId: '' })),
  heartbeat('no rebalance timeout', (state) => ({ ...joinFields(state), rebalanceTimeoutMs: -1 })),
  heartbeat('no subscription', (state) => ({ ...joinFields(state), subscribedTopicNames: null })),
  heartbeat('no partitions', (state) => ({ ...joinFields(state), topicPartitions: null })),
  heartbeat('unknown assignor', (state) => ({ ...joinFields(state), serverAssignor: 'made-up' })),
  heartbeat('invalid epoch', () => ({ memberEpoch: -3 })),
  heartbeat('static leave without an instance id', () => ({ memberEpoch: -2 })),
  heartbeat('invalid expression', (state) => ({
    ...joinFields(state),
    subscribedTopicNames: null,
    subscribedTopicRegex: '(',
  })),
  heartbeat('join', joinFields),
  heartbeat('stay', () => ({ memberEpoch: 2 })),
  heartbeat('stay, with a future epoch', () => ({ memberEpoch: 9 })),
  heartbeat('stay, with an old epoch', () => ({ memberEpoch: 1 })),
  heartbeat('unknown member', () => ({ memberEpoch: 2, memberId: 'nobody' })),
  heartbeat('unknown instance', () => ({ memberEpoch: 2, instanceId: 'nobody' })),
  heartbeat('subscribe to an unknown topic', () => ({
    memberEpoch: 2,
    subscribedTopicNames: ['no-such-topic'],
  })),
  describe('a group', (state) => [consumerGroupId(state)]),
  describe('a group, version 0', (state) => [consumerGroupId(state)], 0),
  describeGroup('consumer group as a classic one', consumerGroupId),
  deleteGroup('consumer group: delete with members', consumerGroupId),
  heartbeat('leave', () => ({ memberEpoch: -1 })),
  describe('an empty group', (state) => [consumerGroupId(state)]),
  deleteGroup('consumer group: delete', consumerGroupId),
];
