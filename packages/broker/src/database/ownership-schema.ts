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
