// The journal tables. A commit of many partitions writes one `journal` row and advances `writers.turn`, the
// writer's fencing token. Materialization later moves many commits into `batches` and updates `partitions`.
//
// The token also advances when a partition is taken from the writer or changes epoch. A commit that presents
// the current token has therefore seen every change to its partitions. See `FencedSequencer`.
//
// Invariants:
// - Rows are locked in this order: `writers`, `journal`, `partitions`, each by ID.
// - `writers` rows are never deleted, and tokens only increase. A paused process would otherwise recreate its
//   row with a token lower than those that it and its followers have seen.
// - Fencing advances a token by a random amount. After a failover to a standby that lacked some commits,
//   their tokens do not recur, so the writer's next commit detects the loss.
/** The SQL expression for a writer's token after it is fenced. */
export const FENCED_TOKEN = 'turn + 1 + floor(random() * 1e9)::bigint';

export const JOURNAL_SCHEMA = `
  -- Processes, each from its start on.
  create table writers (
    id    uuid primary key,
    turn  bigint not null default floor(random() * 1e15)
  ) with (fillfactor = 50);

  -- The process that may write, and may have commits in the journal.
  alter table partitions add column writer uuid;

  create table journal (
    writer   uuid   not null,
    turn     bigint not null,
    -- Those that entries name.
    objects  uuid[] not null,
    -- What the commit has of each partition, and the bytes that are in no object: log/cluster/journal.ts.
    entries  bytea  not null,
    bytes    bytea  not null,
    primary key (writer, turn)
  ) with (
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 500, autovacuum_vacuum_cost_delay = 0,
    toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 5000, toast.autovacuum_vacuum_cost_delay = 0
  );
  alter table journal alter column entries set storage external, alter column bytes set storage external;

  -- Whatever changes who leads a partition, or deletes it, ends the turn of the one who writes.
  create function end_turn() returns trigger language plpgsql as $$
  begin
    -- Once in a transaction is enough.
    update writers set turn = ${FENCED_TOKEN} where id = new.writer and xmin::text::bigint <> txid_current() % 4294967296;
    return null;
  end $$;
  create trigger end_turn after update of leader_epoch, deleted on partitions for each row
    when (old.leader_epoch <> new.leader_epoch or old.deleted <> new.deleted) execute function end_turn();
`;
