// The SQL statements of the PostgreSQL sequencer. Parameters are arrays, so one prepared statement serves any
// number of partitions.
// A writer is one run of a broker process, and the `turn` column holds its fencing token. Each commit becomes
// one row of the `journal` table. Materialization later moves it into per-partition rows of `batches`.
// "Inline" bytes are batches that are stored in PostgreSQL instead of in object storage.
//
// Invariant: no statement joins the journal with an array parameter, or two long arrays with each other. The
// journal can grow from zero to thousands of rows in a moment, and with stale statistics the planner would
// choose a quadratic nested loop. The statements use `(x in (select ...)) is true` instead, which always uses
// a hash table.
import type { Statement } from '../../postgres/database.ts';

/**
 * The timeout of a commit. It is needed because a connection can fail without being closed. After the
 * timeout, the writer uses another connection to determine the commit's outcome.
 */
const COMMIT_TIMEOUT_MS = 5_000;

/** Selects the requested partitions: $2 topic IDs, $3 partition indexes, $4 leader epochs. */
const REQUESTED_PARTITIONS = `
      from unnest($2::text[], $3::int[], $4::int[]) as asked (topic_id, partition, leader_epoch)
      join partitions p using (topic_id, partition, leader_epoch)
      where not p.deleted`;

/** Joins the end `e` and the producer snapshot `s` of the partition `p`. "offset 0" keeps the join order. */
const END_AND_SNAPSHOT = `
    cross join partition_end(p.id) e
    left join lateral (select * from snapshots where partition_id = p.id and next_offset = snapshot_offset(p.id) offset 0) s on true`;

/**
 * Assigns the partitions to a writer, and fences their previous writers. $1 writer, $2 to $4 as in
 * REQUESTED_PARTITIONS. A partition that is concurrently assigned to another writer is left to that writer,
 * and OPEN does not return it.
 */
export const ASSIGN: Statement = {
  name: 'log_take',
  text: `
    with made as (
      insert into writers (id) values ($1::uuid) on conflict do nothing
    ), found as materialized (
      select p.id, p.writer, p.opened_by ${REQUESTED_PARTITIONS}
    ), owners as materialized (
      select id from writers where id in (select writer from found) order by id for no key update
    ), fenced as materialized (
      select fence_writer(id) from owners
    ), held as materialized (
      select p.id from found join partitions p using (id)
      where p.writer is not distinct from found.writer and (select count(*) from fenced) >= 0
      order by p.id
      for no key update of p
    ), taken as (
      update partitions p set writer = $1::uuid, opened_by = null from held where p.id = held.id
    )
    select array(select distinct writer::text from found where writer is not null) as writers,
      exists (select from found where writer is distinct from opened_by) as unopened
    from (select count(*) from fenced) as all_fenced`,
};

/**
 * Increments the claim (a per-partition fencing counter) of the writer's requested partitions, and returns
 * their state. $1 writer, $2 to $4 as in REQUESTED_PARTITIONS.
 */
export const OPEN: Statement = {
  name: 'log_open',
  text: `
    with held as materialized (
      select p.id ${REQUESTED_PARTITIONS} and p.writer = $1::uuid
      order by p.id
      for no key update of p
    ), claimed as (
      update partitions p set claim = p.claim + 1, opened_by = p.writer,
        freed_bytes = case when p.opened_by is null then 0 else p.freed_bytes end
      from held where p.id = held.id
      returning p.id, p.topic_id, p.partition, p.claim, p.start_offset, p.removed_bytes
    )
    select (select fencing_token($1::uuid)) as turn, p.*, e.next_offset, e.total_bytes - p.removed_bytes as bytes,
           s.next_offset as snapshot_offset, s.epochs, s.content,
           (select max(last_offset) from aborted_transactions where partition_id = p.id) as last_aborted
    from claimed p ${END_AND_SNAPSHOT}`,
};

/** $1 topic IDs, $2 partition indexes. */
export const DESCRIBE: Statement = {
  name: 'log_look',
  text: `
    select p.id, p.topic_id, p.partition, 0 as claim, p.start_offset, e.next_offset, e.total_bytes - p.removed_bytes as bytes,
           s.next_offset as snapshot_offset, s.epochs, s.content,
           (select max(last_offset) from aborted_transactions where partition_id = p.id) as last_aborted
    from unnest($1::text[], $2::int[]) as asked (topic_id, partition)
    join partitions p using (topic_id, partition) ${END_AND_SNAPSHOT}
    where not p.deleted`,
};

/**
 * Returns the offset range of each partition's materialized rows, and the new journal commits of the
 * partitions' writers. $1 log IDs, $2 writers, $3 the last fencing token seen for each writer.
 */
export const FOLLOW: Statement = {
  name: 'log_follow',
  text: `
    with followed as materialized (
      select id, start_offset, next_offset, writer from newest_partitions($1::int[]) where not deleted
    )
    select id, start_offset, next_offset, null as writer, null as turn, null as objects, null as entries from followed
    union all
    select null, null, null, j.writer::text, j.turn, array_to_string(j.objects, ' '), encode(j.entries, 'base64')
    from (select distinct writer from followed) as f left join unnest($2::uuid[], $3::bigint[]) as seen (writer, turn) using (writer)
    cross join lateral (select * from journal where writer = f.writer and turn >= (select greatest(seen.turn + 1, journal_start(f.writer))) order by turn) as j`,
};

/** Arrays with one element per requested byte range: $1 writer, $2 fencing token, $3 position, $4 length. */
export const READ_JOURNAL_BYTES: Statement = {
  name: 'log_noted',
  text: `
    select encode(substring(j.bytes from piece.position + 1 for piece.length), 'base64') as bytes
    from unnest($1::uuid[], $2::bigint[], $3::int[], $4::int[]) with ordinality as piece (writer, turn, position, length, number)
    cross join lateral (select bytes from journal where writer = piece.writer and turn = piece.turn limit 1) as j
    order by piece.number`,
};

/** A write that changes no table. It returns only after the synchronous standby has all earlier commits. */
export const AWAIT_REPLICATION: Statement = {
  name: 'log_confirm',
  text: `select pg_logical_emit_message(true, 'moldau', '')`,
};

/** $1 log ID, $2 leader epoch. */
export const IS_LEADER: Statement = {
  name: 'log_is_led',
  text: `select exists (select from newest_partitions(array[$1::int]) where leader_epoch = $2::int and not deleted) as led`,
};

/**
 * $1 writer. An in-flight commit locks the token's row, so this statement waits for that commit to finish.
 */
export const ADVANCE_FENCING_TOKEN: Statement = {
  name: 'log_end_turn',
  limitMs: COMMIT_TIMEOUT_MS,
  text: `
    with made as (
      insert into writers (id) values ($1::uuid) on conflict do nothing
    )
    select fence_writer($1::uuid)`,
};

/** $1 writer, $2 log IDs, $3 leader epochs. */
export const CLAIM: Statement = {
  name: 'log_claim',
  text: `
    with held as materialized (
      select p.id
      from unnest($2::int[], $3::int[]) as asked (id, leader_epoch)
      join partitions p using (id, leader_epoch)
      where p.writer = $1::uuid and not p.deleted
      order by p.id
      for no key update of p
    ), claimed as (
      update partitions p set claim = p.claim + 1
      from held where p.id = held.id
      returning p.id, p.claim
    )
    select (select fencing_token($1::uuid)) as turn, p.id, p.leader_epoch, coalesce(claimed.claim, p.claim) as claim,
      (partition_end(p.id)).next_offset
    from writers w left join partitions p on p.writer = w.id and not p.deleted left join claimed on claimed.id = p.id
    where w.id = $1::uuid`,
};

/**
 * Selects and locks the intents among an array of object IDs. An empty array satisfies the condition of any
 * partial index, so the planner could otherwise scan `objects_by_age`.
 */
export const lockIntents = (ids: string): string =>
  `select id from objects where cardinality(${ids}::uuid[]) > 0 and id = any (${ids}::uuid[]) and state = 'intent' order by id for update`;

/** $1 object IDs. */
export const RESERVE: Statement = {
  name: 'log_reserve',
  text: `insert into objects (id) select unnest($1::uuid[]) on conflict do nothing`,
};

/**
 * $1 writer, $2 fencing token, $3 object IDs, $4 the commit's rows (see `encodeEntries`), $5 inline bytes,
 * $6 object sizes.
 */
export const COMMIT: Statement = {
  name: 'log_commit',
  limitMs: COMMIT_TIMEOUT_MS,
  text: `
    with intents as materialized (
      ${lockIntents('$3')}
    ), moved as materialized (
      select $1::uuid as id
      where case when (select count(*) from intents) = cardinality($3::uuid[]) then use_token($1::uuid, $2::bigint) end
    ), used as (
      update objects set state = 'used', since = now(), size = ($6::int[])[array_position($3::uuid[], id)]
      where id in (select id from intents) and exists (select from moved)
    ), noted as (
      insert into journal (writer, turn, objects, entries, bytes, part)
      select id, $2::bigint, $3::uuid[], $4::bytea, $5::bytea, (select part from journal_target) from moved
    )
    select exists (select from moved) as done,
           (select string_agg(wanted.id::text, ' ') from unnest($3::uuid[]) as wanted (id) where wanted.id not in (select id from intents)) as lost`,
};

export const JOURNAL_ENDS: Statement = {
  name: 'log_journal_ends',
  text: `select writer, max(turn) as turn from live_journal group by writer`,
};

/**
 * $1 writer, $2 last fencing token to return, $3 size limit in bytes. Each encoded row of a commit counts as
 * an extra 1 KB towards the limit, to account for the time needed to materialize the row.
 */
export const JOURNAL: Statement = {
  name: 'log_journal',
  text: `
    with near as (
      select writer, turn, objects, entries, bytes, sum(octet_length(bytes) + 28 * octet_length(entries)) over earlier as before
      from journal where writer = $1::uuid and turn between (select journal_start($1::uuid)) and $2::bigint
      window earlier as (order by writer, turn rows between unbounded preceding and 1 preceding)
    )
    select writer, turn, array_to_string(objects, ' ') as objects, entries, encode(bytes, 'base64') as bytes
    from near
    where coalesce(before, 0) < $3::bigint
    order by writer, turn`,
};

const JOURNAL_RANGE =
  'writer = $1::uuid and turn between ($2::bigint[])[1] and ($2::bigint[])[cardinality($2::bigint[])]';

/**
 * Moves journal entries into `batches`.
 * - $1 writer, $2 the fencing tokens of the entries to materialize, in order.
 * - Per partition: $3 log ID, $4 base offset, $5 next offset, $6 offset count, $7 size, $18 max timestamp.
 * - Per row: $8 log ID, $9 base offset, $10 next offset, $11 max timestamp, $12 object, $13 position, $14
 *   length, $16 sparse index in hex (row-parts.ts), $20 level.
 * - $15 inline bytes, $17 the new object, if any, $19 the bytes between two entries of the time index.
 */
export const MATERIALIZE: Statement = {
  name: 'log_settle',
  text: `
    with intents as materialized (
      ${lockIntents('$17')}
    ), places as materialized (
      select turn from journal
      where ${JOURNAL_RANGE} and (select count(*) from intents) = cardinality($17::uuid[])
      order by turn
      for update
    ), found as materialized (
      select array(select turn from places order by turn) = $2::bigint[] as whole
    ), heads as materialized (
      select * from unnest($3::int[], $4::bigint[], $5::bigint[], $6::bigint[], $7::int[], $18::bigint[])
        as h (id, base_offset, next_offset, offsets, length, max_timestamp)
    ), held as materialized (
      -- The snapshot has the current ends. The caller has seen the earlier entries leave the journal, and
      -- these are locked.
      select id, base_offset, next_offset, length, max_timestamp,
        (partition_end(id)).next_offset = base_offset and next_offset - base_offset = offsets as follows
      from heads where (id in (select lock_partitions($3::int[]) from found where whole)) is true
    ), outcome as materialized (
      select case when not (select whole from found) then 'changed'
                  when exists (select from held where not follows) then 'broken' else 'done' end as outcome
    ), gone as (
      delete from journal where ${JOURNAL_RANGE} and (select outcome from outcome) = 'done'
    ), started as (
      -- A writer's commits are serialized, so this snapshot has all entries before the materialized ones.
      update journal_starts s set turn = greatest(s.turn, ($2::bigint[])[cardinality($2::bigint[])] + 1)
      where s.writer = $1::uuid and s.turn >= (select journal_start($1::uuid)) and (select outcome from outcome) = 'done'
        and (select count(*) from journal where writer = $1::uuid and turn >= (select journal_start($1::uuid)) and turn < ($2::bigint[])[1]) = 0
    ), accepted as materialized (
      select * from held where (select outcome from outcome) = 'done'
    ), moved as materialized (
      -- This runs for every partition, because the next step reads all of its rows.
      select a.id, e.next_offset, e.max_timestamp, e.total_bytes % $19::bigint < a.length as is_indexed
      from accepted a, advance_end(a.id, a.base_offset, a.next_offset, a.length, a.max_timestamp) e
    ), indexed as (
      insert into time_index (partition_id, next_offset, max_timestamp)
      select id, next_offset, max_timestamp from moved where is_indexed
    ), used as (
      update objects set state = 'used', since = now(),
        size = (select coalesce(sum(length), 0) from unnest($12::uuid[], $14::int[]) as r (object_id, length) where object_id = objects.id)
      where id in (select id from intents) and (select outcome from outcome) = 'done'
    ), stored as (
      insert into batches (partition_id, base_offset, next_offset, max_timestamp, object_id, position, length, bytes, parts, level)
      select id, base_offset, next_offset, max_timestamp, object_id, case when object_id is null then 0 else position end, length,
             case when object_id is null then substring($15::bytea from position + 1 for length) end, decode(parts, 'hex'), level
      from unnest($8::int[], $9::bigint[], $10::bigint[], $11::bigint[], $12::uuid[], $13::int[], $14::int[], $16::text[], $20::int[])
        as r (id, base_offset, next_offset, max_timestamp, object_id, position, length, parts, level)
      where (id in (select id from held)) is true and (select outcome from outcome) = 'done'
    )
    select outcome from outcome`,
};

/**
 * Selects the rows of log $1, starting with the row that contains offset $2. Rows are contiguous, so an index
 * lookup finds the first one.
 */
const fromOffset = (logId: string, offset: string): string => `
        partition_id = ${logId} and next_offset > ${offset} and base_offset >= coalesce(
          (select max(base_offset) from batches where partition_id = ${logId} and base_offset <= ${offset}), 0)`;

const FROM_OFFSET = fromOffset('$1::int', '$2::bigint');

/**
 * Per request: $1 log ID, $2 offset, $3 row limit, $4 size limit, $5 size limit for inline rows. `request` is
 * the 1-based index of the request that a result row belongs to. After $6 inline bytes of all requests
 * together, the inline rows have no bytes.
 */
export const ROWS: Statement = {
  name: 'log_rows',
  text: `
    select r.request, base_offset, next_offset, max_timestamp, object_id, position, length,
      case when coalesce(sum(length) filter (where object_id is null) over all_earlier, 0) < $6::bigint then encode(bytes, 'base64') end as bytes,
      level, parts
    from unnest($1::int[], $2::bigint[], $3::int[], $4::bigint[], $5::bigint[])
      with ordinality as r(log_id, from_offset, max_rows, max_bytes, max_inline_bytes, request)
    cross join lateral (
      select b.*, sum(length) over earlier as before, sum(length) filter (where object_id is null) over earlier as inline_before
      from (
        select base_offset, next_offset, max_timestamp, object_id, position, length, bytes, level, parts
        from batches
        where ${fromOffset('r.log_id', 'r.from_offset')}
        order by base_offset
        limit r.max_rows
      ) b
      window earlier as (order by base_offset rows between unbounded preceding and 1 preceding)
    ) near
    where coalesce(before, 0) < r.max_bytes and coalesce(inline_before, 0) < r.max_inline_bytes
    window all_earlier as (order by r.request, base_offset rows between unbounded preceding and 1 preceding)
    order by r.request, base_offset`,
};

/**
 * Saves producer snapshots and aborted transactions.
 * - Per snapshot: $1 log ID, $2 offset, $3 epochs, $4 and $5 position and length of its content in $6 (null
 *   length if none).
 * - Per aborted transaction: $7 log ID, $8 marker offset, $9 first offset, $10 producer ID, $11 last stable
 *   offset.
 *
 * Aborted transactions below the existing snapshot are skipped. They were saved with that snapshot, and
 * compaction may have removed them since.
 */
export const SAVE_SNAPSHOTS: Statement = {
  name: 'log_snapshots',
  text: `
    with marked as (
      insert into aborted_transactions (partition_id, last_offset, first_offset, producer_id, last_stable_offset)
      select * from unnest($7::int[], $8::bigint[], $9::bigint[], $10::bigint[], $11::bigint[]) as a (id, last_offset)
      where a.last_offset >= coalesce(snapshot_offset(a.id), 0)
      on conflict do nothing
    )
    select save_snapshot(id, next_offset, epochs, substring($6::bytea from position + 1 for length))
    from unnest($1::int[], $2::bigint[], $3::text[], $4::int[], $5::int[]) as n (id, next_offset, epochs, position, length)
    order by id`,
};

/** $1 log ID, [$2, $3) range of marker offsets, $4 end offset of the read. */
export const ABORTED: Statement = {
  name: 'log_aborted',
  text: `
    select last_offset, first_offset, producer_id, last_stable_offset
    from aborted_transactions
    where partition_id = $1::int and last_offset >= $2::bigint and last_offset < $3::bigint and last_offset <= coalesce(
      (select min(last_offset) from aborted_transactions
       where partition_id = $1::int and last_offset >= $2::bigint and last_stable_offset >= $4::bigint), $3::bigint)
    order by last_offset`,
};

const SPAN = 'base_offset, next_offset, max_timestamp, length, level';

/** $1 log ID, $2 offset, $3 row limit. */
export const SPANS: Statement = {
  name: 'log_spans',
  text: `
    select ${SPAN} from batches
    where ${FROM_OFFSET}
    order by base_offset
    limit $3::int`,
};

/**
 * $1 log ID, $2 offset, $3 timestamp, $4 row limit. Returns the first row that reaches the timestamp, or else
 * the row at the limit. The search starts at the last entry of the time index below the timestamp.
 */
export const FIND_BY_TIMESTAMP: Statement = {
  name: 'log_find_time',
  text: `
    with start as materialized (
      select greatest($2::bigint, (
        select next_offset from time_index where partition_id = $1::int and max_timestamp < $3::bigint
        order by max_timestamp desc, next_offset desc limit 1)) as at
    )
    select ${SPAN} from (
      select ${SPAN}, row_number() over (order by base_offset rows unbounded preceding) as number from batches
      where ${fromOffset('$1::int', '(select at from start)')}
      order by base_offset
      limit $4::int
    ) page
    where max_timestamp >= $3::bigint or number = $4::int
    order by base_offset
    limit 1`,
};

/** $1 log ID. The record with this timestamp may have been deleted. */
export const MAX_TIMESTAMP: Statement = {
  name: 'log_max_time',
  text: `select max_timestamp from partition_end($1::int) where partition_id is not null`,
};

const prunePage = (table: string, offset: string): string => `
      delete from ${table} where ctid = any (array(
        select ctid from ${table} where partition_id = $1::int and ${offset} < (select start_offset from held)
        order by ${offset} limit $4::int))
      returning 1`;

/**
 * Deletes aborted transactions and time index entries before the current start offset. $1 to $3 as in
 * MOVE_START, $4 row limit. Returns no row if MOVE_START would return none. It runs before MOVE_START and
 * not after it, because a fetch that has just read the deleted rows still needs their transactions.
 */
export const PRUNE_INDEXES: Statement = {
  name: 'log_prune_indexes',
  text: `
    with held as materialized (
      select start_offset from partitions
      where id = $1::int and leader_epoch = $2::int and (select next_offset from partition_end($1::int)) >= $3::bigint and not deleted
      for no key update
    ), aborted as (${prunePage('aborted_transactions', 'last_offset')}
    ), times as (${prunePage('time_index', 'next_offset')}
    )
    select greatest((select count(*) from aborted), (select count(*) from times)) as count from held`,
};

/**
 * $1 log ID, $2 offset, $3 row limit, $4 size limit for inline rows. Returns where the first rows reach a
 * limit, if that is before $2.
 */
export const PAGE_END: Statement = {
  name: 'log_page_end',
  text: `select base_offset from page_end($1::int, $2::bigint, $3::int, $4::int) as base_offset`,
};

/**
 * $1 log ID, $2 leader epoch, $3 new start offset. Deletes any rows below $3, even if the start offset is
 * unchanged. `rows_from` advances only to the first row before the deletion, because a concurrent merge can
 * replace that row with one that this statement does not see.
 */
export const MOVE_START: Statement = {
  name: 'log_move_start',
  text: `
    with held as materialized (
      select id, erased_bytes, rows_from from partitions
      where id = $1::int and leader_epoch = $2::int and (select next_offset from partition_end($1::int)) >= $3::bigint and not deleted
      for no key update
    ), gone as (
      delete from batches b using held
      where b.partition_id = held.id and b.base_offset >= held.rows_from and b.base_offset < $3::bigint and b.next_offset <= $3::bigint
      returning b.length
    ), freed as materialized (
      select coalesce(sum(length), 0) + (select erased_bytes from held) as bytes from gone
    )
    update partitions p set start_offset = greatest(p.start_offset, $3::bigint), erased_bytes = 0,
      removed_bytes = p.removed_bytes + freed.bytes, freed_bytes = p.freed_bytes + freed.bytes,
      rows_from = greatest(held.rows_from,
        least($3::bigint, (select min(base_offset) from batches where partition_id = held.id and base_offset >= held.rows_from)))
    from held, freed
    where p.id = held.id
    returning p.start_offset, p.freed_bytes`,
};
