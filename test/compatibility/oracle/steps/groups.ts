// Steps for classic consumer groups.
import type { RunState, Step } from '../step.ts';
import {
  batch,
  commit,
  deleteGroup,
  describeGroup,
  group,
  join,
  member,
  OFFSETS_BY_NAME,
  produce,
  step,
  topic,
} from './requests.ts';

const findCoordinator = (name: string): Step =>
  step(name, 'FindCoordinator', (m) => ({ keyType: 0, coordinatorKeys: [group(m)] }));

export const groups: Step[] = [
  findCoordinator('coordinator'),
  produce('internal topic', () => batch(['x'], { key: 'k' }), { topic: () => '__consumer_offsets' }),
  findCoordinator('coordinator: again'),
  {
    name: 'coordinator: unknown key type',
    api: 'FindCoordinator',
    fields: () => ({ keyType: 9, coordinatorKeys: ['x'] }),
  },
  member('heartbeat: no group', 'Heartbeat', () => ({ generationId: 1, memberId: 'nobody' })),
  fetchOffsets('no group', (m) => [{ name: topic(m), partitionIndexes: [0] }]),
  describeGroup('describe: no group', group),
  { ...describeGroup('describe: no group, old version', group), version: 5 },
  join('empty group id', { groupId: '' }, () => ''),
  join('session too short', { sessionTimeoutMs: 1 }, () => ''),
  join('unknown member', {}, () => 'nobody'),
  join('no protocols', { protocols: [] }, () => ''),
  join('without an id', {}, () => '', true),
  join('with the id', {}, undefined, true),
  join('another protocol type', { protocolType: 'other' }, () => ''),
  member('sync: wrong generation', 'SyncGroup', (m) => ({ generationId: 99, memberId: m.memberId })),
  member('sync: unknown member', 'SyncGroup', (m) => ({ generationId: m.generationId, memberId: 'nobody' })),
  member('sync: wrong protocol', 'SyncGroup', (m) => ({
    generationId: m.generationId,
    memberId: m.memberId,
    protocolType: 'other',
    protocolName: 'range',
  })),
  member('sync', 'SyncGroup', (m) => ({
    generationId: m.generationId,
    memberId: m.memberId,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: [{ memberId: m.memberId, assignment: Buffer.from('mine') }],
  })),
  member('heartbeat', 'Heartbeat', (m) => ({ generationId: m.generationId, memberId: m.memberId })),
  member('heartbeat: wrong generation', 'Heartbeat', (m) => ({ generationId: 99, memberId: m.memberId })),
  member('heartbeat: unknown member', 'Heartbeat', (m) => ({
    generationId: m.generationId,
    memberId: 'nobody',
  })),
  member('heartbeat: unknown instance', 'Heartbeat', (m) => ({
    generationId: m.generationId,
    memberId: m.memberId,
    groupInstanceId: 'x',
  })),
  commit('by the member', () => ({})),
  commit('wrong generation', () => ({ generationIdOrMemberEpoch: 99 })),
  commit('unknown member', () => ({ memberId: 'nobody' })),
  commit('by a non-member', () => ({ generationIdOrMemberEpoch: -1, memberId: '' })),
  commit('long metadata', () => ({}), { committedMetadata: 'x'.repeat(5000) }),
  commit(
    'unknown topic',
    () => ({}),
    {},
    () => 'no-such',
  ),
  commit('unknown partition', () => ({}), { partitionIndex: 44 }),
  commit('negative offset', () => ({}), { committedOffset: -5, partitionIndex: 1 }),
  fetchOffsets('some', (m) => [
    { name: topic(m), partitionIndexes: [0, 1, 44] },
    { name: 'no-such', partitionIndexes: [0] },
  ]),
  fetchOffsets('all', () => null),
  member(
    'offsets: old version',
    'OffsetFetch',
    (m) => ({ topics: [{ name: topic(m), partitionIndexes: [0] }] }),
    5,
  ),
  {
    name: 'describe',
    api: 'DescribeGroups',
    fields: (m) => ({ groups: [group(m)], includeAuthorizedOperations: true }),
  },
  {
    name: 'groups: stable ones',
    api: 'ListGroups',
    fields: () => ({ statesFilter: ['NoSuchState'], typesFilter: [] }),
  },
  member('offset delete: subscribed', 'OffsetDelete', (m) => ({
    topics: [{ name: topic(m), partitions: [{ partitionIndex: 0 }] }],
  })),
  { name: 'delete: members', api: 'DeleteGroups', fields: (m) => ({ groupsNames: [group(m), 'no-such'] }) },
  member('leave: unknown member', 'LeaveGroup', () => ({ members: [{ memberId: 'nobody' }] })),
  member('leave', 'LeaveGroup', (m) => ({ members: [{ memberId: m.memberId, reason: 'done' }] })),
  member('heartbeat: has left', 'Heartbeat', (m) => ({ generationId: m.generationId, memberId: m.memberId })),
  commit('empty group, by a non-member', () => ({ generationIdOrMemberEpoch: -1, memberId: '' })),
  describeGroup('describe: empty', group),
  member('offset delete', 'OffsetDelete', (m) => ({
    topics: [{ name: topic(m), partitions: [{ partitionIndex: 0 }, { partitionIndex: 44 }] }],
  })),
  deleteGroup('delete', group),
];

function fetchOffsets(name: string, topics: (m: RunState) => object[] | null): Step {
  const fields = (m: RunState) => ({
    groups: [{ groupId: group(m), memberId: null, memberEpoch: -1, topics: topics(m) }],
  });
  return step(`offsets: ${name}`, 'OffsetFetch', fields, { version: OFFSETS_BY_NAME });
}
