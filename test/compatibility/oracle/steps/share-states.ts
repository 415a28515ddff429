// Steps for the share coordinator's inter-broker APIs (KIP-932), which initialize, write, read and delete
// share partition state.
import { uuidToString } from '@moldau/protocol';
import type { RunState, Step } from '../step.ts';
import { create, group, list, UNKNOWN_TOPIC_ID } from './requests.ts';
import { shareTopic } from './share-records.ts';

const stateGroupId = (m: RunState): string => `${group(m)}-states`;

const find = (name: string, key: (m: RunState) => string): Step => ({
  name: `share coordinator: ${name}`,
  api: 'FindCoordinator',
  fields: (m) => ({ keyType: 2, coordinatorKeys: [key(m)] }),
  // The key contains the topic ID, which differs between servers.
  compared: ({ coordinators }) => list(coordinators).map((coordinator) => ({ ...coordinator, key: '' })),
});

const written = { stateEpoch: 1, leaderEpoch: 0, startOffset: 0, deliveryCompleteCount: 1 };
const stored = (firstOffset: number, lastOffset: number, deliveryState: number) => ({
  firstOffset,
  lastOffset,
  deliveryState,
  deliveryCount: 1,
});

export const shareStates: readonly Step[] = [
  {
    ...create('for share groups', (m) => ({ name: shareTopic(m) })),
    save: (response, m) => (m.shareTopicId = list(response['topics'])[0]!['topicId'] as Uint8Array),
  },
  {
    ...find('first', (m) => `${stateGroupId(m)}:${uuidToString(m.shareTopicId)}:0`),
    compared: () => ({}),
  },
  find('again', (m) => `${stateGroupId(m)}:${uuidToString(m.shareTopicId)}:0`),
  find('no key', () => 'x'),
  find('no partition in the key', (m) => `${stateGroupId(m)}:${uuidToString(m.shareTopicId)}:x`),
  stateRequest('Read', 'before initialization', { leaderEpoch: 0 }),
  stateRequest('Write', 'before initialization', written),
  stateRequest('Summary', 'before initialization', { leaderEpoch: 0 }),
  stateRequest('Delete', 'before initialization', {}),
  stateRequest('Initialize', 'a partition', { stateEpoch: 1, startOffset: 0 }),
  stateRequest('Initialize', 'again', { stateEpoch: 1, startOffset: 0 }),
  stateRequest('Initialize', 'with an older epoch', { stateEpoch: 0, startOffset: 0 }),
  stateRequest('Initialize', 'a negative partition', { partition: -1, stateEpoch: 1 }),
  stateRequest('Initialize', 'an unknown partition', { partition: 9, stateEpoch: 1 }),
  stateRequest('Initialize', 'an unknown topic', { stateEpoch: 1 }, () => UNKNOWN_TOPIC_ID),
  stateRequest('Read', 'the initial state', { leaderEpoch: 0 }),
  stateRequest('Write', 'state batches', {
    ...written,
    stateBatches: [stored(0, 4, 0), stored(5, 5, 2), stored(6, 9, 0)],
  }),
  stateRequest('Write', 'overlapping batches', {
    ...written,
    startOffset: 2,
    stateBatches: [stored(3, 7, 4)],
  }),
  stateRequest('Read', 'the written state', { leaderEpoch: 0 }),
  stateRequest('Read', 'as a newer leader', { leaderEpoch: 3 }),
  stateRequest('Read', 'as an older leader', { leaderEpoch: 2 }),
  stateRequest('Write', 'as an older leader', written),
  stateRequest('Write', 'with an older epoch', { ...written, leaderEpoch: 3, stateEpoch: 0 }),
  stateRequest('Summary', 'of the partition', { leaderEpoch: 3 }),
  stateRequest('Write', 'to an unknown topic', written, () => UNKNOWN_TOPIC_ID),
  stateRequest('Read', 'of an unknown topic', { leaderEpoch: 0 }, () => UNKNOWN_TOPIC_ID),
  stateRequest('Summary', 'of an unknown topic', { leaderEpoch: 0 }, () => UNKNOWN_TOPIC_ID),
  stateRequest('Initialize', 'with a newer epoch', { stateEpoch: 2, startOffset: 3 }),
  stateRequest('Read', 'after reinitialization', { leaderEpoch: 3 }),
  stateRequest('Delete', 'the partition', {}),
  stateRequest('Delete', 'again', {}),
  stateRequest('Read', 'after deletion', { leaderEpoch: 3 }),
  stateRequest('Summary', 'after deletion', { leaderEpoch: 3 }),
];

function stateRequest(
  operation: 'Initialize' | 'Read' | 'Write' | 'Delete' | 'Summary',
  name: string,
  partition: Record<string, unknown>,
  topicId: (m: RunState) => Uint8Array = (m) => m.shareTopicId,
): Step {
  const api = operation === 'Summary' ? 'ReadShareGroupStateSummary' : `${operation}ShareGroupState`;
  return {
    name: `share state: ${operation.toLowerCase()} ${name}`,
    api,
    fields: (m) => ({
      groupId: stateGroupId(m),
      topics: [{ topicId: topicId(m), partitions: [{ partition: 0, ...partition }] }],
    }),
  };
}
