// Migrates schema version 14 to 17. Records are not rewritten, apart from those in unmasked-objects.ts.
//
//   version 14                               version 17
//   partitions.next_offset and .bytes        partition_ends, with the largest timestamp; time_index
//   writers.turn, one journal table          fencing_tokens, journal_starts, a journal of two partitions
//   max_timestamp is -1 if no record has     max_timestamp is then the negated time of the commit, from which
//   a timestamp                              retention counts
//   garbage collection scans all objects     the queues object_checks and erasures, and objects.size
//   the column `folder`                      the column `directory`
//
// Invariant: the journal keeps its entries. The next leader materializes them, as after a failover.
import { type ClusterContext, startTask } from './cluster-context.ts';
import { replaceMissingTimestamps } from './journal-entries.ts';
import { useCopies } from './unmasked-objects.ts';

const USE_INDEX = 'set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off';
const TOKEN_RANGE = 64;
const TIME_INDEX_BYTES = 128 * 1024 * 1024;
const OBJECT_KEY = /^log\/[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

const PARTITIONS = `
  create table partition_ends (
    partition_id   integer not null references partitions on delete cascade,
    next_offset    bigint  not null default 0,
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
  insert into partition_ends (partition_id, next_offset, total_bytes, max_timestamp)
  select id, next_offset, bytes, greatest(-1, (select max(max_timestamp) from batches where partition_id = id))
  from partitions;

  alter table partitions drop next_offset, drop bytes, set (fillfactor = 20),
    add rows_from     bigint not null default 0,
    add removed_bytes bigint not null default 0,
    add erased_bytes  bigint not null default 0,
    add freed_bytes   bigint not null default 0;
  alter index partitions_pkey set (deduplicate_items = off);

  create function page_end(integer, bigint, integer) returns setof bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return query select base_offset from batches
    where partition_id = $1 and base_offset >= (select rows_from from partitions where id = $1) and base_offset < $2
    order by base_offset offset $3 limit 1;
  end $$;

  create table time_index (
    partition_id   integer not null,
    next_offset    bigint  not null,
    max_timestamp  bigint  not null,
    primary key (partition_id, next_offset)
  );
  create index time_index_by_time on time_index (partition_id, max_timestamp, next_offset);
  insert into time_index (partition_id, next_offset, max_timestamp)
  select partition_id, next_offset, greatest(-1, reached) from (
    select partition_id, next_offset, length, sum(length) over so_far as total, max(max_timestamp) over so_far as reached
    from batches window so_far as (partition by partition_id order by base_offset)
  ) counted where total % ${TIME_INDEX_BYTES} < length;

  alter table snapshots drop constraint snapshots_pkey, add primary key (partition_id, next_offset);
`;

const PROCESSES = `
  alter table sessions rename folder to directory;
  alter index sessions_pkey set (deduplicate_items = off);
  alter table broker_ids rename folder to directory;
  create table grace_restarts (marked_since timestamptz not null, at timestamptz not null default now());
`;

const journalPartition = (part: number): string => `
  create table journal_${part} partition of journal for values in (${part}) with (
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 500, autovacuum_vacuum_cost_delay = 0,
    toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 5000, toast.autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = false, toast.vacuum_truncate = false
  );`;

const JOURNAL = `
  alter table journal rename to old_journal;
  alter index journal_pkey rename to old_journal_pkey;

  create table fencing_tokens (
    writer      uuid    not null references writers,
    turn        bigint  not null,
    turn_range  bigint  not null,
    active      boolean not null default false,
    primary key (writer, turn_range)
  ) with (fillfactor = 50, vacuum_truncate = false);
  create index active_writers on fencing_tokens (writer, turn_range) where active;

  create table journal_starts (
    writer  uuid   not null references writers,
    turn    bigint not null,
    primary key (writer, turn)
  );

  create table journal (
    writer   uuid   not null,
    turn     bigint not null,
    objects  uuid[] not null,
    entries  bytea  not null,
    bytes    bytea  not null,
    part     smallint not null default 0,
    primary key (writer, turn, part)
  ) partition by list (part);
  alter table journal alter column entries set storage external, alter column bytes set storage external;
  ${journalPartition(0)}
  ${journalPartition(1)}

  create table journal_target (
    only_row  boolean primary key default true check (only_row),
    part      smallint not null default 0,
    bloated   boolean  not null default false
  );
  insert into journal_target default values;

  create function add_writer() returns trigger language plpgsql as $$
  declare
    token bigint := floor(random() * 1e15);
  begin
    insert into fencing_tokens (writer, turn, turn_range) values (new.id, token, token / ${TOKEN_RANGE});
    insert into journal_starts (writer, turn) values (new.id, 0);
    return null;
  end $$;
  create trigger add_writer after insert on writers for each row execute function add_writer();

  create function fencing_token(uuid) returns bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return (select turn from fencing_tokens where writer = $1 order by turn_range desc limit 1);
  end $$;

  create function journal_start(uuid) returns bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return coalesce((select turn from journal_starts where writer = $1 order by turn desc limit 1), 0);
  end $$;

  create function active_writers() returns setof uuid language plpgsql stable rows 10 ${USE_INDEX} as $$
  declare
    id uuid := (select writer from fencing_tokens where active order by writer desc, turn_range desc limit 1);
  begin
    while id is not null loop
      return next id;
      id := (select writer from fencing_tokens where active and writer < id order by writer desc, turn_range desc limit 1);
    end loop;
  end $$;

  create view live_journal as
    select j.* from active_writers() as w (id) cross join lateral (
      select writer, turn, objects, entries, bytes from journal where writer = w.id and turn >= (select journal_start(w.id)) offset 0
    ) j;

  create function use_token(uuid, bigint) returns boolean language plpgsql ${USE_INDEX} as $$
  begin
    update fencing_tokens set turn = turn + 1, turn_range = (turn + 1) / ${TOKEN_RANGE}, active = true
    where writer = $1 and turn_range = $2 / ${TOKEN_RANGE} and turn = $2;
    return found;
  end $$;

  create function fence_writer(uuid) returns void language plpgsql ${USE_INDEX} as $$
  declare
    step bigint := 1 + floor(random() * 1e9);
  begin
    perform from writers where id = $1 for no key update;
    update fencing_tokens set turn = turn + step, turn_range = (turn + step) / ${TOKEN_RANGE}
    where writer = $1 and turn_range >= (select fencing_token($1) / ${TOKEN_RANGE})
      and xmin::text::bigint <> txid_current() % 4294967296;
  end $$;

  create or replace function end_turn() returns trigger language plpgsql as $$
  begin
    perform fence_writer(new.writer);
    return null;
  end $$;

  insert into fencing_tokens (writer, turn, turn_range, active)
  select id, turn, turn / ${TOKEN_RANGE}, exists (select from old_journal where writer = id) from writers;
  insert into journal_starts (writer, turn) select id, 0 from writers;
  insert into journal (writer, turn, objects, entries, bytes)
  select writer, turn, objects, entries, bytes from old_journal;
  drop table old_journal;
  alter table writers drop turn, reset (fillfactor);
`;

const QUEUES = `
  create index objects_by_age on objects (state, since) where state <> 'used' and since is not null;
  create index deleted_partitions on partitions (id) where deleted;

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

  create function check_committed() returns trigger language plpgsql as $$
  begin
    insert into object_checks (object_id) values (new.id);
    return null;
  end $$;
  create trigger check_committed after update of state on objects for each row
    when (old.state = 'intent' and new.state = 'used') execute function check_committed();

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

  insert into object_checks (object_id)
  select id from objects
  where state = 'used' and coalesce((select sum(length) from batches where object_id = objects.id) < size, true);

  insert into erasures (partition_id, start_offset)
  select id, start_offset from partitions p
  where not deleted and (select min(base_offset) from batches where partition_id = p.id) < start_offset;
`;

const FUNCTIONS = `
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

  create function advance_end(integer, bigint, bigint, integer, bigint, out moved partition_ends) language plpgsql ${USE_INDEX} as $$
  begin
    update partition_ends set next_offset = $3, total_bytes = total_bytes + $4, max_timestamp = greatest(max_timestamp, $5)
    where partition_id = $1 and next_offset = $2 returning * into strict moved;
  end $$;

  create function snapshot_offset(integer) returns bigint language plpgsql stable ${USE_INDEX} as $$
  begin
    return (select next_offset from snapshots where partition_id = $1 order by next_offset desc limit 1);
  end $$;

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

export async function from14(context: ClusterContext): Promise<void> {
  const { query, clock } = context;
  await useCopies(context);
  await recordObjectSizes(context);
  startTask(context, 'migrate the tables to version 17');
  // The time of these commits is unknown. With -1, retention would delete their records at once.
  const timestamp = -Math.ceil(clock.now());
  await query('update batches set max_timestamp = $1 where max_timestamp < 0', [timestamp]);
  await replaceMissingTimestamps(query, timestamp);
  await query(PARTITIONS + PROCESSES + JOURNAL + QUEUES + FUNCTIONS);
}

/** Erasure compares an object's size with its rows. Only the bucket knows the size. */
async function recordObjectSizes(context: ClusterContext): Promise<void> {
  const { query, objects } = context;
  await query('alter table objects add size integer not null default 0');
  const report = startTask(context, 'list the sizes of the objects');
  let done = 0;
  let page = await objects.list('log/');
  for (; page.length > 0; page = await objects.list('log/', page.at(-1)!.key)) {
    const listed = page.filter(({ key }) => OBJECT_KEY.test(key));
    await query(
      `update objects set size = ($2::int[])[array_position($1::uuid[], id)]
       where id = any ($1::uuid[]) and state = 'used'`,
      [listed.map(({ key }) => key.slice('log/'.length)), listed.map(({ bytes }) => bytes)],
    );
    report((done += page.length));
  }
}
