// Streams group scenarios. The golden file holds the expected transcripts, which Apache Kafka 4.4.0 also
// produces.
import type { StreamsGroupConfig } from '../../../src/config/definitions/group-configs.ts';
import { MEMBER_SCENARIOS } from './modern-group-scenarios.ts';
import type { StreamsTranscript } from './streams-transcript.ts';

/** How long to wait for a real broker to create internal topics. */
const TOPIC_CREATION_MS = 600;

/** Short timeouts, so that the scenarios also run quickly against a real broker. */
export const STREAMS_SCENARIO_CONFIG: StreamsGroupConfig = {
  sessionTimeoutMs: 1_500,
  heartbeatIntervalMs: 500,
  assignmentIntervalMs: 0,
  initialRebalanceDelayMs: 0,
  standbyReplicas: 1,
  rackAwareTags: [],
  taskOffsetIntervalMs: 60_000,
  acceptableRecoveryLag: 10_000,
};

const offset = (partition: number, value: number) => ({ subtopologyId: '0', partition, offset: value });
/** A node with every field set, including those that do not apply to its type. */
const node = (name: string, nodeType: number) => ({
  name,
  nodeType,
  sourceTopics: ['orders', 'orders'],
  sinkTopic: 'payments',
  stores: ['counts'],
  successors: ['next'],
});

export const STREAMS_SCENARIOS: Readonly<Record<string, (t: StreamsTranscript) => Promise<void>>> = {
  ...MEMBER_SCENARIOS,
  'internal topics are created before tasks are assigned': async (t) => {
    await t.join('a', 'regrouping');
    await t.describe();
    await t.advance(TOPIC_CREATION_MS);
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.describe();
  },
  'a source topic is missing': async (t) => {
    await t.join('a', 'sourceless');
    await t.describe();
    await t.heartbeat('a');
    await t.leave('a');
  },
  'co-partitioned topics have different partition counts': async (t) => {
    await t.join('a', 'misfit');
    await t.describe();
  },
  'a topology with a cycle is rejected': async (t) => {
    await t.join('a', 'endless');
    await t.describe();
  },
  'a standby task becomes active when its owner leaves': async (t) => {
    await t.join('a', 'counting');
    await t.advance(TOPIC_CREATION_MS);
    await t.heartbeat('a');
    await t.describe();
    await t.join('b', 'counting');
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.heartbeat('b');
    await t.describe();
    await t.leave('a');
    await t.heartbeat('b');
    await t.heartbeat('b');
    await t.heartbeat('b');
    await t.describe();
  },
  'members of the same process': async (t) => {
    await t.join('a', 'counting', { processId: 'p' });
    await t.advance(TOPIC_CREATION_MS);
    await t.heartbeat('a');
    await t.join('b', 'counting', { processId: 'p' });
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.heartbeat('b');
    await t.describe();
  },
  'invalid requests are rejected': async (t) => {
    await t.join('a', 'stateless', { activeTasks: null });
    await t.join('a', 'stateless', { rebalanceTimeoutMs: -1 });
    await t.join('a', 'stateless', { topology: null });
    await t.join('a', 'stateless', { instanceId: ' ' });
    await t.join('a', 'stateless', { memberId: '' });
    await t.join('a', 'stateless', { rackId: ' ' });
    await t.join('a');
    await t.heartbeat('a', { memberEpoch: -3 });
    await t.heartbeat('a', { memberEpoch: -2 });
    await t.heartbeat('a', { standbyTasks: null });
    await t.heartbeat('a', { activeTasks: [{ subtopologyId: '9', partitions: [0] }] });
    await t.heartbeat('a', { activeTasks: [{ subtopologyId: '0', partitions: [3] }] });
    await t.heartbeat('a', { warmupTasks: [{ subtopologyId: '0', partitions: [0] }] });
    await t.heartbeat('a', { taskOffsets: [] });
  },
  'a static member restarts without a rebalance': async (t) => {
    const instance = { instanceId: 'i', processId: 'p' };
    await t.join('a', 'stateless', instance);
    await t.join('b', 'stateless', instance);
    await t.heartbeat('b', { instanceId: 'i' });
    await t.heartbeat('a', { instanceId: 'other' });
    await t.leave('b', { instanceId: 'i', memberEpoch: -2 });
    await t.leave('a', { instanceId: 'i', memberEpoch: -2 });
    await t.describe();
    await t.join('b', 'stateless', { ...instance, userEndpoint: { host: 'new', port: 80 } });
    await t.commit('b', 5, { epoch: 1 });
    await t.heartbeat('a', { instanceId: 'i', memberEpoch: 2 });
    await t.describe();
    await t.describeDetails();
    await t.leave('b', { instanceId: 'i', memberEpoch: -2 });
    await t.join('c', 'stateless', { instanceId: 'i', processId: 'another' });
    await t.leave('c', { instanceId: 'i' });
    await t.describe();
  },
  'a static member restarts while it revokes tasks': async (t) => {
    const instance = { instanceId: 'i', processId: 'p' };
    await t.join('a', 'stateless', instance);
    await t.join('b');
    await t.heartbeat('a', { instanceId: 'i' });
    await t.leave('a', { instanceId: 'i', memberEpoch: -2 });
    await t.heartbeat('b');
    await t.join('c', 'stateless', instance);
    await t.describe();
  },
  'an absent static member expires with its session': async (t) => {
    await t.join('a', 'stateless', { instanceId: 'i' });
    await t.leave('a', { instanceId: 'i', memberEpoch: -2 });
    await t.advance(2_200);
    await t.describe();
  },
  'task offsets are described until the member leaves': async (t) => {
    // Kafka drops the offsets of the heartbeat that creates the group.
    await t.join('a');
    await t.heartbeat('a', { taskOffsets: [offset(1, 7), offset(0, 5)] });
    await t.heartbeat('a', { taskEndOffsets: [offset(0, 9)] });
    await t.heartbeat('a', { taskOffsets: [offset(0, 1), offset(0, 2)] });
    await t.describeDetails();
    await t.leave('a');
    await t.join('a');
    await t.describeDetails();
  },
  'the member with the most recent local state takes over a task': async (t) => {
    await t.join('a');
    await t.join('b', 'stateless', { taskOffsets: [offset(0, 5), offset(1, 9)] });
    await t.leave('a');
    await t.leave('b');
    await t.join('a');
    await t.join('b', 'stateless', { taskOffsets: [offset(2, 5)] });
    await t.join('c', 'stateless', { taskOffsets: [offset(1, 5)] });
    await t.join('d', 'stateless', { taskOffsets: [offset(0, 5)] });
    await t.join('e', 'stateless', { taskOffsets: [offset(0, 9)] });
    await t.leave('a');
    await t.heartbeat('e');
    await t.describe();
  },
  'the coordinator requests the topology description once and stores it': async (t) => {
    await t.upload('a', {});
    await t.join('a');
    t.apiVersion = 1;
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.describeDetails();
    const nodes = [node('in', 1), node('count', 2), node('out', 3)];
    const global = { source: node('g-in', 1), processor: node('g-store', 2) };
    const uploading = (subtopologyNodes: typeof nodes, store: typeof global) => ({
      topologyDescription: {
        subtopologies: [{ subtopologyId: '0', nodes: subtopologyNodes }],
        globalStores: [store],
      },
    });
    await t.upload('', {});
    await t.upload('b', {});
    await t.upload('a', { topologyEpoch: 1 });
    await t.upload('a', uploading([node('odd', 4)], global));
    await t.upload('a', uploading(nodes, { ...global, source: node('sink', 3) }));
    await t.upload('a', uploading(nodes, global));
    await t.heartbeat('a');
    await t.describeDetails();
  },
  'topology updates are rejected': async (t) => {
    await t.join('a');
    await t.join('b', 'counting');
    await t.join('b', 'stateless', { topology: { epoch: 1, subtopologies: [] } });
    await t.describe();
  },
  'a member requests an application shutdown': async (t) => {
    await t.join('a');
    await t.join('b');
    await t.heartbeat('a', { shutdownApplication: true });
    await t.heartbeat('b');
    await t.leave('a');
    await t.heartbeat('b');
    await t.leave('b');
    await t.join('b');
  },
  'a member that does not revoke its tasks in time is removed': async (t) => {
    await t.join('a');
    await t.join('b');
    await t.heartbeat('a');
    await t.advance(1_200);
    await t.heartbeat(
      'a',
      { activeTasks: [{ subtopologyId: '0', partitions: [0, 1, 2] }] },
      ' and keeps all',
    );
    await t.heartbeat('b');
    await t.advance(1_200);
    await t.heartbeat('b');
    await t.heartbeat('a');
    await t.describe();
  },
  'members receive the endpoints for interactive queries': async (t) => {
    const userEndpoint = { host: 'here', port: 80 };
    await t.join('a', 'stateless', { userEndpoint });
    await t.heartbeat('a');
    await t.describe();
  },
};
