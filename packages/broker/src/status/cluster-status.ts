// `moldau cluster status`: what PostgreSQL knows of a cluster, read past its brokers, since they may be what is wrong.
//
//   sessions, metadata   who takes part, whose lease has how long to go, how far each follows the metadata, who leads how much, and what of it is not open
//   partitions, batches, objects   how much is kept, and in how many rows and objects
//   PostgreSQL's own counters      how many objects were ever written
//
// Must stay true: nothing is written, and nothing waits for a lock.
import type { Clock, Random } from '@moldau/runtime';
import type { Database, Statement } from '../database/database.ts';
import type { MetadataImage } from '../image/image.ts';
import { explainOwnership } from '../log/cluster/ownership/ownership-error.ts';
import type { BlockReason } from '../log/cluster/ownership/ownership-tables.ts';
import { openPostgresMetadataStore } from '../metadata/postgres/postgres-metadata-store.ts';
import { silentLogger } from '../telemetry/logger.ts';

export interface ProcessStatus {
  readonly host: string;
  readonly program: string;
  readonly brokerIds: readonly number[];
  /** Until others take over, unless it is renewed; negative: it has ended. */
  readonly leaseMs: number;
  /** Changes of the metadata that it had not seen when it renewed its lease; null: it has not yet. */
  readonly behind: number | null;
  /** Partitions that it led then and had not open: they were being taken over, or cannot be; null: it does not tell. */
  readonly unopened: number | null;
  /** A few of those. */
  readonly unopenedNames: readonly string[];
}

export interface BrokerStatus {
  readonly id: number;
  readonly address: string;
  readonly rack: string | null;
  /** Partitions. */
  readonly leads: number;
}

export interface ClusterStatus {
  readonly clusterId: string;
  /** How many changes the metadata have had. */
  readonly metadataVersion: number;
  readonly processes: readonly ProcessStatus[];
  readonly brokers: readonly BrokerStatus[];
  readonly topics: number;
  readonly partitions: number;
  /** Partitions that nobody leads. */
  readonly leaderless: number;
  readonly storage: StorageStatus;
  /** False if commits wait for no standby, so that a failover can lose acknowledged records. */
  readonly synchronousStandby: boolean;
  /** Why brokers refuse to start on this database, and what to do. Null if they start. */
  readonly blocked: string | null;
}

export interface StorageStatus {
  /** Of record batches, wherever they lie. */
  readonly bytes: number;
  /** Those of them that lie in PostgreSQL. */
  readonly inlineBytes: number;
  /** Rows that say where batches lie. */
  readonly rows: number;
  readonly objects: number;
  /** Objects that nobody needs any more, and that are deleted after the grace period. */
  readonly endedObjects: number;
  /** The whole database with its indexes. */
  readonly databaseBytes: number;
  /** Since PostgreSQL counts, about: each was one request to the object store. */
  readonly objectsWritten: number;
  /** When it began to, in ms since 1970; null: with the database. */
  readonly countedSinceMs: number | null;
}

const IS_THERE: Statement = {
  name: '',
  text: `select to_regclass('metadata_snapshot') is not null as there`,
};

const DURABILITY: Statement = {
  name: '',
  text: `select current_setting('synchronous_standby_names') <> '' as "synchronousStandby",
    to_regclass('ownership') is not null as "hasOwnership"`,
};
const BLOCKED: Statement = { name: '', text: 'select blocked from ownership' };

const PROCESSES: Statement = {
  name: '',
  text: `
    select host, program, broker_ids as "brokerIds",
      (extract(epoch from lease_end - clock_timestamp()) * 1000)::bigint as "leaseMs",
      (select version from metadata) - seen_version as behind,
      -- The tables may be older than this program, and lack the columns.
      (to_jsonb(sessions) ->> 'unopened')::integer as unopened,
      array(select jsonb_array_elements_text(nullif(to_jsonb(sessions) -> 'unopened_names', 'null'))) as "unopenedNames"
    from sessions order by broker_ids`,
};

const STORAGE: Statement = {
  name: '',
  text: `
    select (select coalesce(sum(bytes), 0)::bigint from partitions) + j.bytes as bytes, b.rows + j.rows as rows, b."inlineBytes" + j.bytes as "inlineBytes", o.objects, o."endedObjects",
      pg_database_size(current_database()) as "databaseBytes",
      -- Ids are noted ahead of their use.
      greatest(0, coalesce((select n_tup_ins from pg_stat_user_tables where relid = 'objects'::regclass), 0) - o.intents) as "objectsWritten",
      (select (extract(epoch from stats_reset) * 1000)::bigint from pg_stat_database where datname = current_database()) as "countedSinceMs"
    from (
      select count(*) as rows, coalesce(sum(length) filter (where object_id is null), 0)::bigint as "inlineBytes" from batches
    ) b, (
      select count(*) as rows, coalesce(sum(octet_length(bytes)), 0)::bigint as bytes from journal
    ) j, (
      select count(*) filter (where state = 'used') as objects, count(*) filter (where state in ('doomed', 'removed')) as "endedObjects",
        count(*) filter (where state = 'intent') as intents
      from objects
    ) o`,
  limitMs: 60_000,
};

/** Whether the database has the tables of a cluster. @throws DatabaseError (rejects) */
export async function hasCluster(database: Database): Promise<boolean> {
  const [found] = await database.query<{ there: boolean }>(IS_THERE);
  return found?.there === true;
}

/** Undefined: there is no cluster in the database. @throws DatabaseError, MetadataError (rejects) */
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
  return { ...statusOf(metadata.image), processes, storage: storage!, ...(await durabilityOf(database)) };
}

type Durability = Pick<ClusterStatus, 'synchronousStandby' | 'blocked'>;

async function durabilityOf(database: Database): Promise<Durability> {
  const [server] = await database.query<{ synchronousStandby: boolean; hasOwnership: boolean }>(DURABILITY);
  // The tables may be older than this program.
  const [row] = server!.hasOwnership ? await database.query<{ blocked: BlockReason | null }>(BLOCKED) : [];
  const reason = row?.blocked ?? null;
  return {
    synchronousStandby: server!.synchronousStandby,
    blocked: reason === null ? null : explainOwnership(reason),
  };
}

function statusOf(image: MetadataImage): Omit<ClusterStatus, 'processes' | 'storage' | keyof Durability> {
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
