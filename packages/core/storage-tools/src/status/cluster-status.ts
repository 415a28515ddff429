// `moldau cluster status` reports a cluster's processes, leases, leadership and storage use. It reads
// PostgreSQL directly, so that it also works when the brokers are unhealthy.
//
// Invariant: `clusterStatus` writes nothing, and none of its statements waits for a lock.
import type { MetadataImage } from '@moldau/broker/metadata';
import {
  checkSchema,
  type Database,
  DatabaseError,
  describeRejection,
  explainOwnership,
  IdentityTables,
  lacksSynchronousStandby,
  openPostgresMetadataStore,
  PostgresOwnership,
  requestHealth,
  type Statement,
} from '@moldau/broker/cluster-storage';
import { silentLogger } from '@moldau/broker/logger';
import type { Clock, Random } from '@moldau/runtime';

export interface ProcessStatus {
  readonly host: string;
  /** The version of Moldau. */
  readonly program: string;
  /** The abbreviated commit. Null if the build has none. */
  readonly commit: string | null;
  readonly brokerIds: readonly number[];
  /** The time until the lease expires. Negative if it has expired. */
  readonly leaseMs: number;
  /**
   * The number of metadata versions by which the process lagged at its last lease renewal. Null if it has not
   * reported yet.
   */
  readonly behind: number | null;
  /**
   * The number of partitions that the process led but had not opened at its last lease renewal, because a
   * failover was in progress or failing. Null if it has not reported yet.
   */
  readonly unopened: number | null;
  /** The names of some of the unopened partitions. */
  readonly unopenedNames: readonly string[];
}

interface BrokerStatus {
  readonly id: number;
  readonly address: string;
  readonly rack: string | null;
  /** The number of partitions that the broker leads. */
  readonly leads: number;
}

export interface ClusterStatus {
  readonly clusterId: string;
  /** The number of metadata changes so far. */
  readonly metadataVersion: number;
  readonly processes: readonly ProcessStatus[];
  readonly brokers: readonly BrokerStatus[];
  readonly topics: number;
  readonly partitions: number;
  /** The number of partitions without a leader. */
  readonly leaderless: number;
  readonly storage: StorageStatus;
  /**
   * Whether a standby has every commit, or the provider replicates the storage. Otherwise a failover of
   * PostgreSQL can lose acknowledged records.
   */
  readonly synchronousStandby: boolean;
  /** The number of partitions that are offline because a failover may have lost their newest records. */
  readonly inDoubt: number;
  /**
   * A message that explains why brokers cannot start on this database, and what to do. Null if they can
   * start.
   */
  readonly blocked: string | null;
  /** One message for each broker that does not serve because its CA or keys differ from the cluster's. */
  readonly rejected: readonly string[];
}

/** Once a table exceeds 16 MB, its counts and `inlineBytes` are estimated from a sample. */
interface StorageStatus {
  /** False if PostgreSQL stores all records. */
  readonly hasBucket: boolean;
  /** Total size of all record batches. */
  readonly bytes: number;
  /** The part of `bytes` that is stored in PostgreSQL. */
  readonly inlineBytes: number;
  /**
   * The total number of rows in the `batches` and `journal` tables. Both tables record where record batches
   * are stored.
   */
  readonly rows: number;
  readonly objects: number;
  /** The number of objects that are no longer referenced. They are deleted after a grace period. */
  readonly endedObjects: number;
  /** The size of the whole database, including indexes. */
  readonly databaseBytes: number;
  /**
   * The approximate number of objects written to object storage since PostgreSQL's statistics were last
   * reset.
   */
  readonly objectsWritten: number;
  /** When PostgreSQL's statistics were last reset, in ms since the Unix epoch. Null if they never were. */
  readonly countedSinceMs: number | null;
}

const HAS_CLUSTER: Statement = {
  name: '',
  text: `select to_regclass('metadata_snapshot') is not null as there`,
};

const PROCESSES: Statement = {
  name: '',
  text: `
    select host, split_part(program, ' ', 1) as program, substring(program from '[(]commit (.*)[)]') as commit,
      broker_ids as "brokerIds",
      (extract(epoch from lease_end - clock_timestamp()) * 1000)::bigint as "leaseMs",
      (select version from metadata) - seen_version as behind,
      unopened, coalesce(unopened_names, '{}') as "unopenedNames"
    from sessions order by broker_ids`,
};

/** A table with more pages than this is sampled. */
const SAMPLE_PAGES = 2000;

/** The SQL expression for the fraction of a table that is read. */
const sampled = (table: string): string =>
  `(select ${SAMPLE_PAGES}::float8 / greatest(${SAMPLE_PAGES}, pg_relation_size('${table}') / 8192))`;
/** The SQL expression for an aggregate of a sample, scaled to the whole table. */
const scaled = (table: string, aggregate: string): string =>
  `(coalesce(${aggregate}, 0) / ${sampled(table)})::bigint`;

const STORAGE: Statement = {
  name: '',
  text: `
    select (select coalesce(sum((partition_end(id)).total_bytes - removed_bytes), 0)::bigint from partitions) + j.bytes as bytes,
      b.rows + j.rows as rows, b."inlineBytes" + j.bytes as "inlineBytes", o.objects, o."endedObjects",
      exists (select from store) as "hasBucket", pg_database_size(current_database()) as "databaseBytes",
      -- Object IDs are registered before they are used.
      greatest(0, coalesce((select n_tup_ins from pg_stat_user_tables where relid = 'objects'::regclass), 0) - o.intents) as "objectsWritten",
      (select (extract(epoch from stats_reset) * 1000)::bigint from pg_stat_database where datname = current_database()) as "countedSinceMs"
    from (
      select ${scaled('batches', 'count(*)')} as rows,
        ${scaled('batches', 'sum(length) filter (where object_id is null)')} as "inlineBytes"
      from batches tablesample system (100 * ${sampled('batches')})
    ) b, (
      select count(*) as rows, coalesce(sum(octet_length(bytes)), 0)::bigint as bytes from live_journal
    ) j, (
      select ${scaled('objects', "count(*) filter (where state = 'used')")} as objects,
        ${scaled('objects', "count(*) filter (where state in ('doomed', 'removed'))")} as "endedObjects",
        ${scaled('objects', "count(*) filter (where state = 'intent')")} as intents
      from objects tablesample system (100 * ${sampled('objects')})
    ) o`,
  canBeSlow: true,
};

/**
 * Returns undefined if the database has no cluster.
 * @throws DatabaseError or MetadataError
 */
export async function clusterStatus(
  database: Database,
  runtime: { readonly clock: Clock; readonly random: Random },
): Promise<ClusterStatus | undefined> {
  if (!(await hasCluster(database))) return undefined;
  const metadata = await openPostgresMetadataStore({
    database,
    ...runtime,
    logger: silentLogger(),
    onFatal: () => {},
  });
  await metadata.close();
  const processes = await database.query<ProcessStatus>(PROCESSES);
  const [storage] = await database.query<StorageStatus>(STORAGE);
  return {
    ...summarizeImage(metadata.image),
    processes,
    storage: storage!,
    rejected: (await new IdentityTables(database).listRejected()).map(describeRejection),
    ...(await readDurability(database, metadata.image)),
  };
}

type Durability = Pick<ClusterStatus, 'synchronousStandby' | 'inDoubt' | 'blocked'>;

/**
 * Returns true if the database has a cluster's tables.
 * @throws DatabaseError, also if the schema is not migrated yet, or is too new
 */
export async function hasCluster(database: Database): Promise<boolean> {
  await checkSchema(database);
  const [found] = await database.query<{ there: boolean }>(HAS_CLUSTER);
  return found?.there === true;
}

async function readDurability(database: Database, image: MetadataImage): Promise<Durability> {
  const { standbys, record, doubts, blocked } = await new PostgresOwnership(database).observe(false);
  // Only the brokers have the config.
  const isStorageReplicated = record?.isStorageReplicated === true;
  return {
    synchronousStandby: !lacksSynchronousStandby({ standbys, isStorageReplicated }),
    // A deleted topic stays in doubt, because it can still be restored.
    inDoubt: doubts.filter(({ topicId }) => image.topicNamesById.has(topicId)).length,
    blocked: blocked === null ? null : explainOwnership(blocked),
  };
}

function summarizeImage(
  image: MetadataImage,
): Omit<ClusterStatus, 'processes' | 'storage' | 'rejected' | keyof Durability> {
  const leads = new Map<number, number>();
  let partitions = 0;
  for (const topic of image.topics.values())
    for (const { leader } of topic.partitions) {
      partitions += 1;
      leads.set(leader, (leads.get(leader) ?? 0) + 1);
    }
  const brokers = Array.from(image.brokers.values(), ({ id, host, port, rack }) => {
    return { id, address: `${host}:${port}`, rack, leads: leads.get(id) ?? 0 };
  });
  return {
    clusterId: image.clusterId,
    metadataVersion: image.version,
    brokers: brokers.toSorted((a, b) => a.id - b.id),
    topics: image.topics.size,
    partitions,
    leaderless: partitions - brokers.reduce((sum, broker) => sum + broker.leads, 0),
  };
}

/**
 * Returns the problems that are visible in PostgreSQL's tables, as messages for the user. `moldau cluster
 * status` exits non-zero if there is any problem.
 */
export function statusProblems({
  processes,
  leaderless,
  inDoubt,
  blocked,
  rejected,
}: Pick<ClusterStatus, 'processes' | 'leaderless' | 'inDoubt' | 'blocked' | 'rejected'>): string[] {
  const problems = [...rejected];
  if (blocked !== null) problems.push(`Brokers cannot use this database. ${blocked}`);
  else if (inDoubt > 0)
    problems.push(
      `Partitions that are offline because a failover of PostgreSQL may have lost their newest records: ${inDoubt}. ` +
        'To serve them without those records, run "moldau takeover --cluster URL --accept-data-loss".',
    );
  if (processes.every(({ leaseMs }) => leaseMs < 0)) problems.push('No broker is running.');
  else if (leaderless > 0) problems.push(`Partitions without a leader: ${leaderless}.`);
  for (const process of processes) {
    if (process.leaseMs < 0) problems.push(`${processLabel(process)}: the lease has expired.`);
    else if ((process.unopened ?? 0) > 0) {
      problems.push(
        `${processLabel(process)}: leads partitions that it cannot serve yet (${process.unopenedNames.join(', ')}). ` +
          'If this persists, check the broker\'s log. If the log reports unreadable data, see "moldau ' +
          'cluster repair".',
      );
    }
  }
  return problems;
}

/**
 * Makes every live broker process check its write and read paths, and returns the problems as messages. A
 * DatabaseError is returned as a problem instead of being thrown.
 */
export async function probeProblems(database: Database, clock: Clock): Promise<string[]> {
  try {
    return (await requestHealth(database, clock)).flatMap((result) =>
      (result.problems ?? ['did not respond to the storage check']).map(
        (text) => `${processLabel(result)}: ${text}`,
      ),
    );
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    return [`The storage check could not run (--no-probe skips it): ${error.message}`];
  }
}

function processLabel({
  host,
  brokerIds,
}: {
  readonly host: string;
  readonly brokerIds: readonly number[];
}): string {
  return `Broker ${brokerIds.join(', ')} on ${host}`;
}
