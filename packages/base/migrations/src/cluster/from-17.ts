// Migrates schema version 17 to 20.
//
//                         version 17                          version 20
//   the secrets key       the object keys/broker-configs      identity.value.secretsKey
//   the last server       in the newest object under owner/   ownership.server, and the table `doubts`
//   the bucket's counter  the column `generation`             the column `revision`
//   a blocked database    can be `unproven`                   is `lost` instead
//
// Invariants:
// - The table `ownership` is altered and never recreated, because its OID identifies the database.
// - A copy of the database stays a copy, and the owner of the bucket stays its owner.
// - The bucket does not change. A backup of version 17 needs its key.
import { scryptSync } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import { type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import { type ClusterContext, ClusterMigrationError, startTask } from './cluster-context.ts';

const KEY_OBJECT = 'keys/broker-configs';
const KEY_BYTES = 32;

const USE_INDEX = 'set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off';
const UNSUPPORTED =
  'feature_not_supported or insufficient_privilege or object_not_in_prerequisite_state or undefined_function';

const TABLES = `
  alter table batches set (
    toast.autovacuum_vacuum_threshold = 50,
    toast.autovacuum_vacuum_cost_delay = 2, toast.autovacuum_vacuum_cost_limit = 600,
    toast.autovacuum_vacuum_insert_scale_factor = 0, toast.autovacuum_vacuum_insert_threshold = 5000
  );
  drop function page_end;
  create function page_end(integer, bigint, integer, integer) returns setof bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return query select base_offset from (
      select base_offset, count(*) over earlier as rows, sum(length) filter (where object_id is null) over earlier as inline_bytes
      from batches
      where partition_id = $1 and base_offset >= (select rows_from from partitions where id = $1) and base_offset < $2
      window earlier as (order by base_offset rows between unbounded preceding and 1 preceding)
    ) counted where rows >= $3 or inline_bytes >= $4 limit 1;
  end $$;

  alter table sessions drop vouched_instance, add bucket text, add inline_demand integer not null default 0;
  alter table grace_restarts add id bigint generated always as identity primary key;

  alter table ownership rename generation to revision;
  alter table ownership add server jsonb, add recorded_at timestamptz not null default now();
  update ownership set blocked = 'lost' where blocked = 'unproven';
  update ownership set recorded_at = least(now(), (select max(lease_end) from sessions));

  create table doubts (
    partition_id  integer primary key references partitions on delete cascade,
    is_final      boolean not null
  );

  create function describe_server(out database text, out timeline bigint) language plpgsql as $$
  begin
    database := concat_ws('/', (select oid from pg_database where datname = current_database()),
      'ownership'::regclass::oid, current_setting('neon.timeline_id', true));
    begin
      database := concat_ws('/', (select system_identifier from pg_control_system()), database);
    exception when ${UNSUPPORTED} then null;
    end;
    begin
      timeline := ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
    exception when ${UNSUPPORTED} then null;
    end;
  end $$;
`;

/** `formerDatabase` is how version 17 identified this database. */
const SERVER = `
  select database, timeline, extract(epoch from pg_postmaster_start_time())::text as instance,
    concat_ws('/', (select system_identifier from pg_control_system()),
      (select oid from pg_database where datname = current_database()), 'ownership'::regclass::oid) as "formerDatabase"
  from describe_server()`;

interface Server {
  readonly database: string;
  readonly instance: string;
  readonly timeline?: number | null;
}

/** The newest object under `owner/`. If a later version has written it, this database is a backup. */
interface Head {
  readonly server: Server & { readonly synchronous?: boolean };
  /** True if no broker was running. */
  readonly idle: boolean;
}

/** @param secretsKey the result of `readSecretsKey` */
export async function from17(context: ClusterContext, secretsKey: Uint8Array | undefined): Promise<void> {
  const { query, encryptKey } = context;
  startTask(context, 'migrate the tables to version 20');
  await query(TABLES);
  const stored = secretsKey && encryptKey(Buffer.from(secretsKey).toString('base64'));
  await query(`update identity set value = (value - 'configKey') || $1::text::jsonb`, [
    JSON.stringify({ secretsKey: stored }),
  ]);
  await recordServer(context);
}

/**
 * Returns the key in the bucket, or undefined if the cluster has never had one.
 * @throws ClusterMigrationError `KEY_LOST` if it differs from the fingerprint in the database
 */
export async function readSecretsKey({ query, objects }: ClusterContext): Promise<Uint8Array | undefined> {
  const [identity] = await query<{ fingerprint: string | null }>(
    `select value ->> 'configKey' as fingerprint from identity`,
  );
  const expected = identity?.fingerprint ?? undefined;
  const key = await objects.get(KEY_OBJECT).catch((error: unknown) => {
    if (!(error instanceof ObjectStoreError && error.code === 'NOT_FOUND')) throw error;
    return undefined;
  });
  const found = key && scryptSync(key, 'moldau key fingerprint', 16, { cost: 4096 }).toString('hex');
  if ((expected !== undefined && found !== expected) || (key !== undefined && key.length !== KEY_BYTES))
    throw new ClusterMigrationError(
      'KEY_LOST',
      `The object ${KEY_OBJECT} in ${objects.name} ${key === undefined ? 'is missing' : 'was replaced'}. It ` +
        "holds the key of the cluster's stored secrets. Nothing was changed. Restore it from your copy. " +
        'Without a copy, reset the key with "moldau cluster identity" of the earlier version.',
    );
  return key;
}

/** Without a record, the broker would accept any copy of the database as the original. */
async function recordServer({ query, objects }: ClusterContext): Promise<void> {
  const [store] = await query<{ id: string }>('select id from store');
  const head = store && (await readHead(objects, store.id));
  const current = (await query<Server & { formerDatabase: string }>(SERVER))[0]!;
  const { database, instance, timeline } = head?.server ?? current;
  // Version 17 trusted a promoted server in these cases, if the bucket had no later revision.
  const isComplete = head === undefined || head.idle || head.server.synchronous === true;
  const record = {
    database: database === current.formerDatabase ? current.database : database,
    instance,
    timeline: (isComplete ? current.timeline : timeline) ?? null,
    standbys: { synchronous: [], asynchronous: [] },
    isStorageReplicated: false,
  };
  await query('update ownership set server = $1::text::jsonb', [JSON.stringify(record)]);
}

async function readHead(objects: ObjectStore, storeId: string): Promise<Head | undefined> {
  const prefix = `owner/${storeId}/`;
  let key: string | undefined;
  let page = await objects.list(prefix);
  for (; page.length > 0; page = await objects.list(prefix, page.at(-1)!.key))
    key = page.findLast((object) => /\/\d{16}$/.test(object.key))?.key ?? key;
  if (key === undefined) return undefined;
  const bytes = await objects.get(key);
  try {
    return JSON.parse(gunzipSync(bytes).toString()) as Head;
  } catch (cause) {
    throw new ObjectStoreError('UNAVAILABLE', `${objects.name} returned corrupt content for ${key}.`, {
      cause,
    });
  }
}
