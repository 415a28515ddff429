// Finds the standbys of a PostgreSQL server, and those among them that have every commit. It does no I/O.
//
// `synchronous_standby_names` matches any replication client by its application name. A logical reader, such
// as Debezium, or a WAL archiver can therefore confirm a commit that no standby has. With a quorum, such as
// `ANY 1 (a, b)`, each commit is on one of the standbys, but neither of them need have all commits.
//
// Invariant: the facts are those that a role without privileges can read. Such a role cannot see
// `sync_state`, so a client counts as soon as its name matches.

export interface ReplicationFacts {
  /** The value of `synchronous_standby_names`. */
  readonly standbyNames: string;
  /** The rows of `pg_stat_replication`. */
  readonly clients: readonly { readonly name: string; readonly isLogical: boolean }[];
  readonly hasLogicalSlot: boolean;
}

/** The application names of the connected physical standbys, sorted. A name can occur several times. */
export interface Standbys {
  /** The standbys for which every commit waits. */
  readonly synchronous: readonly string[];
  readonly asynchronous: readonly string[];
}

/** An SQL expression that is true on Neon and Aurora, whose storage outlives the server. */
export const HAS_REPLICATED_STORAGE = `(
  coalesce(current_setting('neon.tenant_id', true), '') <> '' or to_regproc('pg_catalog.aurora_version') is not null)`;

/** These programs copy the WAL, but cannot be promoted. */
const ARCHIVERS: ReadonlySet<string> = new Set(['pg_receivewal', 'barman_receive_wal', 'pg_basebackup']);

const METHOD = /^\s*(any|first)?\s*(\d+)\s*\((.*)\)\s*$/is;
const NAME = /"((?:[^"]|"")*)"|([^\s,"]+)/g;

/** @param isManaged true if the provider promotes only a complete member of a quorum */
export function findStandbys(
  { standbyNames, clients, hasLogicalSlot }: ReplicationFacts,
  isManaged = false,
): Standbys {
  const [, method = 'first', count = '1', list = standbyNames] = METHOD.exec(standbyNames) ?? [];
  const names = Array.from(list.matchAll(NAME), ([, quoted, plain]) =>
    (quoted?.replaceAll('""', '"') ?? plain!).toLowerCase(),
  );
  const ranked = clients.map(({ name, isLogical }) => {
    const position = names.findIndex((each) => each === '*' || each === name.toLowerCase());
    const rank = position === -1 ? Infinity : method.toLowerCase() === 'any' ? 0 : position;
    return { name, rank, isStandby: !isLogical && !ARCHIVERS.has(name) };
  });
  const candidates = ranked.filter(({ rank }) => rank < Infinity);
  // The reader of an idle logical slot can connect at any time.
  const isReliable =
    candidates.every(({ isStandby }) => isStandby) && !(hasLogicalSlot && names.includes('*'));
  // Among clients of the same rank, PostgreSQL takes whichever it finds first.
  const isAwaited = (rank: number): boolean =>
    isReliable &&
    rank < Infinity &&
    (isManaged || candidates.filter((other) => other.rank <= rank).length <= Number(count));
  const standbys = ranked.filter(({ isStandby }) => isStandby);
  const namesOf = (isSynchronous: boolean): string[] =>
    standbys.flatMap(({ name, rank }) => (isAwaited(rank) === isSynchronous ? [name] : [])).sort();
  return { synchronous: namesOf(true), asynchronous: namesOf(false) };
}
