// The database interface for background maintenance: merging small rows, compaction and garbage collection. A
// row of the `batches` table covers consecutive batches of one partition. Its bytes are either stored in the
// row ("inline") or in an object in object storage.
//
// The `objects` table tracks the state of each object. An 'intent' is the reservation of an object ID before
// its upload. 'doomed' means marked for deletion.
//
//   'intent' --never committed--> 'doomed' --deleted--> 'removed' --deleted again an hour later--> no row
//   'used'   --unreferenced-----> 'doomed'
//
// Invariants:
// - Rows are replaced atomically, and only by the partition's leader. A merged row never replaces a compacted
//   row.
// - An object is marked for deletion only when no commit can reference it. Either its intent has expired, or
//   all rows that referenced it are deleted. References are created only by the commit that changes 'intent'
//   to 'used'.
// - A reader that found a row just before the row was deleted has a grace period to read the object.
import { InternalLimit } from '@moldau/primitives';
import { type Database, DatabaseError, type Statement } from '../../postgres/database.ts';
import type { OwnedPartition, RowLevel, RowLocation, Span } from '../sequencer/sequencer.ts';

/** The number of already merged rows that `listUnmerged` includes before the first unmerged row. */
export const MERGED_LOOKBACK = new InternalLimit('cluster.merged-lookback', 16);
/** The maximum number of rows per partition that `listUnmerged` returns. */
export const MAX_UNMERGED = new InternalLimit('cluster.unmerged-rows', 1000, [3, 20]);

/** Selects the rows of a partition that start at or after `fromOffset`. */
export interface RowQuery {
  readonly logId: number;
  readonly fromOffset: number;
}

/** The database operations for background maintenance. Every method can reject with a DatabaseError. */
export interface Maintenance {
  /**
   * Returns the unmerged rows of the partitions and a few preceding merged rows, sorted by log ID and offset.
   */
  listUnmerged(partitions: readonly RowQuery[]): Promise<readonly UnmergedRow[]>;
  /**
   * Returns the bytes of the requested inline rows, in request order. Rows that no longer exist or are no
   * longer inline are omitted.
   */
  inlineBytes(
    rows: readonly { readonly logId: number; readonly baseOffset: number }[],
  ): Promise<readonly Uint8Array[]>;
  /**
   * For each partition in the replacement, replaces a range of consecutive rows with one new row. Safe to
   * retry.
   */
  replace(replacement: Replacement): Promise<ReplaceOutcome>;
  /** Marks expired intents and unreferenced objects for deletion. Returns the number of objects marked. */
  markForDeletion(limits: GcLimits): Promise<number>;
  /**
   * Returns the IDs of objects that are due to be deleted from object storage.
   *
   * @param nowMs the caller's current time, in ms since the Unix epoch. An object's grace period must have
   *   ended according to both this time and the database's clock.
   */
  listDeletable(limits: GcLimits, nowMs: number): Promise<readonly string[]>;
  /**
   * Records that the objects were deleted from object storage. Each object is deleted twice (see
   * `GcLimits.redeleteMs`). After the second deletion, its entry in the `objects` table is dropped.
   */
  markRemoved(objects: readonly string[], limits: GcLimits): Promise<void>;
  /** Deletes up to `maxRows` rows of deleted topics. Returns false if there were none. */
  purge(maxRows: number): Promise<boolean>;
  /**
   * Returns the log IDs of deleted partitions that have no rows left. An in-flight merge can still add a row
   * to such a partition.
   */
  listPurged(): Promise<readonly number[]>;
  /**
   * Drops deleted partitions from the `partitions` table, along with their snapshots and aborted
   * transactions. Pass only partitions that have stayed empty since the previous garbage collection.
   */
  dropPartitions(partitions: readonly number[]): Promise<void>;
}

export interface UnmergedRow extends Span {
  readonly logId: number;
  readonly object: string | undefined;
  readonly position: number;
}

export interface Replacement {
  readonly rows: readonly ReplacingRow[];
  /** The bytes of the inline rows. */
  readonly inline: readonly Uint8Array[];
  /**
   * The ID of the object that holds the bytes of the rows that are not inline, if there are any. The ID must
   * be reserved.
   */
  readonly object: string | undefined;
  /**
   * The offsets of the abort markers that consumers still need. Set only by compaction, which covers a single
   * partition.
   */
  readonly abortMarkers?: readonly number[];
}

export interface ReplacingRow extends OwnedPartition, Span, RowLocation {
  /** The expected number of existing rows in this row's offset range. */
  readonly replaces: number;
  readonly parts: Uint8Array | undefined;
}

/**
 * The result of `Maintenance.replace`:
 * - `done`: the rows were replaced, except in partitions whose leader has changed.
 * - `lost`: the object's reservation is no longer valid, or the rows have changed. Nothing was replaced.
 */
export type ReplaceOutcome = 'done' | 'lost';

export interface GcLimits {
  /** An object that is still uncommitted this long after its reservation is marked for deletion. */
  readonly intentMs: number;
  /**
   * The grace period, which applies twice. An unreferenced object is marked for deletion no sooner than this
   * long after its commit. It is deleted no sooner than this long after it was marked.
   */
  readonly graceMs: number;
  /**
   * The delay after which a deleted object is deleted a second time, in case a late upload has recreated it.
   */
  readonly redeleteMs: number;
}

/** The maximum number of objects that `listDeletable` returns. */
export const MAX_OBJECTS = new InternalLimit('cluster.deletable-objects', 1000);

/** $1: log IDs. $2: each partition's `fromOffset`. $3: MERGED_LOOKBACK. $4: MAX_UNMERGED. */
const UNMERGED: Statement = {
  name: 'log_unmerged',
  text: `
    select b.partition_id, b.base_offset, b.next_offset, b.max_timestamp, b.length, b.object_id, b.position, b.level
    from unnest($1::int[], $2::bigint[]) as asked (id, from_offset), lateral (
      select partition_id, base_offset, next_offset, max_timestamp, length, object_id, position, level
      from batches
      where partition_id = asked.id and base_offset >= coalesce((
        select base_offset from batches where partition_id = asked.id and base_offset >= asked.from_offset and level > 0
        order by base_offset desc offset $3::int - 1 limit 1), asked.from_offset)
      order by base_offset
      limit $4::int
    ) b
    order by b.partition_id, b.base_offset`,
};

/** $1: log IDs. $2: base offsets. */
const INLINE_BYTES: Statement = {
  name: 'log_inline_bytes',
  text: `
    select asked.ordinality, encode(b.bytes, 'base64') as bytes
    from unnest($1::int[], $2::bigint[]) with ordinality as asked (partition_id, base_offset)
    join batches b using (partition_id, base_offset)
    where b.bytes is not null
    order by asked.ordinality`,
};

/**
 * A merge does not change the batches, so it stays correct even if leadership moves during the merge,
 * provided that the old rows still exist. The statement therefore takes only a `key share` lock on the
 * partition, which does not block commits.
 */
const MERGE: Statement = { name: 'log_merge', text: buildReplaceSql('key share', '') };

/**
 * Compaction changes the batches, and the aborted transactions that consumers need. The statement therefore
 * takes a stronger lock than MERGE does, which blocks leader changes. $16: the offsets of the surviving abort
 * markers.
 */
const COMPACT: Statement = {
  name: 'log_compact',
  text: buildReplaceSql(
    'no key update',
    `, resized as (
      update partitions p set bytes = p.bytes - counted.bytes + wanted.length
      from wanted join counted using (id)
      where p.id = wanted.id
    ), told as (
      delete from aborted_transactions a using held join wanted using (id)
      where a.partition_id = held.id and a.last_offset >= wanted.base_offset and a.last_offset < wanted.next_offset
        and a.last_offset <> all ($16::bigint[])
    )`,
  ),
};

/**
 * Marks objects for deletion. $1: the minimum age of intents, in ms. $2: the minimum age of used objects, in
 * ms. All references to an object are created by the commit that marks it as used, so no reference can appear
 * later.
 */
const MARK_FOR_DELETION: Statement = {
  name: 'log_doom',
  text: `
    with doomed as (
      update objects set state = 'doomed', since = now()
      where id in (
        select id from objects
        where state = 'intent' and since < now() - $1::float8 * interval '1 millisecond'
          or state = 'used' and since < now() - $2::float8 * interval '1 millisecond'
            and not exists (select from batches where object_id = objects.id)
            and id not in (select unnest(journal.objects) from journal where journal.objects <> '{}')
        order by id
        for update skip locked
      ) and state in ('intent', 'used')
      returning 1
    )
    select count(*) as count from doomed`,
};

/** $1: `graceMs`. $2: `redeleteMs`. $3: the caller's time, in ms since the Unix epoch. $4: MAX_OBJECTS. */
const LIST_DELETABLE: Statement = {
  name: 'log_doomed',
  text: `
    select id from objects
    where state = 'doomed'
        and since < least(now(), to_timestamp($3::float8 / 1000)) - $1::float8 * interval '1 millisecond'
      or state = 'removed' and since < now() - $2::float8 * interval '1 millisecond'
    limit $4::int`,
};

/**
 * $1: object IDs. $2: the minimum time since the first deletion, in ms. The minimum prevents a late or
 * repeated statement from being counted as the second deletion.
 */
const MARK_REMOVED: Statement = {
  name: 'log_removed',
  text: `
    with twice as (
      delete from objects where id = any ($1::uuid[]) and state = 'removed'
        and since < now() - $2::float8 * interval '1 millisecond'
    )
    update objects set state = 'removed', since = now() where id = any ($1::uuid[]) and state = 'doomed'`,
};

/** $1: the maximum number of rows to delete. */
const PURGE: Statement = {
  name: 'log_purge',
  text: `
    with rows as (
      delete from batches where (partition_id, base_offset) in (
        select b.partition_id, b.base_offset from partitions p join batches b on b.partition_id = p.id where p.deleted limit $1::int
      )
      returning 1
    )
    select count(*) as count from rows`,
};

const LIST_PURGED: Statement = {
  name: 'log_emptied',
  text: `select id from partitions p where deleted and not exists (select from batches where partition_id = p.id)`,
};

/** $1: log IDs. */
const DROP_PARTITIONS: Statement = {
  name: 'log_forget',
  text: `
    with gone as (
      delete from partitions where id = any ($1::int[]) and deleted returning id
    ), snapshots_gone as (
      delete from snapshots where partition_id in (select id from gone)
    )
    delete from aborted_transactions where partition_id in (select id from gone)`,
};

/** SQLSTATE for division by zero, which the replace statements raise if the rows have changed. */
const ROWS_CHANGED = '22012';

interface UnmergedDatabaseRow {
  readonly partition_id: number;
  readonly base_offset: number;
  readonly next_offset: number;
  readonly max_timestamp: number;
  readonly length: number;
  readonly object_id: string | null;
  readonly position: number;
  readonly level: RowLevel;
}

/**
 * The PostgreSQL implementation of storage maintenance. Each statement locks rows before it checks them, and
 * fails atomically if they differ from what the caller expects.
 */
export class PostgresMaintenance implements Maintenance {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  async listUnmerged(partitions: readonly RowQuery[]): Promise<readonly UnmergedRow[]> {
    const rows = await this.#database.query<UnmergedDatabaseRow>(UNMERGED, [
      partitions.map(({ logId }) => logId),
      partitions.map(({ fromOffset }) => fromOffset),
      MERGED_LOOKBACK.value,
      MAX_UNMERGED.value,
    ]);
    return rows.map((row) => ({
      logId: row.partition_id,
      baseOffset: row.base_offset,
      nextOffset: row.next_offset,
      maxTimestamp: row.max_timestamp,
      length: row.length,
      object: row.object_id ?? undefined,
      position: row.position,
      level: row.level,
    }));
  }

  async inlineBytes(
    rows: readonly { readonly logId: number; readonly baseOffset: number }[],
  ): Promise<readonly Uint8Array[]> {
    const found = await this.#database.query<{ bytes: string }>(INLINE_BYTES, [
      rows.map(({ logId }) => logId),
      rows.map(({ baseOffset }) => baseOffset),
    ]);
    return found.map(({ bytes }) => Buffer.from(bytes, 'base64'));
  }

  async replace({ rows, inline, object, abortMarkers }: Replacement): Promise<ReplaceOutcome> {
    let end = 0;
    const partsAt = rows.map(({ parts }) => (end += parts?.length ?? 0) - (parts?.length ?? 0));
    try {
      const [result] = await this.#database.query<{ intents: number }>(
        abortMarkers === undefined ? MERGE : COMPACT,
        [
          rows.map(({ logId }) => logId),
          rows.map(({ leaderEpoch }) => leaderEpoch),
          rows.map(({ baseOffset }) => baseOffset),
          rows.map(({ nextOffset }) => nextOffset),
          rows.map(({ replaces }) => replaces),
          rows.map(({ maxTimestamp }) => maxTimestamp),
          rows.map((row) => row.object ?? null),
          rows.map(({ position }) => position),
          rows.map(({ length }) => length),
          partsAt,
          rows.map(({ parts }) => parts?.length ?? null),
          object === undefined ? [] : [object],
          Buffer.concat(inline),
          Buffer.concat(rows.flatMap(({ parts }) => parts ?? [])),
          rows.map(({ level }) => level),
          ...(abortMarkers === undefined ? [] : [abortMarkers]),
        ],
      );
      return object !== undefined && result?.intents === 0 ? 'lost' : 'done';
    } catch (error) {
      if (error instanceof DatabaseError && error.sqlState === ROWS_CHANGED) return 'lost';
      throw error;
    }
  }

  async markForDeletion({ intentMs, graceMs }: GcLimits): Promise<number> {
    const [result] = await this.#database.query<{ count: number }>(MARK_FOR_DELETION, [intentMs, graceMs]);
    return result?.count ?? 0;
  }

  async listDeletable({ graceMs, redeleteMs }: GcLimits, nowMs: number): Promise<readonly string[]> {
    const rows = await this.#database.query<{ id: string }>(LIST_DELETABLE, [
      graceMs,
      redeleteMs,
      nowMs,
      MAX_OBJECTS.value,
    ]);
    return rows.map(({ id }) => id);
  }

  async markRemoved(objects: readonly string[], { redeleteMs }: GcLimits): Promise<void> {
    await this.#database.query(MARK_REMOVED, [objects, redeleteMs]);
  }

  async purge(maxRows: number): Promise<boolean> {
    const [result] = await this.#database.query<{ count: number }>(PURGE, [maxRows]);
    return (result?.count ?? 0) > 0;
  }

  async listPurged(): Promise<readonly number[]> {
    return (await this.#database.query<{ id: number }>(LIST_PURGED)).map(({ id }) => id);
  }

  async dropPartitions(partitions: readonly number[]): Promise<void> {
    await this.#database.query(DROP_PARTITIONS, [partitions]);
  }
}

/**
 * Builds a statement that replaces rows. If the number of old rows is not as expected, the statement
 * deliberately divides by zero, which rolls it back.
 *
 * Arrays with one element per new row: $1 log ID, $2 leader epoch, $3 base offset, $4 next offset, $5 number
 * of rows replaced, $6 max timestamp, $7 object, $8 position, $9 length, $10 and $11 position and length of
 * the row's sparse index in $14 (null length if it has none), $15 level.
 *
 * Shared by all rows: $12 all objects, $13 the inline bytes, $14 the concatenated sparse indexes
 * (row-parts.ts).
 */
function buildReplaceSql(lock: string, extraClauses: string): string {
  return `
    with wanted as materialized (
      select * from unnest($1::int[], $2::int[], $3::bigint[], $4::bigint[], $5::int[], $6::bigint[], $7::uuid[], $8::int[], $9::int[],
          $10::int[], $11::int[], $15::int[])
        as w (id, leader_epoch, base_offset, next_offset, replaces, max_timestamp, object_id, position, length, parts_at, parts_length, level)
    ), intents as materialized (
      select id from objects where id = any ($12::uuid[]) and state = 'intent' for update
    ), held as materialized (
      select p.id
      from wanted join partitions p using (id)
      where (select count(*) from intents) = cardinality($12::uuid[])
        and p.leader_epoch = wanted.leader_epoch and not p.deleted
      order by p.id
      for ${lock} of p
    ), gone as (
      delete from batches b using held join wanted using (id)
      where b.partition_id = held.id and b.base_offset >= wanted.base_offset and b.base_offset < wanted.next_offset
        and b.next_offset <= wanted.next_offset and b.level <= wanted.level
      returning b.partition_id, b.length
    ), counted as materialized (
      select partition_id as id, count(*) as found, sum(length) as bytes from gone group by partition_id
    ), used as (
      update objects set state = 'used', since = now()
      where id in (select id from intents) and exists (select from held)
    )${extraClauses}, stored as (
      insert into batches (partition_id, base_offset, next_offset, max_timestamp, object_id, position, length, bytes, level, parts)
      select id, base_offset, next_offset, max_timestamp, object_id, case when object_id is null then 0 else position end,
             length / (coalesce(found, 0) = replaces)::int,
             case when object_id is null then substring($13::bytea from position + 1 for length) end,
             level,
             case when parts_length is not null then substring($14::bytea from parts_at + 1 for parts_length) end
      from held join wanted using (id) left join counted using (id)
    )
    select count(*) as intents from intents`;
}
