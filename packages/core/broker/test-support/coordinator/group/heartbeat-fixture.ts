// Creates a default consumer heartbeat for tests.
import type { ConsumerHeartbeat } from '../../../src/coordinator/group/consumer/consumer-heartbeat.ts';

export const createHeartbeat = (memberId: string, memberEpoch = 0): ConsumerHeartbeat => ({
  memberId,
  memberEpoch,
  groupInstanceId: undefined,
  rackId: undefined,
  clientId: 'client',
  clientHost: '/127.0.0.1',
  rebalanceTimeoutMs: 60_000,
  subscribedTopics: ['orders'],
  subscribedPattern: undefined,
  serverAssignor: undefined,
  reported: new Map(),
  matched: new Map(),
});
