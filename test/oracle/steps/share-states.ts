// Steps for the share coordinator's inter-broker APIs (KIP-932), which initialize, write, read and delete
// share partition state.
import { uuidToString } from '@moldau/protocol/uuid.ts';
import type { Memory, Step } from '../step.ts';
import { create, group, list, NOBODY } from './requests.ts';
import { shareTopic } from './share-records.ts';

/** Time for Kafka to create and load the state topic after the first FindCoordinator. */
const LOADED_MS = 8000;

const states = (m: Memory): string => `${group(m)}-states`;

function state(
  what: 'Initialize' | 'Read' | 'Write' | 'Delete' | 'Summary',
  name: string,
  partition: Record<string, unknown>,
  topicId: (m: Memory) => Uint8Array = (m) => m.shareTopicId,
): Step {
  const api = what === 'Summary' ? 'ReadShareGroupStateSummary' : `${what}ShareGroupState`;
  return {
    name: `share state: ${what.toLowerCase()} ${name}`,
    api,
    fields: (m) => ({
      groupId: states(m),
      topics: [{ topicId: topicId(m), partitions: [{ partition: 0, ...partition }] }],
    }),
  };
}

const find = (name: string, key: (m: Memory) => string, settleMs?: number): Step => ({
  name: `share coordinator: ${name}`,
  api: 'FindCoordinator',
  ...(settleMs === undefined ? {} : { settleMs }),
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
    keep: (answer, m) => (m.shareTopicId = list(answer['topics'])[0]!['topicId'] as Uint8Array),
  },
  {
    ...find('first', (m) => `${states(m)}:${uuidToString(m.shareTopicId)}:0`, LOADED_MS),
    compared: () => ({}),
  },
  find('again', (m) => `${states(m)}:${uuidToString(m.shareTopicId)}:0`),
  find('no key', () => 'x'),
  find('no partition in the key', (m) => `${states(m)}:${uuidToString(m.shareTopicId)}:x`),
  state('Read', 'before initialization', { leaderEpoch: 0 }),
  state('Write', 'before initialization', written),
  state('Summary', 'before initialization', { leaderEpoch: 0 }),
  state('Delete', 'before initialization', {}),
  state('Initialize', 'a partition', { stateEpoch: 1, startOffset: 0 }),
  state('Initialize', 'again', { stateEpoch: 1, startOffset: 0 }),
  state('Initialize', 'with an older epoch', { stateEpoch: 0, startOffset: 0 }),
  state('Initialize', 'a negative partition', { partition: -1, stateEpoch: 1 }),
  state('Initialize', 'an unknown partition', { partition: 9, stateEpoch: 1 }),
  state('Initialize', 'an unknown topic', { stateEpoch: 1 }, () => NOBODY),
  state('Read', 'the initial state', { leaderEpoch: 0 }),
  state('Write', 'state batches', {
    ...written,
    stateBatches: [stored(0, 4, 0), stored(5, 5, 2), stored(6, 9, 0)],
  }),
  state('Write', 'overlapping batches', { ...written, startOffset: 2, stateBatches: [stored(3, 7, 4)] }),
  state('Read', 'the written state', { leaderEpoch: 0 }),
  state('Read', 'as a newer leader', { leaderEpoch: 3 }),
  state('Read', 'as an older leader', { leaderEpoch: 2 }),
  state('Write', 'as an older leader', written),
  state('Write', 'with an older epoch', { ...written, leaderEpoch: 3, stateEpoch: 0 }),
  state('Summary', 'of the partition', { leaderEpoch: 3 }),
  state('Write', 'to an unknown topic', written, () => NOBODY),
  state('Read', 'of an unknown topic', { leaderEpoch: 0 }, () => NOBODY),
  state('Summary', 'of an unknown topic', { leaderEpoch: 0 }, () => NOBODY),
  state('Initialize', 'with a newer epoch', { stateEpoch: 2, startOffset: 3 }),
  state('Read', 'after reinitialization', { leaderEpoch: 3 }),
  state('Delete', 'the partition', {}),
  state('Delete', 'again', {}),
  state('Read', 'after deletion', { leaderEpoch: 3 }),
  state('Summary', 'after deletion', { leaderEpoch: 3 }),
];
