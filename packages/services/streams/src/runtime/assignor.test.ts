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
  subtopologies: [{ inputs: ['clicks', 'users'], stores: ['counts'], dependents: [] }],
  outputs: [],
  active: [],
  standby: [],
  ready: [],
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

const STATE = { 'counts/0': 9, 'counts/1': 9, 'counts/2': 9, 'counts/3': 9 };

it('fails over to the standby, and moves tasks on once the idle member has restored them', () => {
  const reports = [member({ active: tasks(0, 3), standby: tasks(1, 2), versions: STATE }), member()];
  assert.deepEqual(partitionsOf(reports), [[0, 1, 2, 3], []]);
  const { warmUps, standby } = assignTasks(reports, COUNTS)[1]!;
  assert.deepEqual([warmUps, standby], [tasks(1, 2), tasks(1, 2)]);
  const owner = member({ active: tasks(0, 1, 2, 3), versions: STATE });
  const versions = { 'counts/1': 8, 'counts/2': 8 };
  assert.deepEqual(partitionsOf([owner, member({ standby, versions })]), [[0, 1, 2, 3], []]);
  const next = [owner, member({ standby, versions, ready: standby })];
  assert.deepEqual(partitionsOf(next), [
    [0, 3],
    [1, 2],
  ]);
  assert(assignTasks(next, COUNTS).every((each) => each.warmUps.length === 0));
});

it('keeps the older topology running until the tasks of a new join are restored', () => {
  const subtopologies = [
    { inputs: ['clicks'], stores: ['counts'], dependents: [] },
    { inputs: ['users'], stores: [], dependents: [] },
  ];
  const older = member({ subtopologies, active: tasks(0, 1, 2, 3), versions: STATE });
  assert.deepEqual(partitionsOf([older, member({ revision: 2 })]), [[0, 1, 2, 3], []]);
  const ready = assignTasks([older, member({ revision: 2 })], COUNTS)[1]!.warmUps;
  assert.deepEqual(partitionsOf([older, member({ revision: 2, ready })]), [[], [0, 1, 2, 3]]);
});

it('does not take a task from its owner for a restarted member that would leave a gap', () => {
  const feeding = (...dependents: string[]) => [
    { inputs: ['clicks', 'users'], stores: ['counts'], dependents },
  ];
  const reports = [
    member({ revision: 2, subtopologies: feeding('added'), active: tasks(0, 1, 2, 3) }),
    member({ revision: 3, subtopologies: feeding() }),
  ];
  assert.deepEqual(partitionsOf(reports), [[0, 1, 2, 3], []]);
  assert.equal(assignTasks(reports, COUNTS)[1]!.standby.length, 2);
});

it('does not move a task to a member that lacks a new store', () => {
  const subtopologies = [{ inputs: ['clicks', 'users'], stores: ['counts', 'added'], dependents: [] }];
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
    member({ subtopologies: [{ inputs: ['secret'], stores: [], dependents: [] }] }),
  ])
    assert.equal(parse(report), undefined);
  assert.equal(parseReport(null, []), undefined);
});

it('keeps assigning an input that only an older topology reads', () => {
  const [clicks, users] = ['clicks', 'users'].map((topic) => ({
    inputs: [topic],
    stores: [],
    dependents: [],
  }));
  const reports = [
    member({ revision: 3, subtopologies: [clicks!] }),
    member({ revision: 2, subtopologies: [clicks!, users!] }),
  ];
  assert.deepEqual(partitionsOf(reports, 'users'), [[], [0, 1, 2, 3]]);
});
