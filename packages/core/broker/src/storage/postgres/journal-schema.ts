// The tables for fencing and for recent commits. A writer is one run of a broker process. A commit of many
// partitions writes one `journal` row and advances `turn`, the writer's fencing token. Materialization later
// moves many commits into `batches`. The token also advances when the writer loses a partition or a
// partition's leader epoch changes. A writer that commits with the current token has therefore seen every
// change to its partitions. See `FencedSequencer`.
//
// While any session holds a snapshot, as pg_dump does, PostgreSQL keeps all later row versions, and a lookup
// visits every version that has its index key. The keys of these tables therefore increase with their rows,
// and lookups start at the newest key:
//
//   fencing_tokens   (writer, turn_range)   dead dead dead ... dead [current]
//   journal_starts   (writer, turn)         dead dead dead ... dead [current]
//   journal          (writer, turn)         dead dead dead ... dead [start] live live live
//
// Invariants:
// - A writer has exactly one row in `writers`, `fencing_tokens` and `journal_starts`.
// - These rows are never deleted, and tokens only increase. Otherwise a paused process could recreate them
//   with a token below one that readers of its journal have already seen.
// - A writer has no journal entries below its journal start, and none at all unless it is `active`.
// - Fencing advances a token by a random amount. If PostgreSQL fails over to a standby that lacks some
//   commits, fencing therefore does not reissue the tokens of those commits. The writer's next commit then
//   has a token that does not match, which reveals the loss.
// - Fencing locks the row in `writers` before the token. A commit locks the token last.

/**
 * How many consecutive tokens have the same index key. A lookup visits at most this many row versions, and
 * the updates within a range are heap-only (HOT).
 */
export const TOKEN_RANGE = 64;

/** Options for a function. For a table with few live rows, the planner would otherwise scan the dead ones. */
export const USE_INDEX =
  'set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off';

/** Truncation by autovacuum would block all commits. See journal-space.ts. */
const journalPartition = (part: number): string => `
  create table journal_${part} partition of journal for values in (${part}) with (
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 500, autovacuum_vacuum_cost_delay = 0,
    toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 5000, toast.autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = false, toast.vacuum_truncate = false
  );`;

export const JOURNAL_SCHEMA = `
  create table writers (id uuid primary key);

  create table fencing_tokens (
    writer      uuid    not null references writers,
    turn        bigint  not null,
    turn_range  bigint  not null,
    -- Set by each commit, and cleared some time after the writer's last entry is materialized.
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
    -- The objects that the entries reference.
    objects  uuid[] not null,
    -- One entry per partition of the commit, and the inline batches. See sequencer/journal.ts.
    entries  bytea  not null,
    bytes    bytea  not null,
    part     smallint not null default 0,
    primary key (writer, turn, part)
  ) partition by list (part);
  alter table journal alter column entries set storage external, alter column bytes set storage external;
  ${journalPartition(0)}
  ${journalPartition(1)}

  -- One row with the part of the journal that commits write to.
  create table journal_target (
    only_row  boolean primary key default true check (only_row),
    part      smallint not null default 0,
    -- A long snapshot has made that part grow.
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

  -- The stable functions use the snapshot of the statement that calls them.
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

  -- The same rows as journal. Use it to read the entries of all writers. "offset 0" keeps the join order.
  create view live_journal as
    select j.* from active_writers() as w (id) cross join lateral (
      select writer, turn, objects, entries, bytes from journal where writer = w.id and turn >= (select journal_start(w.id)) offset 0
    ) j;

  -- Increments the token of writer $1 if it is $2.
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
    -- The update waits for a concurrent commit, which can move the row to the next range.
    update fencing_tokens set turn = turn + step, turn_range = (turn + step) / ${TOKEN_RANGE}
    where writer = $1 and turn_range >= (select fencing_token($1) / ${TOKEN_RANGE})
      -- Once in a transaction is enough.
      and xmin::text::bigint <> txid_current() % 4294967296;
  end $$;

  -- A leader change or the deletion of a partition fences its writer.
  create function end_turn() returns trigger language plpgsql as $$
  begin
    perform fence_writer(new.writer);
    return null;
  end $$;
  create trigger end_turn after update of leader_epoch, deleted on partitions for each row
    when (old.leader_epoch <> new.leader_epoch or old.deleted <> new.deleted) execute function end_turn();
`;
