// Valid and invalid requests of the consumer group protocol (KIP-848). The coordinator's own tests cover
// complete scenarios.
import type { Step } from '../step.ts';
import type { Memory } from '../step.ts';
import { group, topic } from './requests.ts';

const consumers = (memory: Memory): string => `${group(memory)}-consumers`;

const beat = (name: string, fields: (memory: Memory) => Record<string, unknown>, version = 1): Step => ({
  name: `consumer heartbeat: ${name}`,
  api: 'ConsumerGroupHeartbeat',
  version,
  fields: (memory) => ({
    groupId: consumers(memory),
    memberId: 'one',
    memberEpoch: 0,
    ...fields(memory),
  }),
});

const joining = (memory: Memory): Record<string, unknown> => ({
  rebalanceTimeoutMs: 10_000,
  subscribedTopicNames: [topic(memory)],
  topicPartitions: [],
});

const describe = (name: string, groupIds: (memory: Memory) => string[], version = 1): Step => ({
  name: `consumer describe: ${name}`,
  api: 'ConsumerGroupDescribe',
  version,
  fields: (memory) => ({ groupIds: groupIds(memory), includeAuthorizedOperations: false }),
});

export const consumerGroups: Step[] = [
  describe('no group', (memory) => [consumers(memory)]),
  describe('a classic group', (memory) => [group(memory)]),
  beat('no group', () => ({ memberEpoch: 1 })),
  beat('leave no group', () => ({ memberEpoch: -1 })),
  beat('no member id', (memory) => ({ ...joining(memory), memberId: '' })),
  beat('no group id', (memory) => ({ ...joining(memory), groupId: '' })),
  beat('blank instance id', (memory) => ({ ...joining(memory), instanceId: ' ' })),
  beat('blank rack', (memory) => ({ ...joining(memory), rackId: '' })),
  beat('no rebalance timeout', (memory) => ({ ...joining(memory), rebalanceTimeoutMs: -1 })),
  beat('no subscription', (memory) => ({ ...joining(memory), subscribedTopicNames: null })),
  beat('no partitions', (memory) => ({ ...joining(memory), topicPartitions: null })),
  beat('unknown assignor', (memory) => ({ ...joining(memory), serverAssignor: 'made-up' })),
  beat('invalid epoch', () => ({ memberEpoch: -3 })),
  beat('static leave without an instance id', () => ({ memberEpoch: -2 })),
  beat('invalid expression', (memory) => ({
    ...joining(memory),
    subscribedTopicNames: null,
    subscribedTopicRegex: '(',
  })),
  beat('join', joining),
  beat('stay', () => ({ memberEpoch: 2 })),
  beat('stay, with a future epoch', () => ({ memberEpoch: 9 })),
  beat('stay, with an old epoch', () => ({ memberEpoch: 1 })),
  beat('unknown member', () => ({ memberEpoch: 2, memberId: 'nobody' })),
  beat('unknown instance', () => ({ memberEpoch: 2, instanceId: 'nobody' })),
  beat('subscribe to an unknown topic', () => ({
    memberEpoch: 2,
    subscribedTopicNames: ['no-such-topic'],
  })),
  describe('a group', (memory) => [consumers(memory)]),
  describe('a group, version 0', (memory) => [consumers(memory)], 0),
  {
    name: 'consumer group as a classic one',
    api: 'DescribeGroups',
    fields: (memory) => ({ groups: [consumers(memory)] }),
  },
  {
    name: 'consumer group: delete with members',
    api: 'DeleteGroups',
    fields: (memory) => ({ groupsNames: [consumers(memory)] }),
  },
  beat('leave', () => ({ memberEpoch: -1 })),
  describe('an empty group', (memory) => [consumers(memory)]),
  {
    name: 'consumer group: delete',
    api: 'DeleteGroups',
    fields: (memory) => ({ groupsNames: [consumers(memory)] }),
  },
];
