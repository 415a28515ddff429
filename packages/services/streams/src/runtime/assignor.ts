// Assigns tasks to instances. The group leader runs it with the classic protocol, on nothing but what the
// members report, so the leader can run an older topology.
//
//   1. Each task gets a target, so that the distribution is even. The owner comes first, then the member with
//      the newest state, and then the member with the least work.
//   2. If the target has not restored the task, it stays with its owner, or goes to its standby if the owner
//      is gone. The target restores it as a warm-up, and then requests another rebalance (KIP-441).
//   3. The standbys go to the members with the least work.
//
// Invariants:
// - All inputs of a task go to one member, whose topology has a subtopology with exactly those inputs.
// - A task never moves from a running owner to a member that lacks one of its stores, or their version.

import type { TopicPartition } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import { FIRST_VERSION } from '@moldau/store-format/value-marks';
import { storeId } from '../state/local-state.ts';
import { dependentsOf } from '../topology/dependents.ts';
import type { Subtopology, Topology } from '../topology/topology.ts';

export const ASSIGNOR_NAME = 'moldau-streams';

export interface SubtopologyReport {
  /** Sorted. */
  readonly inputs: readonly string[];
  readonly stores: readonly string[];
  /** The stores that it feeds in any task, their versions, and its backfills. */
  readonly dependents: readonly string[];
}

/** What a member sends to the leader. */
export interface MemberReport {
  readonly revision: number;
  readonly endpoint?: string | undefined;
  readonly standbys: number;
  readonly subtopologies: readonly SubtopologyReport[];
  /** For the console's data flow. */
  readonly outputs: readonly string[];
  /** The ids of the tasks of its previous assignment. */
  readonly active: readonly string[];
  readonly standby: readonly string[];
  /** Those of `standby` that have caught up. */
  readonly ready: readonly string[];
  /** The version of each store on its disk. */
  readonly versions: Readonly<Record<string, number>>;
}

/** What the leader sends to a member. */
export interface Assignment {
  /** The index of the member itself. */
  readonly self: number;
  readonly endpoints: readonly (string | null)[];
  /** The index of the member that has each partition, by topic. */
  readonly owners: readonly (readonly [topic: string, members: readonly number[]])[];
  readonly standby: readonly string[];
  /** Those of `standby` that the member takes over. It requests a rebalance once they have caught up. */
  readonly warmUps: readonly string[];
}

interface Member {
  readonly report: MemberReport;
  readonly active: ReadonlySet<string>;
  readonly standbys: TaskToAssign[];
  readonly warmUps: TaskToAssign[];
}

interface TaskToAssign {
  readonly id: string;
  readonly subtopology: SubtopologyReport;
  readonly partition: number;
  /** The members that may run the task. */
  readonly eligible: readonly Member[];
  /** The number of the subtopology's tasks that is an even part. */
  readonly maxPerMember: number;
}

/** The member of each task, in the order of the partitions. */
type Placement = ReadonlyMap<TaskToAssign, Member>;

export const taskId = ({ inputs }: Pick<SubtopologyReport, 'inputs'>, partition: number): string =>
  `${inputs[0]}-${partition}`;

/** Returns the assignment and the partitions of each report, in their order. */
export function assignTasks(
  reports: readonly MemberReport[],
  counts: ReadonlyMap<string, number>,
): (Assignment & { readonly partitions: TopicPartition[] })[] {
  const members = reports.map((report): Member => ({
    report,
    active: new Set(report.active),
    standbys: [],
    warmUps: [],
  }));
  const newest = reports.reduce((best, report) => (report.revision > best.revision ? report : best));
  const targets = balance(members, counts);
  const older = members.filter(({ report }) => report.revision < newest.revision);
  const placement = handOver(postponeTopology(targets, members, older) ? balance(older, counts) : targets);
  for (const task of placement.keys())
    if (task.subtopology.stores.length > 0) assignStandbys(task, placement, newest.standbys);

  const partitionsOf = ({ subtopology, partition }: TaskToAssign): TopicPartition[] =>
    subtopology.inputs
      .filter((topic) => partition < counts.get(topic)!)
      .map((topic) => ({ topic, partition }));
  const owners = new Map<string, number[]>();
  for (const [task, owner] of placement)
    for (const { topic, partition } of partitionsOf(task)) {
      if (!owners.has(topic)) owners.set(topic, []);
      invariant(owners.get(topic)!.length === partition, 'a partition is in two tasks');
      owners.get(topic)!.push(members.indexOf(owner));
    }
  const shared = { endpoints: reports.map(({ endpoint }) => endpoint ?? null), owners: [...owners] };
  return members.map((member, self) => ({
    ...shared,
    self,
    standby: member.standbys.map(({ id }) => id),
    warmUps: member.warmUps.map(({ id }) => id),
    partitions: [...placement].flatMap(([task, owner]) => (owner === member ? partitionsOf(task) : [])),
  }));
}

export function reportSubtopology(topology: Topology, { sources, stores }: Subtopology): SubtopologyReport {
  const dependents = sources.map((source) => dependentsOf(topology, source));
  const names = new Set(dependents.flatMap((each) => [...each.stores, ...each.backfills]));
  const versions = topology.stores.flatMap(({ name, values: { version } }) =>
    names.has(name) && version > FIRST_VERSION ? `${name}@${version}` : [],
  );
  return {
    inputs: sources.map(({ topic }) => topic).sort(),
    stores: stores.map(({ name }) => name),
    dependents: [...names, ...versions],
  };
}

export function parseAssignment(userData: Uint8Array | null): Assignment {
  return JSON.parse(Buffer.from(userData ?? []).toString()) as Assignment;
}

/** Returns undefined for a member that is not an instance of a version that this one understands. */
export function parseReport(
  userData: Uint8Array | null,
  topics: readonly string[],
): MemberReport | undefined {
  try {
    const report = JSON.parse(Buffer.from(userData!).toString()) as MemberReport;
    const { revision, endpoint = '', standbys, subtopologies, active, standby, ready, versions } = report;
    const inputs = subtopologies.flatMap((each) => each.inputs);
    const lists = [
      active,
      standby,
      ready,
      ...subtopologies.flatMap((each) => [each.inputs, each.stores, each.dependents]),
    ];
    const names = [endpoint, ...lists.flat()];
    const isValid =
      [revision, standbys, ...Object.values(versions)].every(Number.isSafeInteger) &&
      lists.every(Array.isArray) &&
      names.every((name) => typeof name === 'string') &&
      subtopologies.every((each) => each.inputs.length > 0) &&
      new Set(inputs).size === inputs.length &&
      inputs.every((topic) => topics.includes(topic));
    return isValid ? report : undefined;
  } catch {
    return undefined;
  }
}

/** During a deployment, a part that only an older topology has keeps running, unless its inputs are taken. */
function combineSubtopologies(reports: readonly MemberReport[]): SubtopologyReport[] {
  const taken = new Set<string>();
  const combined: SubtopologyReport[] = [];
  for (const { subtopologies } of reports.toSorted((a, b) => b.revision - a.revision))
    for (const subtopology of subtopologies) {
      if (subtopology.inputs.some((topic) => taken.has(topic))) continue;
      for (const topic of subtopology.inputs) taken.add(topic);
      combined.push(subtopology);
    }
  return combined;
}

function listTasks(
  subtopology: SubtopologyReport,
  members: readonly Member[],
  counts: ReadonlyMap<string, number>,
): TaskToAssign[] {
  const { inputs } = subtopology;
  // The leader starts another rebalance when a missing topic appears.
  if (!inputs.every((topic) => counts.has(topic))) return [];
  const capable = members.filter((member) => findOwn(member, subtopology) !== undefined);
  const current = capable.filter((member) => {
    const own = findOwn(member, subtopology)!;
    return covers(own, subtopology) && covers(subtopology, own);
  });
  const length = Math.max(...inputs.map((topic) => counts.get(topic)!));
  return Array.from({ length }, (_, partition) => {
    const id = taskId(subtopology, partition);
    const eligible = capable.filter((member) => current.includes(member) || member.active.has(id));
    return { id, subtopology, partition, eligible, maxPerMember: Math.ceil(length / capable.length) };
  });
}

/** Returns the member's own version of a subtopology. */
function findOwn({ report }: Member, { inputs }: SubtopologyReport): SubtopologyReport | undefined {
  return report.subtopologies.find((each) => each.inputs.join() === inputs.join());
}

/** Whether `next` maintains all the state that `previous` does. */
function covers(next: SubtopologyReport, previous: SubtopologyReport): boolean {
  const names = new Set([...next.stores, ...next.dependents]);
  return [...previous.stores, ...previous.dependents].every((name) => names.has(name));
}

/** Returns the target of each task. */
function balance(members: readonly Member[], counts: ReadonlyMap<string, number>): Placement {
  const subtopologies = combineSubtopologies(members.map(({ report }) => report));
  const tasks = subtopologies.flatMap((subtopology) => listTasks(subtopology, members, counts));
  const targets = new Map<TaskToAssign, Member>();
  const loads = new Map(members.map((member): [Member, TaskToAssign[]] => [member, []]));
  const loadOf = (member: Member): number => loads.get(member)!.length;
  const assign = (task: TaskToAssign, member: Member): void => {
    targets.set(task, member);
    loads.get(member)!.push(task);
  };
  const isBelowLimit = (member: Member, task: TaskToAssign): boolean =>
    loads.get(member)!.filter(({ subtopology }) => subtopology === task.subtopology).length <
    task.maxPerMember;
  const base = Math.floor(tasks.length / members.length);
  const hasSpace = (member: Member): boolean =>
    loadOf(member) < base ||
    (loadOf(member) === base &&
      members.filter((each) => loadOf(each) > base).length < tasks.length % members.length);

  const claims = tasks
    .flatMap((task) => task.eligible.map((member) => ({ task, member, rank: rankClaim(task, member, base) })))
    .filter(({ rank }) => rank > 0)
    .sort((a, b) => b.rank - a.rank);
  for (const { task, member } of claims)
    if (!targets.has(task) && hasSpace(member) && isBelowLimit(member, task)) assign(task, member);
  for (const task of tasks.filter((each) => !targets.has(each))) {
    const cost = (member: Member): number =>
      loadOf(member) +
      (isBelowLimit(member, task) ? 0 : tasks.length) -
      (member.active.has(task.id) ? 0.5 : 0);
    assign(
      task,
      task.eligible.reduce((best, member) => (cost(member) < cost(best) ? member : best)),
    );
  }
  return new Map(tasks.map((task) => [task, targets.get(task)!]));
}

/**
 * Returns more than 1 for the task's owner, and otherwise how much of the state the member has. An owner
 * first gives up the tasks that a member with fewer than `base` tasks has restored.
 */
function rankClaim(task: TaskToAssign, member: Member, base = 0): number {
  const isWanted = ({ active, report }: Member): boolean =>
    active.size < base && report.ready.includes(task.id);
  if (member.active.has(task.id)) return task.eligible.some(isWanted) ? 2 : 3;
  const own = versionOf(task, member);
  if (own === 0) return member.report.standby.includes(task.id) ? Number.MIN_VALUE : 0;
  return own / Math.max(...task.eligible.map((each) => versionOf(task, each)));
}

function versionOf({ subtopology, partition }: TaskToAssign, { report }: Member): number {
  return subtopology.stores.reduce((sum, name) => sum + (report.versions[storeId(name, partition)] ?? 0), 0);
}

/** Whether `target` can take the task from `holder` without a restoration. */
function isRestored(task: TaskToAssign, target: Member, holder: Member): boolean {
  return target.report.ready.includes(task.id) || versionOf(task, target) >= versionOf(task, holder);
}

function prepareTakeover(task: TaskToAssign, target: Member, needsWarmUp: boolean): void {
  if (task.subtopology.stores.length > 0) target.standbys.push(task);
  if (needsWarmUp) target.warmUps.push(task);
}

/** Returns the owner of each task in this generation. */
function handOver(targets: Placement): Placement {
  const ownerOf = (task: TaskToAssign, target: Member): Member => {
    const { id, eligible, subtopology } = task;
    const running = eligible.find(({ active }) => active.has(id));
    const standbys = eligible.filter(({ report }) => report.standby.includes(id));
    const holder = running ?? standbys.sort((a, b) => versionOf(task, b) - versionOf(task, a))[0];
    if (holder === undefined || holder === target) return target;
    const needsWarmUp = !isRestored(task, target, holder);
    // A store that the target lacks would have a gap, and a restart of an older instance could cause that.
    if (!needsWarmUp && covers(findOwn(target, subtopology)!, findOwn(holder, subtopology)!)) return target;
    prepareTakeover(task, target, needsWarmUp);
    return holder;
  };
  return new Map(Array.from(targets, ([task, target]) => [task, ownerOf(task, target)]));
}

/**
 * A new join changes the inputs of tasks, which the older members then cannot run. They keep running their
 * whole topology until the others have restored those tasks. Returns whether that is the case.
 */
function postponeTopology(targets: Placement, members: readonly Member[], older: readonly Member[]): boolean {
  if (members.some((member) => member.active.size > 0 && !older.includes(member))) return false;
  const runsStoreOf = ({ subtopology, partition }: TaskToAssign, member: Member): boolean =>
    findOwn(member, subtopology) === undefined &&
    member.report.subtopologies.some(
      (own) =>
        member.active.has(taskId(own, partition)) &&
        own.stores.some((name) => subtopology.stores.includes(name)),
    );
  const needsWarmUp = (task: TaskToAssign, target: Member): boolean =>
    older.some((member) => runsStoreOf(task, member) && !isRestored(task, target, member));
  const moving = [...targets].filter(([, target]) => !older.includes(target));
  if (!moving.some(([task, target]) => needsWarmUp(task, target))) return false;
  for (const [task, target] of moving) prepareTakeover(task, target, needsWarmUp(task, target));
  return true;
}

function assignStandbys(task: TaskToAssign, placement: Placement, count: number): void {
  const owner = placement.get(task)!;
  // If the owner fails, its tasks should go to different members.
  const cost = (member: Member): number =>
    member.standbys.filter((each) => placement.get(each) === owner).length +
    member.standbys.length / 2 -
    rankClaim(task, member);
  const candidates = task.eligible
    .filter((member) => member !== owner && !member.standbys.includes(task))
    .sort((a, b) => cost(a) - cost(b));
  for (const member of candidates.slice(0, Math.max(0, count))) member.standbys.push(task);
}
