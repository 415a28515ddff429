// Decides how far a PostgreSQL server can be trusted to have every acknowledged record. It does no I/O. See
// docs/internals/promotions.md for the argument and its limits.
//
// A promoted standby cannot tell what it has missed. The database therefore holds a record of the server that
// the brokers last used, and each broker that has survived compares the new server with its own memory.
//
//   another database identity ---------------------------------------------------> a copy
//   the same timeline, at another address, for a new data directory --------------> a copy
//   the same timeline ------------------------------------------------------------> complete
//   a new timeline -+- it was no running standby (a point-in-time recovery) ------> a copy
//                   +- it was the provider's own standby ------------------------> complete
//                   +- it was synchronous, and has a broker's last lease renewal -> complete
//                   +- otherwise -------------------------------------------------> all partitions in doubt
//   whatever the above says, a broker misses one of its own commits --------------> all partitions in doubt
//
// A partition stays in doubt until one of these happens:
// - Its leader finds all of its records, and knows that it still led the partition on the former server.
// - Every broker of the former server has compared, and has found all of the partition's records.
// - Every asynchronous standby follows the server, which therefore was the synchronous one, and a broker of
//   the former server finds its last lease renewal. A standby cannot notice that it was cut off.
// - An operator accepts the loss (accept-loss.ts).
//
// Invariants:
// - Only an operator ends the doubt about a partition whose records are known to be lost.
// - Judging the result of a verdict again changes nothing, so a verdict can be retried.
import { partitionIdKey } from '../../partition-log.ts';
import type { Standbys } from '../../postgres/synchronous-standby.ts';
import type { LogEnd, Observation, ServerRecord, Verdict } from './ownership-tables.ts';

/** The name of a standby that was given none: PostgreSQL's default, or Debian's, such as `15/main`. */
const DEFAULT_NAME = /^(walreceiver|\d+\/.+)$/;

type Doubt = NonNullable<ServerRecord['doubt']>;

/** What a running broker knows about the servers that it has used before this one. */
export interface Testimony {
  readonly session: string;
  /** How often the broker has renewed its lease. */
  readonly renewals: number;
  /** The committed ends of the partitions that it has open. */
  readonly acknowledged: readonly LogEnd[];
  /** The ends in the database, read after `acknowledged`, by `partitionIdKey()`. */
  readonly stored: ReadonlyMap<string, LogEnd>;
  /**
   * True if the former server closed its connections while the broker was in contact with it. Otherwise that
   * server can have kept running, and have given the broker's partitions to another one.
   */
  readonly sawFormerEnd: boolean;
  /**
   * True if the server lacks metadata that the broker has seen, or if the broker has only its data directory
   * to go by. It then confirms nothing, and stays a witness.
   */
  readonly isAhead: boolean;
}

/** Returns the changes for a database that `findCopy` has accepted. */
export function judgeServer(seen: Observation, testimony?: Testimony): Verdict {
  const { record, server, standbys, sessions } = seen;
  const { confirmed = [], lost = [], hasLostCommits = false } = testimony ? compare(seen, testimony) : {};
  const promoted = isPromoted(seen);
  let doubt = promoted ? undefined : record?.doubt;
  // A loss is no news to a doubt that still expects this broker, or that an operator has ended.
  const isExpected =
    doubt !== undefined &&
    !isProven(doubt) &&
    (doubt.instance === server.instance || doubt.witnesses.includes(testimony?.session ?? ''));
  const suspects = promoted ? findSuspects(record!, seen) : [];
  const needsWitness =
    promoted && !hasReplicatedStorage(record!, seen) && !sessions.has(testimony?.session ?? '');
  const isNew =
    (hasLostCommits && !isExpected) || (sessions.size > 0 && !isProven({ suspects, needsWitness }));
  if (isNew) {
    const { synchronous } = record!.standbys;
    const witnesses = [...sessions.keys()].sort();
    doubt = { instance: server.instance, witnesses, suspects, synchronous, needsWitness };
  }
  const wasOpen = isNew || isOpen(doubt);
  doubt &&= narrowDoubt(doubt, listAll(standbys), testimony, hasLostCommits);
  return {
    record: { ...createRecord(seen), ...(doubt && { doubt }) },
    // The evidence about this server says nothing about what an earlier one has lost.
    finalizesDoubts: promoted || isNew,
    doubtsAll: isNew,
    confirmed: wasOpen && !isOpen(doubt) ? 'all' : wasOpen ? confirmed : [],
    lost,
    renewal: testimony && hasLostCommits ? testimony : undefined,
  };
}

/** Returns the changes after a witness's data directory has found its last lease renewal on the server. */
export function acceptWitness(seen: Observation): Verdict {
  const doubt = { ...seen.record!.doubt!, needsWitness: false };
  return {
    record: { ...seen.record!, doubt },
    finalizesDoubts: false,
    doubtsAll: false,
    confirmed: isOpen(doubt) ? [] : 'all',
    lost: [],
    renewal: undefined,
  };
}

/**
 * Returns why the database is not the one that the brokers last used, or undefined if it may be.
 *
 * @param isSurvivor true if the caller has been running since before the server changed
 */
export function findCopy(seen: Observation, isSurvivor = false): 'copy' | 'recovered' | undefined {
  const { record, server, standbys, startedAtMs, lastUsedAtMs } = seen;
  if (record === undefined) return undefined;
  if (record.database !== server.database) return 'copy';
  if (!isPromoted(seen) || isSurvivor) return undefined;
  // A standby was running when it received the brokers' last writes, and a recovered backup was not. After a
  // power failure of all machines, only the standbys that follow the server tell the two apart.
  const isFollowed = listAll(record.standbys).some((name) => listAll(standbys).includes(name));
  return startedAtMs <= lastUsedAtMs || isFollowed ? undefined : 'recovered';
}

/**
 * Returns true if the server looks like a restart of the recorded one, but has another address. So does a
 * snapshot or a clone that gets its own brokers.
 */
export function isRelocated(seen: Observation, address: string): boolean {
  const { record, server } = seen;
  if (record?.address === undefined || isPromoted(seen)) return false;
  return record.instance !== server.instance && record.address !== address;
}

/** Returns true if the server may have been promoted since the record was written. */
export function isPromoted({ record, server, timeline, isStorageReplicated }: Observation): boolean {
  if (record === undefined) return false;
  if (timeline !== null && record.timeline !== null) return timeline !== record.timeline;
  // Without a timeline, a restart looks like a promotion.
  return server.instance !== record.instance && !isStorageReplicated && !record.isStorageReplicated;
}

/** Returns true if a failover can lose commits, because no standby is known to have all of them. */
export function lacksSynchronousStandby(
  server: Pick<ServerRecord, 'standbys' | 'isStorageReplicated'>,
): boolean {
  return !server.isStorageReplicated && server.standbys.synchronous.length === 0;
}

/** Returns the record of a server about which there is no doubt. */
export function createRecord({ server, timeline, standbys, isStorageReplicated }: Observation): ServerRecord {
  return { ...server, timeline, standbys, isStorageReplicated };
}

/** Returns true while more evidence can end the doubt. */
export function isOpen(doubt: ServerRecord['doubt']): boolean {
  return doubt !== undefined && doubt.witnesses.length > 0 && !isProven(doubt);
}

/** Returns true if the server was the synchronous standby until its primary ended. */
function isProven({ suspects, needsWitness }: Pick<Doubt, 'suspects' | 'needsWitness'>): boolean {
  return suspects?.length === 0 && !needsWitness;
}

/** Removes what the followers of the server and the testimony rule out. */
function narrowDoubt(
  doubt: Doubt,
  followers: readonly string[],
  testimony: Testimony | undefined,
  hasLostCommits: boolean,
): ServerRecord['doubt'] {
  const others = doubt.witnesses.filter((session) => session !== testimony?.session);
  const synchronous = subtract(doubt.synchronous, followers);
  // Once the server cannot have been synchronous, a follower with a suspect's name is a rebuilt machine.
  const isRefuted = hasLostCommits || (synchronous.length === 0 && doubt.suspects?.length !== 0);
  return {
    instance: doubt.instance,
    witnesses: testimony?.isAhead ? [...others, testimony.session].sort() : others,
    suspects: isRefuted ? null : doubt.suspects && subtract(doubt.suspects, followers),
    synchronous,
    needsWitness: doubt.needsWitness && others.length === doubt.witnesses.length,
  };
}

function compare({ sessions }: Observation, testimony: Testimony) {
  const { session, renewals, acknowledged, stored, sawFormerEnd, isAhead } = testimony;
  const confirmed: LogEnd[] = [];
  const lost: LogEnd[] = [];
  for (const end of acknowledged) {
    // The database lacks the partitions of a deleted topic.
    const found = stored.get(partitionIdKey(end));
    if (found === undefined) continue;
    if (found.endOffset < end.endOffset) lost.push(end);
    else if (sawFormerEnd && !isAhead && found.leaderEpoch === end.leaderEpoch) confirmed.push(end);
  }
  const hasLostRenewals = (sessions.get(session) ?? Infinity) < renewals;
  return { confirmed, lost, hasLostCommits: isAhead || lost.length > 0 || hasLostRenewals };
}

/**
 * Returns the asynchronous standbys that the promoted server may have been. If there is none, the server is
 * complete. Returns null if no standby was known to be complete.
 */
function findSuspects(former: ServerRecord, seen: Observation): readonly string[] | null {
  const { synchronous, asynchronous } = former.standbys;
  // Replicated storage does not help a read replica that is promoted.
  if (hasReplicatedStorage(former, seen) && asynchronous.length === 0) return [];
  // A follower with an ambiguous name may be another machine.
  const names = listAll(former.standbys);
  if (new Set(names).size < names.length || asynchronous.some((name) => DEFAULT_NAME.test(name))) return null;
  if (subtract(synchronous, listAll(seen.standbys)).length === 0) return null;
  return subtract(asynchronous, listAll(seen.standbys));
}

const hasReplicatedStorage = (former: ServerRecord, seen: Observation): boolean =>
  former.isStorageReplicated || seen.isStorageReplicated;

const listAll = ({ synchronous, asynchronous }: Standbys): string[] => [...synchronous, ...asynchronous];

const subtract = (names: readonly string[], others: readonly string[]): string[] =>
  names.filter((name) => !others.includes(name));
