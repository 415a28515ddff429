// The schema of the cluster engine, as a new cluster creates it. @moldau/migrations converts earlier ones.
//
//   metadata, changes ...    the metadata log and its snapshot
//   sessions, broker_ids     broker processes, their leases and their IDs
//   partitions ...           each partition's leader epoch (set by the metadata) and offsets (set by the log)
//   batches, objects ...     the records
//   writers, journal ...     fencing tokens, and recent commits (journal-schema.ts)
//
// During a rolling upgrade, old and new versions share the schema. The first upgraded process migrates it
// while older processes are still running. The database therefore records SCHEMA_NEEDS with the version.
//
// - Adding a table, an index, or a nullable or defaulted column keeps SCHEMA_NEEDS.
// - Removing or changing something that version N uses raises it above N. The migration must then wait until
//   no process of version N is left, and no such process can start afterwards.
//
// A breaking change thus takes two releases. The first release adds the new form and writes both forms. A
// later release removes the old form.
//
// Invariants:
// - A migrated schema equals this one, apart from the order of columns (process/cluster/cluster-schema.ts).
// - Statements list their columns, because a newer version may have added some.
// - Every table has a primary key. An application's publication FOR ALL TABLES would otherwise make
//   PostgreSQL reject its updates and deletes.
// - Rows are locked in this order: `writers`, `journal`, `partitions`. Within a table, they are locked in ID
//   order. The lock on a partition also covers its row in `partition_ends`.
import { JOURNAL_SCHEMA, USE_INDEX } from './journal-schema.ts';

/** The newest schema version that this build supports. Every change of the schema raises it. */
export const SCHEMA_VERSION = 20;
/** The lowest version that a process must support to run on this schema. It never decreases. */
export const SCHEMA_NEEDS = 19;

const RECORDS_SCHEMA = `
  create table partitions (
    -- See newest_partitions for the option.
    id            integer generated always as identity primary key with (deduplicate_items = off),
    topic_id      text    not null,
    partition     integer not null,
    -- Updated in the same transaction as the leader in the metadata.
    leader_epoch  integer not null,
    start_offset  bigint  not null default 0,
    -- No row of batches begins before this offset. Deletions start here, and so skip the dead rows.
    rows_from     bigint  not null default 0,
    -- The topic was deleted. Garbage collection removes the partition's data, then this row.
    deleted       boolean not null default false,
    -- Incremented when a broker opens the partition or resolves a commit. Fences older commits.
    claim         integer not null default 0,
    -- The partition's size is partition_ends.total_bytes less this.
    removed_bytes bigint  not null default 0,
    -- The part of the size that erasure has freed. The leader subtracts it when it moves the start offset.
    erased_bytes  bigint  not null default 0,
    -- What advances of start_offset have subtracted from the size since the partition was opened.
    freed_bytes   bigint  not null default 0,
    -- The process that may write to the partition and may have journal entries for it.
    writer        uuid,
    -- Equal to writer once the journal has no entries of earlier writers for the partition.
    opened_by     uuid,
    unique (topic_id, partition)
  ) with (
    -- During a long snapshot, an update reads each page that has versions of its row.
    fillfactor = 20
  );

  -- One row per partition, with what each materialization changes. See NEWEST_VERSIONS for the key.
  create table partition_ends (
    partition_id   integer not null references partitions on delete cascade,
    next_offset    bigint  not null default 0,
    -- The size and the largest timestamp of all batches so far, including deleted ones.
    total_bytes    bigint  not null default 0,
    max_timestamp  bigint  not null default -1,
    primary key (partition_id, next_offset)
  ) with (autovacuum_vacuum_cost_delay = 0, vacuum_truncate = false);

  create function add_partition() returns trigger language plpgsql as $$
  begin
    insert into partition_ends (partition_id) values (new.id);
    return null;
  end $$;
  create trigger add_partition after insert on partitions for each row execute function add_partition();

  create table objects (
    id     uuid primary key,
    -- 'intent': may be committed once. 'used': is or was referenced. 'doomed': marked for deletion.
    -- 'removed': deleted, and will be deleted again in case an upload was still in flight.
    state  text        not null default 'intent' check (state in ('intent', 'used', 'doomed', 'removed')),
    since  timestamptz not null default now(),
    -- In bytes. Set by the commit.
    size   integer     not null default 0
  ) with (fillfactor = 70);

  create table batches (
    partition_id   integer not null,
    base_offset    bigint  not null,
    next_offset    bigint  not null,
    -- The negated time of the commit if no record has a timestamp.
    max_timestamp  bigint  not null,
    length         integer not null,
    -- Either the location of the batches in an object, or the batches inline.
    object_id      uuid,
    position       integer not null,
    bytes          bytea,
    -- 0: as committed; 1: merged; 2: compacted.
    level          smallint not null default 0,
    -- For a large row, an index of its parts.
    parts          bytea,
    primary key (partition_id, base_offset),
    check ((object_id is null) <> (bytes is null))
  ) with (
    -- Rows are short-lived, so vacuum must reclaim their space quickly.
    autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 0,
    -- The pages of an index become reusable only in a second vacuum, which a full database must not wait for.
    toast.autovacuum_vacuum_scale_factor = 0.02, toast.autovacuum_vacuum_threshold = 50,
    -- Without a delay, the vacuum after a burst writes WAL at the speed of the disk, and commits wait for it.
    -- PostgreSQL's default limit of 200 would not keep up with 10 MB/s of records.
    toast.autovacuum_vacuum_cost_delay = 2, toast.autovacuum_vacuum_cost_limit = 600,
    -- With checksums, vacuuming a new page writes it to the WAL again, unless no checkpoint has come between.
    toast.autovacuum_vacuum_insert_scale_factor = 0, toast.autovacuum_vacuum_insert_threshold = 5000
  );
  -- Batches are either compressed already or not worth compressing.
  alter table batches alter column bytes set storage external;
  create index batches_by_object on batches (object_id) where object_id is not null;

  -- See PAGE_END. In a plain statement, the planner would sort the whole range for each page.
  create function page_end(integer, bigint, integer, integer) returns setof bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return query select base_offset from (
      select base_offset, count(*) over earlier as rows, sum(length) filter (where object_id is null) over earlier as inline_bytes
      from batches
      where partition_id = $1 and base_offset >= (select rows_from from partitions where id = $1) and base_offset < $2
      window earlier as (order by base_offset rows between unbounded preceding and 1 preceding)
    ) counted where rows >= $3 or inline_bytes >= $4 limit 1;
  end $$;

  -- A sparse index: no record before next_offset has a timestamp above max_timestamp.
  create table time_index (
    partition_id   integer not null,
    next_offset    bigint  not null,
    max_timestamp  bigint  not null,
    primary key (partition_id, next_offset)
  );
  create index time_index_by_time on time_index (partition_id, max_timestamp, next_offset);

  -- A partition has several rows only if its first snapshots were saved concurrently. The last one counts.
  create table snapshots (
    partition_id  integer not null,
    -- The snapshot covers all batches before this offset.
    next_offset   bigint not null,
    epochs        text   not null,
    content       bytea,
    primary key (partition_id, next_offset)
  );
  alter table snapshots alter column content set storage external;

  -- For read_committed fetches. Transactions aborted after the snapshot may not have a row yet.
  create table aborted_transactions (
    partition_id        integer not null,
    last_offset         bigint  not null,
    first_offset        bigint  not null,
    producer_id         bigint  not null,
    last_stable_offset  bigint  not null,
    primary key (partition_id, last_offset)
  );
`;

/** Lets garbage collection find its work without a scan. See maintenance/garbage-tables.ts. */
const GARBAGE_SCHEMA = `
  -- The last condition limits the index to queries by age. A commit would otherwise use it to find its
  -- intents, and visit every intent since the oldest snapshot.
  create index objects_by_age on objects (state, since) where state <> 'used' and since is not null;
  create index deleted_partitions on partitions (id) where deleted;

  -- The objects that may have no reference. An object can occur many times, so that no insert waits.
  create table object_checks (
    id         bigint generated always as identity primary key,
    object_id  uuid        not null,
    since      timestamptz not null default now()
  ) with (
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = false
  );

  create function check_released() returns trigger language plpgsql as $$
  begin
    insert into object_checks (object_id) select distinct object_id from released where object_id is not null;
    return null;
  end $$;
  create trigger check_released after delete on batches referencing old table as released
    for each statement execute function check_released();

  -- A committed object never gets a row in batches if its topics are deleted first.
  create function check_committed() returns trigger language plpgsql as $$
  begin
    insert into object_checks (object_id) values (new.id);
    return null;
  end $$;
  create trigger check_committed after update of state on objects for each row
    when (old.state = 'intent' and new.state = 'used') execute function check_committed();
`;

/** The objects and partitions that still store removed records. See maintenance/erasure-tables.ts. */
const ERASURE_SCHEMA = `
  create table erasures (
    id            bigint generated always as identity primary key,
    object_id     uuid unique,
    partition_id  integer unique,
    start_offset  bigint,
    since         timestamptz not null default now(),
    claimed       timestamptz,
    check ((object_id is null) <> (partition_id is null))
  );
  create index erasures_by_age on erasures (since);

  -- An entry keeps its age for as long as the start offset stays in the same row.
  create function queue_first_row() returns trigger language plpgsql as $$
  declare
    first_offset bigint := (select min(base_offset) from batches where partition_id = new.id and base_offset >= new.rows_from);
  begin
    if first_offset < new.start_offset then
      insert into erasures as e (partition_id, start_offset) values (new.id, new.start_offset)
      on conflict (partition_id) do update
        set start_offset = new.start_offset, since = case when first_offset < old.start_offset then e.since else now() end;
    else
      delete from erasures where partition_id = new.id;
    end if;
    return null;
  end $$;
  create trigger queue_first_row after update of start_offset on partitions for each row
    when (old.start_offset <> new.start_offset) execute function queue_first_row();
`;

const METADATA_SCHEMA = `
  -- One row with the current metadata version. Writers advance it with compare-and-set.
  create table metadata (
    only_row       boolean primary key default true check (only_row),
    version        bigint not null,
    change_id      text   not null,
    -- Size in characters of the changes since the snapshot, and of the snapshot.
    change_size    bigint not null,
    snapshot_size  bigint not null
  ) with (fillfactor = 50);
  insert into metadata (version, change_id, change_size, snapshot_size) values (0, '', 0, 0);

  -- One row per atomic set of changes, as JSON, with the resulting version.
  create table changes (
    version      bigint primary key,
    change_id    text   not null,
    -- The previous change. Detects a diverged history, such as a promoted standby that lacks changes.
    previous_id  text   not null,
    changes      text   not null
  );

  -- At most one row: the metadata image at a version. Changes before the previous snapshot are deleted.
  create table metadata_snapshot (
    only_row   boolean primary key default true check (only_row),
    version    bigint not null,
    change_id  text   not null,
    image      text   not null
  );

  -- The cluster's processes. Each renews its lease. Any process may evict one whose lease has expired.
  create table sessions (
    id              text        primary key with (deduplicate_items = off),
    -- The ID of the data directory. The host is informational.
    directory       text        not null,
    host            text        not null,
    program         text        not null,
    -- The newest schema version that the process supports.
    schema_version  integer     not null,
    broker_ids      integer[]   not null,
    -- With the secrets key, it yields the secret that authenticates the process to its peers.
    secret          text        not null,
    lease_end       timestamptz not null,
    renewals        bigint      not null default 0,
    -- The advisory lock of the process's connection, and how long the process may take to reconnect.
    lock_key        bigint,
    reconnect_ms    integer,
    -- At the last lease renewal: the metadata version, the number of unopened partitions, and some names.
    seen_version    bigint,
    unopened        integer,
    unopened_names  text[],
    -- The last storage check that was requested, the last one that was answered, and its result.
    health_requested    bigint not null default 0,
    health_answered     bigint not null default 0,
    health_problems     text[],
    health_store_works  boolean,
    -- The URL of the process's bucket. The cluster starts to use a bucket once all processes have it.
    bucket              text,
    -- The CA of the process's certificate, and the CAs that the process trusts.
    loaded_cas          jsonb,
    -- In bytes per second, at the last lease renewal.
    inline_demand       integer not null default 0
  ) with (fillfactor = 50);

  -- Maps broker IDs to data directories, including those without a running process.
  create table broker_ids (
    id         integer primary key,
    directory  text    not null
  );

  -- One row with certificates and fingerprints. See metadata/postgres/cluster-identity.ts.
  create table identity (
    only_row  boolean primary key default true check (only_row),
    value     jsonb not null default '{}'
  );
  insert into identity default values;

  -- The processes that do not serve because they differ from it, by host and data directory.
  create table rejected_brokers (
    host    text not null,
    path    text not null,
    reason  text not null,
    at      timestamptz not null default now(),
    primary key (host, path)
  );
`;

/** The errors of a function that the server does not offer. */
const UNSUPPORTED =
  'feature_not_supported or insufficient_privilege or object_not_in_prerequisite_state or undefined_function';

/**
 * The tables that tell the cluster's database from its copies, and from a standby that lacks commits. See
 * docs/internals/promotions.md and docs/internals/bucket-ownership.md.
 */
const OWNERSHIP_SCHEMA = `
  -- The id under which the cluster has registered in the bucket. Without a row, it uses no bucket.
  create table store (
    only_row  boolean primary key default true check (only_row),
    id        uuid not null
  );

  create table ownership (
    only_row    boolean primary key default true check (only_row),
    -- The id under which a new cluster registers in the bucket. It exists before the first write to the
    -- bucket, so that brokers that start together can tell their own marker from another cluster's.
    store_id    uuid    not null default gen_random_uuid(),
    -- The last revision that this database is known to have won, and its token.
    revision    bigint  not null default 0,
    token       text    not null default '',
    -- The token for revision + 1. It is stored before the bucket is written.
    next_token  text,
    -- The time of the last "moldau takeover", in ms since the Unix epoch.
    takeover    bigint  not null default 0,
    -- Why brokers must not start. Only a takeover clears it.
    blocked     text,
    -- The server that the brokers last used (ServerRecord), and when that was written.
    server      jsonb,
    recorded_at timestamptz not null default now()
  ) with (fillfactor = 50);
  insert into ownership default values;

  -- Each row restarts, at the time "at", the grace period of the objects that were marked since marked_since.
  create table grace_restarts (
    id            bigint generated always as identity primary key,
    marked_since  timestamptz not null,
    at            timestamptz not null default now()
  );

  -- The partitions that are offline, because a failover may have lost their records.
  create table doubts (
    partition_id  integer primary key references partitions on delete cascade,
    -- No evidence can end the doubt, but only an operator.
    is_final      boolean not null
  );

  -- Some hosted servers reject the functions that describe the files of PostgreSQL, because they have none.
  create function describe_server(out database text, out timeline bigint) language plpgsql as $$
  begin
    -- A restored dump has a new table, even in the same database. A branch of Neon has a new timeline_id.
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

  -- What brokers had acknowledged when they found a loss. A takeover reports the difference.
  create table acknowledged_ends (
    topic_id      text    not null,
    partition     integer not null,
    topic         text,
    leader_epoch  integer not null,
    end_offset    bigint  not null,
    primary key (topic_id, partition)
  );
`;

/**
 * Functions that read frequently updated rows without visiting their dead versions. While a snapshot prevents
 * vacuuming, new versions go to the end of the table. An index orders equal keys by their position in the
 * table, unless it deduplicates them. A backward scan therefore meets the newest version first. Only the cost
 * depends on this order, not the result.
 *
 * An update visits all versions that have its key. The keys of `partition_ends` and `snapshots`, which can
 * change several times a second, therefore include the offset.
 */
const NEWEST_VERSIONS = `
  -- With "=" instead of "between", the planner would ignore the order.
  create function newest_partitions(integer[])
    returns table (id integer, leader_epoch integer, deleted boolean, writer uuid, start_offset bigint, next_offset bigint)
    language plpgsql stable rows 10 ${USE_INDEX} as $$
  #variable_conflict use_column
  begin
    return query select p.id, p.leader_epoch, p.deleted, p.writer, p.start_offset,
      (select next_offset from partition_ends where partition_id = p.id order by next_offset desc limit 1)
    from unnest($1) as asked (id),
      lateral (select * from partitions where id between asked.id and asked.id order by id desc limit 1) p;
  end $$;

  -- Locks the partitions in ID order, and returns those that are not deleted.
  create function lock_partitions(integer[]) returns setof integer language plpgsql ${USE_INDEX} as $$
  begin
    return query select p.id from (select unnest($1) order by 1) as asked (id),
      lateral (select id, deleted from partitions where id between asked.id and asked.id order by id desc limit 1 for no key update) p
    where not p.deleted;
  end $$;

  create function partition_end(integer) returns partition_ends language plpgsql stable ${USE_INDEX} as $$
  begin
    return (select e from partition_ends e where partition_id = $1 order by next_offset desc limit 1);
  end $$;

  -- Moves the end of partition $1 from offset $2 to $3, past $4 bytes whose largest timestamp is $5.
  create function advance_end(integer, bigint, bigint, integer, bigint, out moved partition_ends) language plpgsql ${USE_INDEX} as $$
  begin
    update partition_ends set next_offset = $3, total_bytes = total_bytes + $4, max_timestamp = greatest(max_timestamp, $5)
    where partition_id = $1 and next_offset = $2 returning * into strict moved;
  end $$;

  create function snapshot_offset(integer) returns bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return (select next_offset from snapshots where partition_id = $1 order by next_offset desc limit 1);
  end $$;

  -- Saves the snapshot of partition $1 at offset $2, unless there is a later one.
  create function save_snapshot(integer, bigint, text, bytea) returns void language plpgsql ${USE_INDEX} as $$
  declare
    saved bigint := (select next_offset from snapshots where partition_id = $1 order by next_offset desc limit 1 for update);
  begin
    if saved is null then
      insert into snapshots (partition_id, next_offset, epochs, content) values ($1, $2, $3, $4) on conflict do nothing;
    elsif saved < $2 then
      update snapshots set next_offset = $2, epochs = $3, content = $4 where partition_id = $1 and next_offset = saved;
    end if;
  end $$;

  create function newest_sessions() returns setof sessions language plpgsql stable rows 10 ${USE_INDEX} as $$
  begin
    return query with recursive visited as (
      (select * from sessions order by id desc limit 1)
      union all
      select s.* from visited, lateral (select * from sessions where id < visited.id order by id desc limit 1) s
    ) select * from visited;
  end $$;
`;

export const SCHEMA =
  RECORDS_SCHEMA +
  GARBAGE_SCHEMA +
  ERASURE_SCHEMA +
  METADATA_SCHEMA +
  JOURNAL_SCHEMA +
  OWNERSHIP_SCHEMA +
  NEWEST_VERSIONS;
