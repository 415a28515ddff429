// Converts what a task commits with the offset of an input, from format 2 to format 3. It is JSON, in the
// metadata of the group's offset. The metadata topic has a copy that also includes the offset.
//
//   field              change
//   checksums          Required. It follows the keys of each store.
//   progress.holds     Its names are those of repartition topics.
//   progress.newest    New: the two highest timestamps of an input, which its quiet partitions follow.
//
// The unprocessed records of a repartition topic get new offsets in their copy. Every offset in the commit of
// such a topic therefore changes too.

import type { StoreState } from './changelog-converter.ts';
import { type GroupOffset, parseIfValid } from './stored-application.ts';

export interface Commit {
  readonly offset: number;
  /** The version of each of the task's stores. */
  readonly stores: Readonly<Record<string, number>>;
  readonly checksums?: Readonly<Record<string, number>>;
  /** Set if the commit was too large for the group's offset. */
  readonly isPartial?: true;
  readonly topicId?: string | undefined;
  readonly position?: string | undefined;
  readonly leaderEpoch?: number | undefined;
  /** The offset from which each removed store has missed the records. */
  readonly missed?: readonly (readonly [store: string, offset: number])[] | undefined;
  /** `from` is the key of the next row of a table. */
  readonly backfills?: readonly (readonly [id: string, state: { readonly from?: string }])[];
  readonly progress?: Progress | undefined;
}

interface Progress {
  readonly highest: number;
  readonly newest?: readonly [first: number, second: number] | undefined;
  readonly holds?: Readonly<Record<string, unknown>> | undefined;
  readonly cursor?: Cursor | undefined;
  /** For the console. The next commit has a new one. */
  readonly report?: unknown;
}

/** `order` and `offset` are those of the last processed record. None from `end` on is processed. */
export interface Cursor {
  readonly order: number;
  readonly offset: number;
  readonly end: number;
}

/** The stores of the commit's partition, by name. */
export type StoreStates = ReadonlyMap<string, StoreState>;

const NO_TIME = -1;

/** Returns undefined for what another program has written. */
export function parseCommit(text: string, offset?: number): Commit | undefined {
  const parsed = parseIfValid<Commit>(
    text,
    ({ offset: own, stores, missed = [], backfills = [] }) =>
      [offset ?? own, ...Object.values(stores), ...missed.map(([, from]) => from)].every(
        Number.isSafeInteger,
      ) && backfills.every(([, { from = '' }]) => typeof from === 'string'),
  );
  return parsed && { ...parsed, offset: offset ?? parsed.offset };
}

/** Returns the later one of the group's commit and its copy. */
export function chooseCommit(inGroup: GroupOffset | undefined, copy: Commit | undefined): Commit | undefined {
  const commit = inGroup && parseCommit(inGroup.metadata, inGroup.offset);
  return commit === undefined || commit.isPartial === true || commit.offset <= (copy?.offset ?? -1)
    ? copy
    : commit;
}

/** Returns a store that ends at another transaction than the commit of `topic`, as after a failover. */
export function findMismatchedStore(topic: string, commit: Commit, states: StoreStates): string | undefined {
  return Object.entries(commit.stores).find(([name, version]) => {
    const state = states.get(name);
    if (state === undefined) return false;
    // A store continues without an input that a deployment has removed.
    if (version < state.version) return state.inputs.includes(topic);
    return version > state.version || (commit.checksums?.[name] ?? state.checksum) !== state.checksum;
  })?.[0];
}

/** @param rename returns the new name of a topic */
export function convertCommit(
  commit: Commit,
  states: StoreStates,
  rename: (topic: string) => string,
): Commit {
  const checksums = Object.entries(commit.stores).map(([name, version]) => {
    const state = states.get(name);
    return [name, state?.version === version ? state.newChecksum : (commit.checksums?.[name] ?? 0)] as const;
  });
  const { progress } = commit;
  const holds = progress?.holds && Object.entries(progress.holds);
  return {
    ...commit,
    checksums: Object.fromEntries(checksums),
    progress: progress && {
      ...progress,
      holds: holds && Object.fromEntries(holds.map(([topic, times]) => [rename(topic), times])),
      report: undefined,
    },
  };
}

/** For an input that only other producers write. The second highest timestamp is unknown. */
export function addNewestTime(commit: Commit, nowMs: number): Commit {
  const { progress } = commit;
  if (progress === undefined || !(progress.highest > NO_TIME)) return commit;
  return { ...commit, progress: { ...progress, newest: [Math.min(progress.highest, nowMs), NO_TIME] } };
}

/** For a repartition topic whose copy has only the unprocessed records, from the offset `start` on. */
export function moveToCopy(commit: Commit, topicId: string | undefined, start: number): Commit {
  const { progress } = commit;
  const cursor = progress?.cursor;
  const processedEnd = Math.max(commit.offset, cursor?.end ?? 0);
  return {
    ...commit,
    offset: start,
    topicId,
    position: undefined,
    leaderEpoch: undefined,
    missed: commit.missed?.map(([store, from]) => [store, from < processedEnd ? start - 1 : start]),
    progress: progress && { ...progress, cursor: cursor && { ...cursor, offset: start - 1, end: start } },
  };
}
