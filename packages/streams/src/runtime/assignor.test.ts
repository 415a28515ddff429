import assert from 'node:assert/strict';
import { it } from 'node:test';
import { assignTasks, type MemberReport, parseReport } from './assignor.ts';

const COUNTS = new Map([
  ['clicks', 4],
  ['users', 4],
]);
const member = (changes: Partial<MemberReport> = {}): MemberReport => ({
  revision: 1,
  standbys: 0,
  subtopologies: [{ inputs: ['clicks', 'users'], stores: ['counts'] }],
  outputs: [],
  active: [],
  standby: [],
  versions: {},
  ...changes,
});
const tasks = (...partitions: number[]): string[] => partitions.map((partition) => `clicks-${partition}`);
const partitionsOf = (reports: MemberReport[], name = 'clicks'): number[][] =>
  assignTasks(reports, COUNTS).map(({ partitions }) =>
    partitions.flatMap(({ topic, partition }) => (topic === name ? partition : [])).sort((a, b) => a - b),
  );

it('divides the tasks evenly, and keeps the inputs of a task together', () => {
  const reports = [member(), member()];
  assert.deepEqual(partitionsOf(reports), [
    [0, 2],
    [1, 3],
  ]);
  assert.deepEqual(partitionsOf(reports, 'users'), partitionsOf(reports));
});

it('moves only the tasks that a new member needs', () => {
  const [first, second, added] = partitionsOf([
    member({ active: tasks(0, 3) }),
    member({ active: tasks(1, 2) }),
    member(),
  ]);
  assert.deepEqual([first, second, added], [[0], [1, 2], [3]]);
});

it('prefers the member that has the newest state', () => {
  const reports = [
    member({ versions: { 'counts/0': 5, 'counts/3': 9 } }),
    member({ versions: { 'counts/0': 9, 'counts/3': 5 } }),
  ];
  const [first = [], second = []] = partitionsOf(reports);
  assert(first.includes(3) && second.includes(0));
});

it('fails over to the standby, and lets the idle member follow up', () => {
  const reports = [
    member({ standbys: 1, active: tasks(0, 1), standby: tasks(2, 3) }),
    member({ standbys: 1 }),
  ];
  assert.deepEqual(partitionsOf(reports), [[0, 1, 2, 3], []]);
  const [owner, idle] = assignTasks(reports, COUNTS);
  assert.deepEqual([owner!.followsUp, idle!.followsUp, idle!.standby], [false, true, tasks(0, 1, 2, 3)]);
  const next = [member({ active: tasks(0, 1, 2, 3) }), member({ standby: idle!.standby })];
  assert.deepEqual(partitionsOf(next), [
    [0, 1],
    [2, 3],
  ]);
  assert(assignTasks(next, COUNTS).every(({ followsUp }) => !followsUp));
});

it('does not move a task to a member that lacks a new store', () => {
  const subtopologies = [{ inputs: ['clicks', 'users'], stores: ['counts', 'added'] }];
  const reports = [
    member({ revision: 2, subtopologies, active: tasks(0, 1, 2) }),
    member({ active: tasks(3) }),
  ];
  assert.deepEqual(partitionsOf(reports), [[0, 1, 2], [3]]);
});

it('ignores a member whose report is invalid', () => {
  const parse = (report: unknown) => parseReport(Buffer.from(JSON.stringify(report)), ['clicks', 'users']);
  assert.deepEqual(parse(member()), member());
  for (const report of [
    null,
    {},
    { ...member(), revision: '1' },
    { ...member(), active: 'x' },
    member({ subtopologies: [{ inputs: ['secret'], stores: [] }] }),
  ])
    assert.equal(parse(report), undefined);
  assert.equal(parseReport(null, []), undefined);
});

it('keeps assigning an input that only an older topology reads', () => {
  const [clicks, users] = ['clicks', 'users'].map((topic) => ({ inputs: [topic], stores: [] }));
  const reports = [
    member({ revision: 3, subtopologies: [clicks!] }),
    member({ revision: 2, subtopologies: [clicks!, users!] }),
  ];
  assert.deepEqual(partitionsOf(reports, 'users'), [[], [0, 1, 2, 3]]);
});
