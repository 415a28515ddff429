// Decides whether a PostgreSQL commit waits for a standby that can be promoted.
//
// `synchronous_standby_names` matches any replication client by its application name. A logical reader, such
// as Debezium, or a WAL archiver can therefore confirm a commit that no standby has.
//
// Invariant: the expression reads only columns that a role without privileges can see. Such a role cannot see
// `sync_state`, so a client counts as soon as its name matches.

/** An SQL expression of type boolean. */
export const HAS_SYNCHRONOUS_STANDBY = String.raw`(
  with names as (
    select lower(coalesce(replace(token[1], '""', '"'), token[2])) as name
    from regexp_matches(current_setting('synchronous_standby_names'), '"((?:[^"]|"")*)"|([^\s,()"]+)', 'g') as token
  )
  select exists (select from names)
    -- Only a logical WAL sender is connected to a database.
    and not exists (
      select from pg_stat_replication as sender join pg_stat_activity as activity using (pid)
        join names on name in ('*', lower(sender.application_name))
      where activity.datid is not null or sender.application_name in ('pg_receivewal', 'barman_receive_wal')
    )
    -- The reader of an idle slot can connect at any time.
    and not exists (select from pg_replication_slots, names where slot_type = 'logical' and name = '*')
)`;
