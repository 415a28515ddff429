// The statements of the PostgreSQL sequencer. Each is prepared once a connection, whatever the number of partitions: arrays carry them.
//
// Must stay true: the journal is joined with no list, nor one long list with another. It is empty one moment and has thousands of rows the next: PostgreSQL, which
// plans for what it saw last, would compare each with each. `(x in (select ...)) is true` is looked up in a hash table whatever it expects.
import type { Statement } from '../../database/database.ts';
import { ENDED_TURN } from '../../database/journal-schema.ts';

/** A connection may be dead without a word. Whoever commits waits no longer than this before he asks on another one what became of it. */
const COMMIT_LIMIT_MS = 5_000;

/** The partitions that are asked for by $2 topic ids, $3 partitions, $4 leader epochs. */
const ASKED = `
      from unnest($2::text[], $3::int[], $4::int[]) as asked (topic_id, partition, leader_epoch)
      join partitions p using (topic_id, partition, leader_epoch)
      where not p.deleted`;

/** $1 the writer, then ASKED. A partition that another process is given meanwhile is not taken from that one: `log_open` does not find it. */
export const TAKE: Statement = {
  name: 'log_take',
  text: `
    with made as (
      insert into writers (id) values ($1::uuid) on conflict do nothing
    ), found as materialized (
      select p.id, p.writer ${ASKED}
    ), owners as materialized (
      select id from writers where id in (select writer from found) order by id for no key update
    ), ended as (
      update writers set turn = ${ENDED_TURN} where id in (select id from owners)
    ), held as materialized (
      select p.id from found join partitions p using (id)
      where p.writer is not distinct from found.writer and (select count(*) from owners) >= 0
      order by p.id
      for no key update of p
    ), taken as (
      update partitions p set writer = $1::uuid from held where p.id = held.id
    )
    select exists (select from found where writer is not null) as owned`,
};

/** $1 the writer, then ASKED. */
export const OPEN: Statement = {
  name: 'log_open',
  text: `
    with held as materialized (
      select p.id ${ASKED} and p.writer = $1::uuid
      order by p.id
      for no key update of p
    ), claimed as (
      update partitions p set claim = p.claim + 1
      from held where p.id = held.id
      returning p.id, p.topic_id, p.partition, p.claim, p.start_offset, p.next_offset, p.bytes
    )
    select (select turn from writers where id = $1::uuid) as turn, claimed.*, s.next_offset as snapshot_offset, s.epochs, s.content
    from claimed left join snapshots s on s.partition_id = claimed.id`,
};

/** $1 topic ids, $2 partitions. */
export const LOOK: Statement = {
  name: 'log_look',
  text: `
    select p.id, p.topic_id, p.partition, 0 as claim, p.start_offset, p.next_offset, p.bytes,
           s.next_offset as snapshot_offset, s.epochs, s.content
    from unnest($1::text[], $2::int[]) as asked (topic_id, partition)
    join partitions p using (topic_id, partition)
    left join snapshots s on s.partition_id = p.id
    where not p.deleted`,
};

/** $1 numbers; $2 writers and $3 the turns of theirs that were seen. Where the rows of each partition end, and what its writer has committed since. */
export const FOLLOW: Statement = {
  name: 'log_follow',
  text: `
    with followed as materialized (
      select id, start_offset, next_offset, writer from partitions where id = any ($1::int[]) and not deleted
    )
    select id, start_offset, next_offset, null as writer, null as turn, null as objects, null as entries from followed
    union all
    select null, null, null, j.writer::text, j.turn, array_to_string(j.objects, ' '), encode(j.entries, 'base64')
    from (select distinct writer from followed) as f left join unnest($2::uuid[], $3::bigint[]) as seen (writer, turn) using (writer)
    cross join lateral (select * from journal where writer = f.writer and turn > coalesce(seen.turn, -1) order by turn) as j`,
};

/** Of each piece: $1 the writer, $2 the turn, $3 where it begins, $4 its length. */
export const NOTED: Statement = {
  name: 'log_noted',
  text: `
    select encode(substring(j.bytes from piece.position + 1 for piece.length), 'base64') as bytes
    from unnest($1::uuid[], $2::bigint[], $3::int[], $4::int[]) with ordinality as piece (writer, turn, position, length, number)
    cross join lateral (select bytes from journal where writer = piece.writer and turn = piece.turn limit 1) as j
    order by piece.number`,
};

/** It writes something, and changes nothing: its answer comes when the standby has all that was committed before. */
export const CONFIRM: Statement = {
  name: 'log_confirm',
  text: `select pg_logical_emit_message(true, 'moldau', '')`,
};

/** $1 the number, $2 the leader epoch. */
export const IS_LED: Statement = {
  name: 'log_is_led',
  text: `select exists (select from partitions where id = $1::int and leader_epoch = $2::int and not deleted) as led`,
};

/** $1 the writer. Whoever still commits holds its row, so that this waits for the end of it. */
export const END_TURN: Statement = {
  name: 'log_end_turn',
  limitMs: COMMIT_LIMIT_MS,
  text: `
    with made as (
      insert into writers (id) values ($1::uuid) on conflict do nothing
    )
    update writers set turn = ${ENDED_TURN} where id = $1::uuid`,
};

/** $1 the writer, $2 numbers, $3 leader epochs. */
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
    select w.turn, p.id, p.leader_epoch, coalesce(claimed.claim, p.claim) as claim, p.next_offset
    from writers w left join partitions p on p.writer = w.id and not p.deleted left join claimed on claimed.id = p.id
    where w.id = $1::uuid`,
};

/** $1 ids. */
export const RESERVE: Statement = {
  name: 'log_reserve',
  text: `insert into objects (id) select unnest($1::uuid[]) on conflict do nothing`,
};

/** $1 the writer, $2 its turn, $3 all objects, $4 the rows as journal.ts writes them, $5 the bytes that are in no object. */
export const COMMIT: Statement = {
  name: 'log_commit',
  limitMs: COMMIT_LIMIT_MS,
  text: `
    with intents as materialized (
      select id from objects where id = any ($3::uuid[]) and state = 'intent' order by id for update
    ), moved as (
      update writers set turn = turn + 1
      where id = $1::uuid and turn = $2::bigint and (select count(*) from intents) = cardinality($3::uuid[])
      returning id
    ), used as (
      update objects set state = 'used', since = now()
      where id in (select id from intents) and exists (select from moved)
    ), noted as (
      insert into journal (writer, turn, objects, entries, bytes) select id, $2::bigint, $3::uuid[], $4::bytea, $5::bytea from moved
    )
    select exists (select from moved) as done,
           (select string_agg(wanted.id::text, ' ') from unnest($3::uuid[]) as wanted (id) where wanted.id not in (select id from intents)) as lost`,
};

export const JOURNAL_ENDS: Statement = {
  name: 'log_journal_ends',
  text: `select writer, max(turn) as turn from journal group by writer`,
};

/** $1 a writer, $2 its last turn that is wanted; $3 until so many bytes are reached, where each row counts a KB more: settling takes time for each. */
export const JOURNAL: Statement = {
  name: 'log_journal',
  text: `
    with near as (
      select writer, turn, objects, entries, bytes, sum(octet_length(bytes) + 28 * octet_length(entries)) over earlier as before
      from journal where writer = $1::uuid and turn <= $2::bigint
      window earlier as (order by writer, turn rows between unbounded preceding and 1 preceding)
    )
    select writer, turn, array_to_string(objects, ' ') as objects, entries, encode(bytes, 'base64') as bytes
    from near
    where coalesce(before, 0) < $3::bigint
    order by writer, turn`,
};

const SETTLED =
  'writer = $1::uuid and turn between ($2::bigint[])[1] and ($2::bigint[])[cardinality($2::bigint[])]';

/**
 * $1 the writer and $2 its turns that are settled, in order. Of the partitions: $3 numbers, $4 and $5 where their new rows begin and end, $6 how many offsets and $7 how many
 * bytes these have. Of the rows: $8 numbers, $9 base and $10 next offsets, $11 timestamps, $12 objects, $13 positions, $14 lengths. $15 the bytes that are in
 * no object. $16 the parts of each row, in hex. $17 the object that was written for them, or none.
 */
export const SETTLE: Statement = {
  name: 'log_settle',
  text: `
    with intents as materialized (
      select id from objects where id = any ($17::uuid[]) and state = 'intent' for update
    ), places as materialized (
      select turn from journal
      where ${SETTLED} and (select count(*) from intents) = cardinality($17::uuid[])
      order by turn
      for update
    ), found as materialized (
      select array(select turn from places order by turn) = $2::bigint[] as whole
    ), heads as materialized (
      select * from unnest($3::int[], $4::bigint[], $5::bigint[], $6::bigint[], $7::int[]) as h (id, base_offset, next_offset, offsets, length)
    ), held as materialized (
      select p.id, heads.next_offset, heads.length, p.next_offset = heads.base_offset and heads.next_offset - heads.base_offset = heads.offsets as follows
      from heads join partitions p using (id)
      where not p.deleted and (select whole from found)
      order by p.id
      for no key update of p
    ), outcome as materialized (
      select case when not (select whole from found) then 'changed'
                  when exists (select from held where not follows) then 'broken' else 'done' end as outcome
    ), gone as (
      delete from journal where ${SETTLED} and (select outcome from outcome) = 'done'
    ), moved as (
      update partitions p set next_offset = held.next_offset, bytes = p.bytes + held.length
      from held
      where p.id = held.id and (select outcome from outcome) = 'done'
    ), used as (
      update objects set state = 'used', since = now() where id in (select id from intents) and (select outcome from outcome) = 'done'
    ), stored as (
      insert into batches (partition_id, base_offset, next_offset, max_timestamp, object_id, position, length, bytes, parts)
      select id, base_offset, next_offset, max_timestamp, object_id, case when object_id is null then 0 else position end, length,
             case when object_id is null then substring($15::bytea from position + 1 for length) end, decode(parts, 'hex')
      from unnest($8::int[], $9::bigint[], $10::bigint[], $11::bigint[], $12::uuid[], $13::int[], $14::int[], $16::text[])
        as r (id, base_offset, next_offset, max_timestamp, object_id, position, length, parts)
      where (id in (select id from held)) is true and (select outcome from outcome) = 'done'
    )
    select outcome from outcome`,
};

/** Rows of partition $1 from the one that holds offset $2 on. All rows lie one behind the other, so that the index leads to the first. */
const FROM_OFFSET = `
        partition_id = $1::int and next_offset > $2::bigint and base_offset >= coalesce(
          (select max(base_offset) from batches where partition_id = $1::int and base_offset <= $2::bigint), 0)`;

/** $1 the partition, $2 from which offset, $3 so many rows at most, $4 until so many bytes are reached. */
export const ROWS: Statement = {
  name: 'log_rows',
  text: `
    with near as (
      select b.*, sum(length) over (order by base_offset) - length as before
      from (
        select base_offset, next_offset, max_timestamp, object_id, position, length, bytes, level, parts
        from batches
        where ${FROM_OFFSET}
        order by base_offset
        limit $3::int
      ) b
    )
    select base_offset, next_offset, max_timestamp, object_id, position, length, encode(bytes, 'base64') as bytes, level, parts
    from near where before < $4::bigint
    order by base_offset`,
};

/**
 * $1 partitions, $2 offsets, $3 epochs, $4 and $5 where the contents lie in $6 (no length: there is none). Of the aborted transactions: $7 partitions, $8 markers,
 * $9 first offsets, $10 producers, $11 last stable offsets. Those below the snapshot that is there were saved with it, and compaction may have taken them away since.
 */
export const SAVE_SNAPSHOTS: Statement = {
  name: 'log_snapshots',
  text: `
    with marked as (
      insert into aborted_transactions (partition_id, last_offset, first_offset, producer_id, last_stable_offset)
      select * from unnest($7::int[], $8::bigint[], $9::bigint[], $10::bigint[], $11::bigint[]) as a (id, last_offset)
      where a.last_offset >= coalesce((select next_offset from snapshots where partition_id = a.id), 0)
      on conflict do nothing
    )
    insert into snapshots as s (partition_id, next_offset, epochs, content)
    select id, next_offset, epochs, case when length is not null then substring($6::bytea from position + 1 for length) end
    from unnest($1::int[], $2::bigint[], $3::text[], $4::int[], $5::int[]) as n (id, next_offset, epochs, position, length)
    order by id
    on conflict (partition_id) do update
      set next_offset = excluded.next_offset, epochs = excluded.epochs, content = excluded.content
      where excluded.next_offset > s.next_offset`,
};

/** $1 the partition, $2 markers from here on, $3 to before here, $4 where the reader ends. */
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

/** $1 the partition, $2 from which offset, $3 so many at most. */
export const SPANS: Statement = {
  name: 'log_spans',
  text: `
    select ${SPAN} from batches
    where ${FROM_OFFSET}
    order by base_offset
    limit $3::int`,
};

/** $1 the partition, $2 from which offset, $3 the timestamp. */
export const FIND_TIME: Statement = {
  name: 'log_find_time',
  text: `
    select ${SPAN} from batches
    where ${FROM_OFFSET} and max_timestamp >= $3::bigint
    order by base_offset
    limit 1`,
};

/** $1 the partition, $2 from which offset. */
export const FIND_LARGEST_TIME: Statement = {
  name: 'log_find_largest_time',
  text: `
    select ${SPAN} from batches
    where ${FROM_OFFSET}
    order by max_timestamp desc, base_offset
    limit 1`,
};

/**
 * $1 the partition, $2 the leader epoch, $3 the new start. Also where it began there before: the rows may have been left. Aborted transactions go one move later:
 * whoever has just read their records is still to be told of them.
 */
export const MOVE_START: Statement = {
  name: 'log_move_start',
  text: `
    with held as materialized (
      select id, start_offset as begun from partitions
      where id = $1::int and leader_epoch = $2::int and next_offset >= $3::bigint and not deleted
      for no key update
    ), gone as (
      delete from batches b using held where b.partition_id = held.id and b.base_offset < $3::bigint and b.next_offset <= $3::bigint
      returning b.length
    ), ended as (
      delete from aborted_transactions a using held where a.partition_id = held.id and a.last_offset < held.begun
    ), freed as materialized (
      select coalesce(sum(length), 0) as bytes from gone
    )
    update partitions p set start_offset = greatest(p.start_offset, $3::bigint), bytes = p.bytes - freed.bytes
    from held, freed
    where p.id = held.id
    returning p.start_offset, freed.bytes as freed_bytes`,
};
