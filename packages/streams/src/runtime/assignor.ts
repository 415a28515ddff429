// Assigns tasks to instances. The group leader runs it with the classic protocol, on nothing but what the
// members report, so the leader can run an older topology.
//
//   1. A task whose owner is gone goes to its standby. If that is uneven, a follow-up rebalance corrects it.
//   2. Within an even distribution, a task stays with its owner, or goes to the member with the newest state.
//   3. The other tasks, and then the standbys, go to the members with the least work.
//
// Invariants:
// - All inputs of a task go to one member, whose topology has a subtopology with exactly those inputs.
// - If a deployment adds a store, a task never moves to a member that lacks the store.

import type { TopicPartition } from '@moldau/client';
import { storeId } from '../state/local-state.ts';

export const ASSIGNOR_NAME = 'moldau-streams';

export interface SubtopologyReport {
  /** Sorted. */
  readonly inputs: readonly string[];
  readonly stores: readonly string[];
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
  /** Whether the member should request a rebalance once its standbys have caught up, to get more tasks. */
  readonly followsUp: boolean;
}

interface Member {
  readonly report: MemberReport;
  readonly active: ReadonlySet<string>;
  readonly tasks: TaskToAssign[];
  readonly standbys: TaskToAssign[];
}

interface TaskToAssign {
  readonly id: string;
  readonly subtopology: SubtopologyReport;
  readonly partition: number;
  /** The members that may run the task. */
  readonly eligible: readonly Member[];
  /** The number of the subtopology's tasks that is an even part. */
  readonly maxPerMember: number;
  owner?: Member;
}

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
    tasks: [],
    standbys: [],
  }));
  const newest = reports.reduce((best, report) => (report.revision > best.revision ? report : best));
  const tasks = combineSubtopologies(reports).flatMap((subtopology) =>
    listTasks(subtopology, members, counts),
  );
  const isUneven = assignActive(tasks, members);
  const idlest = members.reduce((best, member) => (member.tasks.length < best.tasks.length ? member : best));
  for (const task of tasks) if (task.subtopology.stores.length > 0) assignStandbys(task, newest.standbys);

  const partitionsOf = ({ subtopology, partition }: TaskToAssign): TopicPartition[] =>
    subtopology.inputs
      .filter((topic) => partition < counts.get(topic)!)
      .map((topic) => ({ topic, partition }));
  const owners = new Map<string, number[]>();
  for (const task of tasks)
    for (const { topic } of partitionsOf(task)) {
      if (!owners.has(topic)) owners.set(topic, []);
      owners.get(topic)!.push(members.indexOf(task.owner!));
    }
  const shared = { endpoints: reports.map(({ endpoint }) => endpoint ?? null), owners: [...owners] };
  return members.map((member, self) => ({
    ...shared,
    self,
    followsUp: isUneven && member === idlest,
    standby: member.standbys.map(({ id }) => id),
    partitions: member.tasks.flatMap(partitionsOf),
  }));
}

/** Returns undefined for a member that is not an instance of a version that this one understands. */
export function parseReport(
  userData: Uint8Array | null,
  topics: readonly string[],
): MemberReport | undefined {
  try {
    const report = JSON.parse(Buffer.from(userData!).toString()) as MemberReport;
    const { revision, endpoint = '', standbys, subtopologies, active, standby, versions } = report;
    const inputs = subtopologies.flatMap((each) => each.inputs);
    const names = [endpoint, ...active, ...standby, ...subtopologies.flatMap(({ stores }) => [...stores])];
    const isValid =
      [revision, standbys, ...Object.values(versions)].every(Number.isSafeInteger) &&
      [active, standby, ...subtopologies.flatMap((each) => [each.inputs, each.stores])].every(
        Array.isArray,
      ) &&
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
  const { inputs, stores } = subtopology;
  // The leader starts another rebalance when a missing topic appears.
  if (!inputs.every((topic) => counts.has(topic))) return [];
  const versions = new Map(
    members.map((member) => [
      member,
      member.report.subtopologies.find((each) => each.inputs.join() === inputs.join()),
    ]),
  );
  const capable = members.filter((member) => versions.get(member) !== undefined);
  const current = capable.filter((member) =>
    stores.every((name) => versions.get(member)!.stores.includes(name)),
  );
  const length = Math.max(...inputs.map((topic) => counts.get(topic)!));
  return Array.from({ length }, (_, partition) => {
    const id = taskId(subtopology, partition);
    const eligible = capable.filter((member) => current.includes(member) || member.active.has(id));
    return { id, subtopology, partition, eligible, maxPerMember: Math.ceil(length / capable.length) };
  });
}

/** Returns whether a failover has made the distribution uneven. */
function assignActive(tasks: readonly TaskToAssign[], members: readonly Member[]): boolean {
  const assign = (task: TaskToAssign, member: Member): void => void (task.owner = member).tasks.push(task);
  const isBelowLimit = (member: Member, task: TaskToAssign): boolean =>
    member.tasks.filter(({ subtopology }) => subtopology === task.subtopology).length < task.maxPerMember;
  const base = Math.floor(tasks.length / members.length);
  const hasSpace = ({ tasks: own }: Member): boolean =>
    own.length < base ||
    (own.length === base &&
      members.filter((each) => each.tasks.length > base).length < tasks.length % members.length);

  const claims = tasks
    .flatMap((task) => task.eligible.map((member) => ({ task, member, rank: rankClaim(task, member) })))
    .filter(({ rank }) => rank > 0)
    .sort((a, b) => b.rank - a.rank);
  const orphans = new Set(tasks.filter(({ id }) => !members.some(({ active }) => active.has(id))));
  const isFailover = ({ task, member }: (typeof claims)[number]): boolean =>
    orphans.has(task) && member.report.standby.includes(task.id);
  const failovers = claims.filter(isFailover);
  const failingOver = new Set(failovers.map(({ task }) => task));
  const place = (list: typeof claims, isLimited: boolean): void => {
    for (const { task, member } of list)
      if (task.owner === undefined && (!isLimited || (hasSpace(member) && isBelowLimit(member, task))))
        assign(task, member);
  };
  // An uneven distribution costs less than a restoration.
  place(
    claims.filter(({ task }) => !failingOver.has(task)),
    true,
  );
  place(failovers, true);
  const isUneven = failovers.some(({ task }) => task.owner === undefined);
  place(failovers, false);
  for (const task of tasks)
    if (task.owner === undefined) {
      const cost = (member: Member): number =>
        member.tasks.length +
        (isBelowLimit(member, task) ? 0 : tasks.length) -
        (member.active.has(task.id) ? 0.5 : 0);
      assign(
        task,
        task.eligible.reduce((best, member) => (cost(member) < cost(best) ? member : best)),
      );
    }
  return isUneven;
}

/**
 * Returns 2 for the task's owner, and otherwise a fraction that says how much of the state the member has.
 */
function rankClaim(task: TaskToAssign, member: Member): number {
  if (member.active.has(task.id)) return 2;
  const versionOf = ({ report }: Member): number =>
    task.subtopology.stores.reduce(
      (sum, name) => sum + (report.versions[storeId(name, task.partition)] ?? 0),
      0,
    );
  const own = versionOf(member);
  if (own === 0) return member.report.standby.includes(task.id) ? Number.MIN_VALUE : 0;
  return own / Math.max(...task.eligible.map(versionOf));
}

function assignStandbys(task: TaskToAssign, count: number): void {
  // If the owner fails, its tasks should go to different members.
  const cost = (member: Member): number =>
    member.standbys.filter(({ owner }) => owner === task.owner).length +
    member.standbys.length / 2 -
    rankClaim(task, member);
  const candidates = task.eligible
    .filter((member) => member !== task.owner)
    .sort((a, b) => cost(a) - cost(b));
  for (const member of candidates.slice(0, Math.max(0, count))) member.standbys.push(task);
}
