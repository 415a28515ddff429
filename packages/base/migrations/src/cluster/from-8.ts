// Migrates the schema versions 8 to 13 to version 14. Each version only adds tables and columns:
//
//    9   health requests              12   the writer that has opened a partition
//   10   bucket ownership             13   the cluster's CA and keys
//   11   session locks                14   whether a process can use the bucket
//
// Version 9 also began to mask the checksums in new objects. See unmasked-objects.ts.
import type { ClusterContext } from './cluster-context.ts';

const ADDITIONS: Readonly<Record<number, string>> = {
  9: `
    alter table sessions
      add health_requested bigint not null default 0,
      add health_answered  bigint not null default 0,
      add health_problems  text[]`,
  10: `
    create table ownership (
      only_row    boolean primary key default true check (only_row),
      store_id    uuid    not null default gen_random_uuid(),
      generation  bigint  not null default 0,
      token       text    not null default '',
      next_token  text,
      takeover    bigint  not null default 0,
      blocked     text
    ) with (fillfactor = 50);
    insert into ownership default values;
    alter table sessions add vouched_instance text;
    create table acknowledged_ends (
      topic_id      text    not null,
      partition     integer not null,
      topic         text,
      leader_epoch  integer not null,
      end_offset    bigint  not null,
      primary key (topic_id, partition)
    )`,
  11: 'alter table sessions add lock_key bigint, add reconnect_ms integer',
  12: 'alter table partitions add opened_by uuid',
  13: `
    create table identity (
      only_row  boolean primary key default true check (only_row),
      value     jsonb not null default '{}'
    );
    insert into identity default values;
    create table rejected_brokers (
      host    text not null,
      path    text not null,
      reason  text not null,
      at      timestamptz not null default now(),
      primary key (host, path)
    );
    alter table sessions add loaded_cas jsonb`,
  14: 'alter table sessions add health_store_works boolean',
};

export async function from8({ query }: ClusterContext, version: number): Promise<void> {
  for (let next = version + 1; next <= 14; next++) await query(ADDITIONS[next]!);
}
