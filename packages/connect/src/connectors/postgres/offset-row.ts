// A partition's row in the offsets table of the PostgreSQL sinks: its next offset, and its history.
//
// Invariants:
// - The row is updated only if it still has the values that this writer has read or written.
// - A table of an older version works even if the user may not add the column `history` to it.

import type { TopicPartition } from '@moldau/client';
import { sqlState } from '@moldau/postgres';
import { RewindError } from '../../connector.ts';
import type { PostgresDatabase, Query } from './postgres-database.ts';
import { quoteTable, runDdl, tableExists } from './table-definition.ts';

export interface StoredOffset {
  readonly next: number;
  readonly history: string | undefined;
}

const INSUFFICIENT_PRIVILEGE = '42501';
const WHERE_PARTITION = 'where connector = $1 and topic = $2 and "partition" = $3';

export class OffsetRow {
  readonly #table: string;
  readonly #id: readonly [connector: string, topic: string, partition: number];
  #hasHistory = false;
  #stored: StoredOffset = { next: 0, history: undefined };

  constructor(table: string, connector: string, { topic, partition }: TopicPartition) {
    this.#table = quoteTable(table);
    this.#id = [connector, topic, partition];
  }

  get stored(): StoredOffset {
    return this.#stored;
  }

  /** Reads the row. Creates the row, the table and its column `history` if they are missing. */
  async open(query: Query, onHistoryDisabled: (reason: string) => void): Promise<void> {
    const table = this.#table;
    if (!(await tableExists(query, table)))
      await runDdl(
        query,
        `create table if not exists ${table} (connector text, topic text, "partition" int, next bigint not null, history text, primary key (connector, topic, "partition"))`,
      );
    const { rows } = await query<{ next: string; history?: string | null }>(
      `insert into ${table} as t (connector, topic, "partition", next) values ($1, $2, $3, 0) on conflict (connector, topic, "partition") do update set next = t.next returning t.*`,
      this.#id,
    );
    const { next, history } = rows[0]!;
    this.#stored = { next: Number(next), history: history ?? undefined };
    this.#hasHistory = history !== undefined || (await this.#addHistoryColumn(query, onHistoryDisabled));
  }

  /**
   * Updates the row within the transaction, and returns true. If an earlier attempt was committed but its
   * response was lost, rolls back and returns false.
   *
   * @throws RewindError if another worker has changed the row
   */
  async advance(query: Query, to: StoredOffset): Promise<boolean> {
    const from = this.#stored;
    const { rowCount } = this.#hasHistory
      ? await query(
          `update ${this.#table} set next = $4, history = $6 ${WHERE_PARTITION} and next = $5 and history is not distinct from $7`,
          [...this.#id, to.next, from.next, to.history ?? null, from.history ?? null],
        )
      : await query(`update ${this.#table} set next = $4 ${WHERE_PARTITION} and next = $5`, [
          ...this.#id,
          to.next,
          from.next,
        ]);
    if (rowCount !== 0) return true;
    const { rows } = await query<{ next: string; history?: string | null }>(
      `select * from ${this.#table} ${WHERE_PARTITION}`,
      this.#id,
    );
    await query('rollback');
    const hasSameHistory = !this.#hasHistory || (rows[0]?.history ?? undefined) === to.history;
    if (Number(rows[0]?.next) === to.next && hasSameHistory) return false;
    throw new RewindError('Another worker has written records of this partition.');
  }

  onCommitted(stored: StoredOffset): void {
    this.#stored = stored;
  }

  async #addHistoryColumn(query: Query, onDenied: (reason: string) => void): Promise<boolean> {
    const statement = `alter table ${this.#table} add column if not exists history text`;
    try {
      await runDdl(query, statement);
      return true;
    } catch (error) {
      if (sqlState((error as Error).cause) !== INSUFFICIENT_PRIVILEGE) throw error;
      onDenied(`The user may not alter the offsets table. As its owner, run: ${statement}`);
      return false;
    }
  }
}

/**
 * Sets the connector's stored offsets to 0, for `partitions` or else for all. The histories stay, so that a
 * record that is written again gets the same unique offset.
 */
export async function resetStoredOffsets(
  database: PostgresDatabase,
  table: string,
  connector: string,
  partitions: readonly TopicPartition[] | undefined,
): Promise<void> {
  const quoted = quoteTable(table);
  await database.use(async (query) => {
    if (!(await tableExists(query, quoted))) return;
    await query(
      `update ${quoted} set next = 0 where connector = $1 and ($2::json is null or (topic, "partition") in (select topic, "partition" from json_populate_recordset(null::${quoted}, $2)))`,
      [connector, partitions === undefined ? null : JSON.stringify(partitions)],
    );
  });
}
