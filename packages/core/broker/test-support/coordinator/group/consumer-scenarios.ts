// Consumer group scenarios. The golden file holds the expected transcripts, which Apache Kafka 4.3.1 also
// produces.
import { MEMBER_SCENARIOS } from './modern-group-scenarios.ts';
import type { ConsumerTranscript } from './consumer-transcript.ts';

/** Short timeouts, so that the scenarios also run quickly against a real broker. */
export const CONSUMER_SCENARIO_CONFIG = {
  sessionTimeoutMs: 1_500,
  heartbeatIntervalMs: 500,
  assignmentIntervalMs: 0,
};

export const CONSUMER_SCENARIOS: Readonly<Record<string, (t: ConsumerTranscript) => Promise<void>>> = {
  ...MEMBER_SCENARIOS,
  'invalid requests are rejected': async (t) => {
    await t.join('a');
    await t.join('a', 'orders', { topicPartitions: null });
    await t.join('a', 'orders', { rebalanceTimeoutMs: -1 });
    await t.join('a', 'orders', { subscribedTopicNames: null });
    await t.join('a', 'orders', { serverAssignor: 'made-up' });
    await t.join('a', 'orders', { memberId: '' });
    await t.join('a', 'orders', { instanceId: '' });
    await t.heartbeat('a', { memberEpoch: -3 });
    await t.leave('a', { memberEpoch: -2 });
    await t.describe();
  },
  'subscriptions change': async (t) => {
    await t.join('a', 'orders,payments');
    await t.join('b', 'payments');
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.describe();
    await t.heartbeat('a', { subscribedTopicNames: ['orders'] }, ' and subscribes to orders only');
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.describe();
    await t.join('c', 'no-such-topic');
    await t.join('d', '');
    await t.describe();
  },
  'a static member leaves temporarily and rejoins': async (t) => {
    await t.join('a', 'orders', { instanceId: 'i' });
    await t.join('b', 'orders', { instanceId: 'i' });
    await t.commit('a', 1);
    await t.leave('a', { memberEpoch: -2, instanceId: 'i' });
    await t.describe();
    await t.join('b', 'orders', { instanceId: 'i' });
    await t.describe();
    await t.commit('b', 2);
    await t.heartbeat('a', { instanceId: 'i', memberEpoch: 2 });
    await t.heartbeat('b', { instanceId: 'other' });
    await t.heartbeat('b', { instanceId: 'i' });
    await t.leave('b', { instanceId: 'i' });
    await t.describe();
  },
  'a member that does not revoke its partitions in time is removed': async (t) => {
    await t.join('a');
    await t.join('b');
    await t.heartbeat('a', { topicPartitions: null });
    await t.advance(1_200);
    await t.heartbeat('a', { topicPartitions: null });
    await t.heartbeat('b');
    await t.advance(1_200);
    await t.heartbeat('b');
    await t.heartbeat('a');
    await t.describe();
  },
  'a classic member joins a consumer group': async (t) => {
    await t.join('z');
    await t.joinClassic('a');
    await t.syncClassic('a');
    await t.describe();
    await t.heartbeatClassic('a');
    await t.heartbeat('z');
    await t.heartbeat('z');
    await t.heartbeatClassic('a');
    await t.joinClassic('a');
    await t.syncClassic('a');
    await t.heartbeatClassic('a');
    await t.describe();
    await t.leaveClassic('a');
    await t.heartbeat('z');
    await t.leaveClassic('a');
    await t.leaveClassic('z');
    await t.describe();
  },
  'a classic group is upgraded and downgraded online': async (t) => {
    await t.joinClassic('a');
    await t.advance(700);
    await t.join('z');
    await t.describe();
    await t.heartbeatClassic('a');
    await t.joinClassic('a');
    await t.syncClassic('a');
    await t.heartbeat('z');
    await t.leave('z');
    await t.describe();
    await t.heartbeatClassic('a');
  },
};
