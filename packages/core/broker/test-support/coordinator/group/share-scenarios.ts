// Share group scenarios. The golden file holds the expected transcripts, which Apache Kafka 4.3.1 also
// produces.
import { sessionExpiryScenario } from './modern-group-scenarios.ts';
import type { ShareTranscript } from './share-transcript.ts';

/** Short timeouts, so that the scenarios also run quickly against a real broker. */
export const SHARE_SCENARIO_CONFIG = {
  sessionTimeoutMs: 1_500,
  heartbeatIntervalMs: 500,
  assignmentIntervalMs: 0,
};

export const SHARE_SCENARIOS: Readonly<Record<string, (t: ShareTranscript) => Promise<void>>> = {
  'members that miss their heartbeats are removed': sessionExpiryScenario,
  'one member joins and leaves': async (t) => {
    await t.describe();
    await t.join('a');
    await t.describe();
    await t.heartbeat('a');
    await t.leave('a');
    await t.describe();
    await t.leave('a');
    await t.heartbeat('a');
    await t.join('b');
    await t.describe();
  },
  'more members than partitions': async (t) => {
    await t.join('a');
    await t.join('b');
    await t.join('c');
    await t.join('d');
    for (const name of ['a', 'b', 'c', 'd']) await t.heartbeat(name);
    await t.describe();
    await t.leave('b');
    for (const name of ['a', 'c', 'd']) await t.heartbeat(name);
    await t.describe();
  },
  'subscriptions change': async (t) => {
    await t.join('a', 'orders');
    await t.subscribe('a', 'orders,payments');
    await t.describe();
    await t.subscribe('a', 'payments');
    await t.describe();
    await t.join('b', 'no-such-topic');
    await t.describe();
  },
  'heartbeats with the wrong member epoch are fenced': async (t) => {
    await t.heartbeat('a', { memberEpoch: 1 });
    await t.join('a');
    await t.join('b');
    await t.heartbeat('a', { memberEpoch: 9 });
    await t.heartbeat('a');
    await t.heartbeat('a', { memberEpoch: 3 }, ' as if the last response was lost');
    await t.heartbeat('a', { memberEpoch: 1 });
    await t.join('a');
    await t.describe();
  },
  'offsets can be altered or deleted only while the group is empty': async (t) => {
    await t.join('a');
    await t.alterOffsets(6);
    await t.deleteOffsets();
    await t.leave('a');
    await t.deleteOffsets();
    await t.describe();
    await t.join('a');
  },
};
