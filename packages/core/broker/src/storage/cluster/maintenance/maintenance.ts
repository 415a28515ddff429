// The database interface for background maintenance: merging small rows, compaction and garbage collection. A
// row of the `batches` table covers consecutive batches of one partition. Its bytes are either stored in the
// row ("inline") or in an object in object storage.
//
// Invariants:
// - Rows are replaced atomically, and only by the partition's leader. A merged row never replaces a compacted
//   row.
import { InternalLimit } from '@moldau/primitives';
import { type Database, DatabaseError, type Statement } from '../../postgres/database.ts';
import type { OwnedPartition, RowLevel, RowLocation, Span } from '../sequencer/sequencer.ts';
import { lockIntents } from '../sequencer/statements.ts';
import { type GarbageTables, PostgresGarbageTables } from './garbage-tables.ts';

/** The maximum number of rows per partition that `listLastRows` returns. */
export const MAX_LAST_ROWS = new InternalLimit('cluster.merged-lookback', 256);

/** Selects the rows of a partition that start at or after `fromOffset`. */
export interface RowQuery {
  readonly logId: number;
  readonly fromOffset: number;
}

export interface FirstRowsQuery extends RowQuery {
  readonly maxRows: number;
}

export interface LastRowsQuery extends RowQuery {
  readonly beforeOffset: number;
}

/** Describes the rows of a partition that follow its last merged or compacted row. */
export interface UnmergedTotals {
  /** The offset at which the rows start. Equal to `endOffset` if there are none. */
  readonly firstOffset: number;
  /** The materialized end offset of the partition. */
  readonly endOffset: number;
  readonly rows: number;
  readonly bytes: number;
  /** The part of `bytes` that is stored in PostgreSQL. */
  readonly inlineBytes: number;
}

/** The database operations for background maintenance. Every method can reject with a DatabaseError. */
export interface Maintenance extends GarbageTables {
  /** Returns one element per query, in request order. */
  measureUnmerged(partitions: readonly RowQuery[]): Promise<readonly UnmergedTotals[]>;
  /** Returns the first rows that each query selects, sorted by log ID and offset. */
  listRows(partitions: readonly FirstRowsQuery[]): Promise<readonly UnmergedRow[]>;
  /** Returns the last MAX_LAST_ROWS rows that each query selects, sorted by log ID and offset. */
  listLastRows(partitions: readonly LastRowsQuery[]): Promise<readonly UnmergedRow[]>;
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
  /** Their expected total size, which differs if erasure has trimmed the first one. Default: `length`. */
  readonly replacesBytes?: number;
  readonly parts: Uint8Array | undefined;
}

/**
 * The result of `Maintenance.replace`:
 * - `done`: the rows were replaced, except in partitions whose leader has changed.
 * - `lost`: the object's reservation is no longer valid, or the rows have changed. Nothing was replaced.
 */
export type ReplaceOutcome = 'done' | 'lost';

/** $1: log IDs. $2: each partition's `fromOffset`. */
const MEASURE_UNMERGED: Statement = {
  name: 'log_unmerged',
  text: `
    select coalesce(b.first_offset, p.next_offset, 0) as "firstOffset", coalesce(p.next_offset, 0) as "endOffset",
           b.rows, coalesce(b.bytes, 0) as bytes, coalesce(b.inline_bytes, 0) as "inlineBytes"
    from unnest($1::int[], $2::bigint[]) with ordinality as asked (id, from_offset)
    left join newest_partitions($1::int[]) p using (id), lateral (
      select min(base_offset) as first_offset, count(*) as rows, sum(length) as bytes,
             sum(length) filter (where object_id is null) as inline_bytes
      from batches
      where partition_id = asked.id and base_offset >= coalesce((
        select next_offset from batches where partition_id = asked.id and base_offset >= asked.from_offset and level > 0
        order by base_offset desc limit 1), asked.from_offset)
    ) b
    order by asked.ordinality`,
};

/** $1: log IDs. $2: each partition's `fromOffset`. $3: each partition's `maxRows`. */
const LIST_ROWS: Statement = {
  name: 'log_first_rows',
  text: `
    select b.* from unnest($1::int[], $2::bigint[], $3::int[]) as asked (id, from_offset, max_rows), lateral (
      select partition_id, base_offset, next_offset, max_timestamp, length, object_id, position, level
      from batches where partition_id = asked.id and base_offset >= asked.from_offset
      order by base_offset limit asked.max_rows
    ) b
    order by b.partition_id, b.base_offset`,
};

/** $1: log IDs. $2: each partition's `fromOffset`. $3: each partition's `beforeOffset`. $4: MAX_LAST_ROWS. */
const LIST_LAST_ROWS: Statement = {
  name: 'log_last_rows',
  text: `
    select b.* from unnest($1::int[], $2::bigint[], $3::bigint[]) as asked (id, from_offset, before_offset), lateral (
      select partition_id, base_offset, next_offset, max_timestamp, length, object_id, position, level
      from batches where partition_id = asked.id and base_offset >= asked.from_offset and base_offset < asked.before_offset
      order by base_offset desc limit $4::int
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
 * takes a stronger lock than MERGE does, which blocks leader changes. $17: the offsets of the surviving abort
 * markers.
 */
const COMPACT: Statement = {
  name: 'log_compact',
  text: buildReplaceSql(
    'no key update',
    `, resized as (
      update partitions p set removed_bytes = p.removed_bytes + counted.bytes - wanted.length
      from wanted join counted using (id)
      where p.id = wanted.id
    ), told as (
      delete from aborted_transactions a using held join wanted using (id)
      where a.partition_id = held.id and a.last_offset >= wanted.base_offset and a.last_offset < wanted.next_offset
        and a.last_offset <> all ($17::bigint[])
    )`,
  ),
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
export class PostgresMaintenance extends PostgresGarbageTables implements Maintenance {
  readonly #database: Database;

  constructor(database: Database) {
    super(database);
    this.#database = database;
  }

  measureUnmerged(partitions: readonly RowQuery[]): Promise<readonly UnmergedTotals[]> {
    return this.#database.query<UnmergedTotals>(MEASURE_UNMERGED, [
      partitions.map(({ logId }) => logId),
      partitions.map(({ fromOffset }) => fromOffset),
    ]);
  }

  listRows(partitions: readonly FirstRowsQuery[]): Promise<readonly UnmergedRow[]> {
    return this.#list(LIST_ROWS, partitions, [partitions.map(({ maxRows }) => maxRows)]);
  }

  listLastRows(partitions: readonly LastRowsQuery[]): Promise<readonly UnmergedRow[]> {
    const beforeOffsets = partitions.map(({ beforeOffset }) => beforeOffset);
    return this.#list(LIST_LAST_ROWS, partitions, [beforeOffsets, MAX_LAST_ROWS.value]);
  }

  async #list(
    statement: Statement,
    partitions: readonly RowQuery[],
    limits: readonly (number | number[])[],
  ): Promise<readonly UnmergedRow[]> {
    const rows = await this.#database.query<UnmergedDatabaseRow>(statement, [
      partitions.map(({ logId }) => logId),
      partitions.map(({ fromOffset }) => fromOffset),
      ...limits,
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
          rows.map(({ replacesBytes, length }) => replacesBytes ?? length),
          ...(abortMarkers === undefined ? [] : [abortMarkers]),
        ],
      );
      return object !== undefined && result?.intents === 0 ? 'lost' : 'done';
    } catch (error) {
      if (error instanceof DatabaseError && error.sqlState === ROWS_CHANGED) return 'lost';
      throw error;
    }
  }
}

/**
 * Builds a statement that replaces rows. If the old rows differ in number or size, the statement
 * deliberately divides by zero, which rolls it back.
 *
 * Arrays with one element per new row: $1 log ID, $2 leader epoch, $3 base offset, $4 next offset, $5 number
 * of rows replaced, $6 max timestamp, $7 object, $8 position, $9 length, $10 and $11 position and length of
 * the row's sparse index in $14 (null length if it has none), $15 level, $16 size of the rows replaced.
 *
 * Shared by all rows: $12 all objects, $13 the inline bytes, $14 the concatenated sparse indexes
 * (row-parts.ts).
 */
function buildReplaceSql(lock: string, extraClauses: string): string {
  return `
    with wanted as materialized (
      select * from unnest($1::int[], $2::int[], $3::bigint[], $4::bigint[], $5::int[], $6::bigint[], $7::uuid[], $8::int[], $9::int[],
          $10::int[], $11::int[], $15::int[], $16::int[])
        as w (id, leader_epoch, base_offset, next_offset, replaces, max_timestamp, object_id, position, length, parts_at, parts_length, level,
          replaces_bytes)
    ), intents as materialized (
      ${lockIntents('$12')}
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
      update objects set state = 'used', since = now(), size = (select coalesce(sum(length), 0) from wanted where object_id = objects.id)
      where id in (select id from intents) and exists (select from held)
    )${extraClauses}, stored as (
      insert into batches (partition_id, base_offset, next_offset, max_timestamp, object_id, position, length, bytes, level, parts)
      select id, base_offset, next_offset, max_timestamp, object_id, case when object_id is null then 0 else position end,
             length / (coalesce(found, 0) = replaces and coalesce(counted.bytes, 0) = replaces_bytes)::int,
             case when object_id is null then substring($13::bytea from position + 1 for length) end,
             level,
             case when parts_length is not null then substring($14::bytea from parts_at + 1 for parts_length) end
      from held join wanted using (id) left join counted using (id)
    )
    select count(*) as intents from intents`;
}
