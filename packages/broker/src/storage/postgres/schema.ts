// The schema of the cluster engine, as a list of migrations.
//
//   metadata, changes ...    the metadata log and its snapshot
//   sessions, broker_ids     broker processes, their leases and their IDs
//   partitions               each partition's leader epoch (set by the metadata) and offsets (set by the log)
//   batches, objects ...     the records
//   writers, journal         fencing tokens and unmaterialized commits
//
// During a rolling upgrade, old and new versions share the schema. The first upgraded process applies the
// missing migrations while older ones are running. Each migration therefore declares `needs`, the minimum
// schema version that a process must support afterwards.
//
// - Adding a table, an index, or a nullable or defaulted column keeps the previous `needs`.
// - Removing or changing something that version N uses raises `needs` above N. The migration runs only when
//   no such process is left, and none can start afterwards.
//
// A breaking change thus takes two releases. The first adds the new form and writes both. A later one removes
// the old form.
//
// Invariants:
// - A released migration is never changed.
// - Statements list their columns, because a newer version may have added some.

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
    -- What the commit has of each partition, and the bytes that are in no object: cluster/sequencer/journal.ts.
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

// The tables for bucket ownership. See docs/internals/bucket-ownership.md for the protocol.

export const OWNERSHIP_SCHEMA = `
  create table ownership (
    only_row    boolean primary key default true check (only_row),
    -- The id under which a new cluster registers in the bucket. It exists before the first write to the
    -- bucket, so that brokers that start together can tell their own marker from another cluster's.
    store_id    uuid    not null default gen_random_uuid(),
    -- The last generation that this database is known to have won, and its token.
    generation  bigint  not null default 0,
    token       text    not null default '',
    -- The token for generation + 1. It is stored before the bucket is written.
    next_token  text,
    -- The generation that the last "moldau cluster takeover" wrote.
    takeover    bigint  not null default 0,
    -- Why brokers must not start. Only a takeover clears it.
    blocked     text
  ) with (fillfactor = 50);
  insert into ownership default values;

  -- The server instance on which the broker has found everything that it acknowledged.
  alter table sessions add column vouched_instance text;

  -- What brokers had acknowledged when they found the database blocked. A takeover reports the difference.
  create table acknowledged_ends (
    topic_id      text    not null,
    partition     integer not null,
    topic         text,
    leader_epoch  integer not null,
    end_offset    bigint  not null,
    primary key (topic_id, partition)
  );
`;

export interface Migration {
  /** Contiguous, starting at 1. */
  readonly version: number;
  readonly name: string;
  /** The minimum schema version that a process must support after this migration. Never decreases. */
  readonly needs: number;
  /** One or more statements, run in one transaction. */
  readonly sql: string;
}

/** From this version on, processes serve health requests and can read bound checksums. */
export const HEALTH_VERSION = 9;

export const MIGRATIONS: readonly Migration[] = [
  {
    version: 1,
    name: 'partitions: who may write what comes next',
    needs: 1,
    sql: `
      create table partitions (
        id            integer generated always as identity primary key,
        topic_id      text    not null,
        partition     integer not null,
        -- As in the metadata: raised in the transaction that changes the leader there.
        leader_epoch  integer not null,
        start_offset  bigint  not null default 0,
        next_offset   bigint  not null default 0,
        -- The topic was deleted: what the partition has is taken away, then the row.
        deleted       boolean not null default false,
        unique (topic_id, partition)
      ) with (fillfactor = 50);
    `,
  },
  {
    version: 2,
    name: 'batches, objects, snapshots: what the partitions hold',
    needs: 1,
    sql: `
      alter table partitions
        -- Raised by whoever opens the partition or asks what became of a commit: commits with an older one do not count.
        add column claim integer not null default 0,
        -- Of all batches, as they are stored.
        add column bytes bigint  not null default 0;

      create table objects (
        id     uuid primary key,
        -- intent: may be committed once; used: rows name it, or did; doomed: does not count and is about to be removed; removed: it was, and will be once more,
        -- since an upload may still have been under way.
        state  text        not null default 'intent' check (state in ('intent', 'used', 'doomed', 'removed')),
        since  timestamptz not null default now()
      ) with (fillfactor = 70);

      create table batches (
        partition_id   integer not null,
        base_offset    bigint  not null,
        next_offset    bigint  not null,
        -- -1: no record has one.
        max_timestamp  bigint  not null,
        length         integer not null,
        -- Where the batches are, or the batches themselves.
        object_id      uuid,
        position       integer not null,
        bytes          bytea,
        -- 0: as it was committed; 1: merged of several; 2: compacted.
        level          smallint not null default 0,
        -- Of a long one: where its parts begin.
        parts          bytea,
        primary key (partition_id, base_offset),
        check ((object_id is null) <> (bytes is null))
      ) with (
        -- Rows come and go all the time: what they took has to be free again soon.
        autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 0,
        toast.autovacuum_vacuum_scale_factor = 0.02, toast.autovacuum_vacuum_threshold = 5000, toast.autovacuum_vacuum_cost_delay = 0
      );
      -- What producers sent is compressed already, or not worth it.
      alter table batches alter column bytes set storage external;
      create index batches_by_object on batches (object_id) where object_id is not null;

      create table snapshots (
        partition_id  integer primary key,
        -- It follows from all batches below.
        next_offset   bigint not null,
        epochs        text   not null,
        content       bytea
      );
      alter table snapshots alter column content set storage external;

      -- For readers that read what is committed only. Of those behind the snapshot there may be none yet.
      create table aborted_transactions (
        partition_id        integer not null,
        last_offset         bigint  not null,
        first_offset        bigint  not null,
        producer_id         bigint  not null,
        last_stable_offset  bigint  not null,
        primary key (partition_id, last_offset)
      );
    `,
  },
  {
    version: 3,
    name: 'the metadata and the processes that share it',
    needs: 1,
    sql: `
      -- One row: where the metadata has got to. Whoever changes them moves it on from what he decided on, or does nothing.
      create table metadata (
        only_row       boolean primary key default true check (only_row),
        version        bigint not null,
        change_id      text   not null,
        -- Characters of the changes since the snapshot, and of the snapshot.
        change_size    bigint not null,
        snapshot_size  bigint not null
      ) with (fillfactor = 50);
      insert into metadata (version, change_id, change_size, snapshot_size) values (0, '', 0, 0);

      -- What was decided together, as JSON, and the version that it leads to.
      create table changes (
        version      bigint primary key,
        change_id    text   not null,
        -- The one before, so that changes of another history are noticed: a standby that took over may lack some.
        previous_id  text   not null,
        changes      text   not null
      );

      -- One row, once there is a snapshot: all up to a version. Changes from before the snapshot that it replaced are gone.
      create table metadata_snapshot (
        only_row   boolean primary key default true check (only_row),
        version    bigint not null,
        change_id  text   not null,
        image      text   not null
      );

      -- The processes that take part. Each renews its lease; one whose lease has ended may be sent away by any other.
      create table sessions (
        id              text        primary key,
        -- The data folder's own id, and for people: where the process runs.
        folder          text        not null,
        host            text        not null,
        program         text        not null,
        -- The newest version of these tables that the program knows.
        schema_version  integer     not null,
        broker_ids      integer[]   not null,
        -- With it a process shows the others that it is one of them.
        secret          text        not null,
        lease_end       timestamptz not null,
        renewals        bigint      not null default 0
      ) with (fillfactor = 50);

      -- Which data folder has which id, also while it does not take part.
      create table broker_ids (
        id      integer primary key,
        folder  text    not null
      );
    `,
  },
  {
    version: 4,
    name: 'how far the processes follow the metadata',
    needs: 1,
    sql: `
      -- The version that the process had when it renewed its lease.
      alter table sessions add column seen_version bigint;
    `,
  },
  {
    version: 5,
    name: 'which object store has the records',
    needs: 1,
    sql: `
      create table store (
        only_row  boolean primary key default true check (only_row),
        id        uuid not null
      );
    `,
  },
  {
    version: 6,
    name: 'a journal: one row for a commit of many partitions',
    // Older versions would ignore the journal when they take over a partition.
    needs: 6,
    sql: JOURNAL_SCHEMA,
  },
  {
    version: 7,
    name: 'the journal keeps its space',
    needs: 6,
    sql: `
      -- To give it back, vacuum would lock all commits out; and it is needed again at once.
      alter table journal set (vacuum_truncate = false, toast.vacuum_truncate = false);
    `,
  },
  {
    version: 8,
    name: 'what the processes lead and do not serve',
    needs: 6,
    sql: `
      -- How many partitions the process had not open when it renewed its lease, and a few of them.
      alter table sessions add column unopened integer, add column unopened_names text[];
    `,
  },
  {
    version: HEALTH_VERSION,
    name: 'health requests, and checksums that are bound to their object',
    // `lockOutOlder` raises this to HEALTH_VERSION before the first bound checksum is written.
    needs: 6,
    sql: `
      alter table sessions
        add column health_requested bigint not null default 0,
        add column health_answered  bigint not null default 0,
        add column health_problems  text[];
    `,
  },
  {
    version: 10,
    name: 'bucket ownership',
    // Until the last older process has stopped, it deletes without a grace period or proof of ownership.
    needs: 6,
    sql: OWNERSHIP_SCHEMA,
  },
];
