// Finds the latest commit of a task that all its changelogs have reached, and takes its stores back to it.
// This is needed after a failover to a mirror, which copies each changelog and the offsets independently.
//
//   offsets        7
//   changelog A    7  8  9        A is taken back to commit 8
//   changelog B    7  8           B's last header has the offsets of commit 8
//
// Invariants:
// - A store is taken back with ordinary changes, which the task's first transaction commits.
// - The earlier state is used only if it matches its own header, so compaction cannot falsify it.

import { HEADER_KEY } from '@moldau/store-format/changelog';
import type { Store, UndoLog } from '../state/store.ts';
import type { Environment } from './environment.ts';
import { type CommittedInput, parseCommittedInput } from './metadata-topic.ts';
import { positionOf, type Replica, eraseStore, type Restorer } from './restorer.ts';

/** A store as a commit describes it. */
export interface StoreState {
  readonly version: number;
  readonly checksum: number | undefined;
}

/** What a transaction has committed, in the order of the task's inputs. */
type Commit = readonly (CommittedInput | undefined)[];

export interface CommonCommit {
  readonly inputs: Commit;
  /** Makes the uncommitted changes that take the stores back. */
  readonly rollBack: () => void;
}

interface Context {
  readonly env: Environment;
  readonly restorer: Restorer;
  readonly signal: AbortSignal;
}

interface RestoredTask {
  readonly id: string;
  readonly inputs: readonly { readonly topic: string }[];
  readonly replicas: ReadonlyMap<string, Replica>;
}

const NO_UNDO: UndoLog = { remember() {} };

/** Returns undefined if there is no such commit. The stores must have been restored to their ends. */
export async function returnToCommonCommit(
  context: Context,
  task: RestoredTask,
  committed: Commit,
): Promise<CommonCommit | undefined> {
  const stores = Array.from(task.replicas.values(), ({ store }) => store);
  if (!stores.every((store) => store.isConsistent)) return undefined;
  const candidates = [committed, ...stores.map((store) => commitOfHeader(store, task))];
  const reachable = candidates.filter((commit) => commit.some(Boolean) && isReachable(commit, task));
  // Versions only grow, so the latest commit has the highest sum.
  const [inputs] = reachable.sort((a, b) => sumVersions(b) - sumVersions(a));
  if (inputs === undefined) return undefined;
  const steps: (() => void)[] = [];
  for (const [name, state] of toStoreStates(inputs)) {
    const replica = task.replicas.get(name);
    if (replica === undefined || hasState(replica.store, state)) continue;
    const step = await prepareRollBack(context, name, replica, state);
    if (step === undefined) return undefined;
    steps.push(step);
  }
  context.env.logger.warn(
    { event: 'streams.commits_differ', task: task.id },
    'offsets and changelogs end at different commits, continuing at the latest common one',
  );
  return { inputs, rollBack: () => steps.forEach((step) => step()) };
}

/** An input can have an older version of a store, if it was not a part of every topology. */
export function toStoreStates(commit: Commit): Map<string, StoreState> {
  const states = commit.flatMap((input) =>
    Object.entries(input?.stores ?? {}).map(
      ([name, version]) => [name, { version, checksum: input?.checksums[name] }] as const,
    ),
  );
  return new Map(states.sort(([, a], [, b]) => a.version - b.version));
}

export function hasState({ header }: Store, { version, checksum }: StoreState): boolean {
  return header.version === version && header.checksum === checksum;
}

function commitOfHeader({ header }: Store, task: RestoredTask): Commit {
  return task.inputs.map(({ topic }) => parseCommittedInput(JSON.stringify(header.inputs?.[topic] ?? null)));
}

/** Whether each store has the commit's state, or a later one that can be taken back. */
function isReachable(commit: Commit, task: RestoredTask): boolean {
  return [...toStoreStates(commit)].every(([name, state]) => {
    const store = task.replicas.get(name)?.store;
    return store === undefined || store.header.version > state.version || hasState(store, state);
  });
}

function sumVersions(commit: Commit): number {
  return [...toStoreStates(commit).values()].reduce((sum, { version }) => sum + version, 0);
}

/** Restores the earlier state into a temporary store. Returns undefined if compaction has removed it. */
async function prepareRollBack(
  { env, restorer, signal }: Context,
  name: string,
  replica: Replica,
  state: StoreState,
): Promise<(() => void) | undefined> {
  const earlier = env.state.open(`${name}#earlier`, replica.partition);
  const laterKeys = new Set<string>();
  eraseStore({ ...replica, store: earlier });
  await restorer.restore({ ...replica, store: earlier }, positionOf(replica), (key) => {
    if (earlier.header.version < state.version) return true;
    if (key !== HEADER_KEY) laterKeys.add(key);
    return false;
  });
  signal.throwIfAborted();
  const isComplete = earlier.isConsistent && hasState(earlier, state);
  const entries = Array.from(laterKeys, (key) => [key, earlier.getCommitted(key)] as const);
  const { progress } = earlier;
  earlier.clear();
  if (!isComplete) return undefined;
  return () => {
    for (const [key, entry] of entries) replica.store.put(key, entry, NO_UNDO);
    replica.store.setProgress(progress, NO_UNDO);
  };
}
