// A commit of many partitions is one row of `journal`; what it has of each partition is put where that belongs later, many commits together.
//
//   commit --> journal --settle--> batches      one row a partition, with what all those commits had of it
//          \-> writers.turn   \--> partitions   where it ends, and how large it is
//
// Whose turn it is says all about who may write: it moves with each commit, and whenever partitions are taken from the process or change their epoch. A commit that
// names the turn therefore knows of everything that happened to any of its partitions, or does nothing (log/cluster/turn-sequencer.ts).
//
// Must stay true:
//   - rows are locked in this order: writers, journal, partitions, each by id;
//   - no row of `writers` is deleted, and its turn only grows: its process may be idle or paused, not dead, and would make it anew with any turn, below those
//     that it and its followers have seen;
//   - a turn that ends without a commit moves on by a random number: after a failover to a standby that lacked some commits none of their turns comes again, so that
//     the process finds out with its next commit.
/** A turn that ends without a commit. */
export const ENDED_TURN = 'turn + 1 + floor(random() * 1e9)::bigint';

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
    update writers set turn = ${ENDED_TURN} where id = new.writer and xmin::text::bigint <> txid_current() % 4294967296;
    return null;
  end $$;
  create trigger end_turn after update of leader_epoch, deleted on partitions for each row
    when (old.leader_epoch <> new.leader_epoch or old.deleted <> new.deleted) execute function end_turn();
`;
