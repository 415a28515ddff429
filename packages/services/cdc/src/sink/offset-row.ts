// A partition's row in the offsets table of the PostgreSQL sinks: its next offset, its history, and the
// replica that it has last written. In a round, its changes are deferred until the commit.
//
// Invariants:
// - The row is updated only if it still has the values that this writer has read or written.
// - An offset is never stored without its history. After a rewind, it would make the sink skip new records.

import type { TopicPartition } from '@moldau/client';
import { ConnectorFailure, type Ownership, RewindError } from '@moldau/connect/toolkit';
import { isDeepStrictEqual } from 'node:util';
import type { PostgresDatabase, Query } from '../database/postgres-database.ts';
import { findOffsetsTable, type OffsetsTable, prepareOffsetsTable } from './offsets-table.ts';
import type { DeferredOffsets, StoredOffset } from './round/deferred-offsets.ts';
import type { RoundTransaction } from './round/round-transaction.ts';
import { quoteTable, tableExists } from './table-definition.ts';

interface OffsetReset {
  readonly partitions: readonly TopicPartition[] | undefined;
  readonly getOwnership: (partition: TopicPartition) => Ownership;
}

interface Row {
  readonly next: string;
  readonly history: string | null;
}

const CHANGED_ROW = 'Another worker has written records of this partition.';
export const WHERE_PARTITION = 'where connector = $1 and topic = $2 and "partition" = $3';

export class OffsetRow {
  readonly #offsets: OffsetsTable;
  readonly #table: string;
  readonly #id: readonly [connector: string, topic: string, partition: number];
  #stored: StoredOffset = { next: 0, history: undefined };
  #ownership: Ownership | undefined;
  readonly #round: Pick<RoundTransaction, 'offsets'> | undefined;
  /** Those of the round that `#stored` belongs to. */
  #deferred: DeferredOffsets | undefined;

  constructor(
    offsets: OffsetsTable,
    { topic, partition }: TopicPartition,
    round?: Pick<RoundTransaction, 'offsets'>,
  ) {
    this.#round = round;
    this.#offsets = offsets;
    this.#table = quoteTable(offsets.name);
    this.#id = [offsets.connector, topic, partition];
  }

  get stored(): StoredOffset {
    return this.#stored;
  }

  /**
   * Returns false while the round that has written `stored` is open.
   *
   * @throws RewindError if that round was rolled back
   */
  checkCommitted(): boolean {
    if (this.#deferred?.state === 'rolled-back') throw new RewindError('The round was rolled back.');
    return this.#deferred?.state !== 'open';
  }

  /** Reads and claims the row. Creates the row and the table if they are missing. */
  async open(query: Query, ownership?: Ownership): Promise<void> {
    const table = this.#table;
    this.#ownership = ownership;
    await prepareOffsetsTable(query, this.#offsets);
    // The row stays locked, because a busy former owner would win every race for a conditional update.
    await query('begin');
    const { rows } = await query<Row>(
      `insert into ${table} as t (connector, topic, "partition", next) values ($1, $2, $3, 0) on conflict (connector, topic, "partition") do update set next = t.next returning t.*`,
      this.#id,
    );
    const { next, history } = rows[0]!;
    const claimed = ownership?.claim(history ?? undefined);
    if (claimed !== undefined) await this.#writeHistory(query, claimed);
    await query('commit');
    this.#stored = { next: Number(next), history: claimed ?? history ?? undefined };
    // The partition's previous writer can have added to the open round.
    const [, topic, partition] = this.#id;
    const change = this.#round?.offsets.get({ topic, partition });
    if (change === undefined || !isDeepStrictEqual(change.from, this.#stored)) return;
    this.#deferred = this.#round!.offsets;
    this.#stored = change.to;
  }

  /**
   * Updates the row within the transaction, and returns true. If an earlier attempt was committed but its
   * response was lost, rolls back and returns false.
   *
   * @throws RewindError if another worker has changed the row
   */
  async advance(query: Query, to: StoredOffset): Promise<boolean> {
    if (this.#round !== undefined) return true;
    const from = this.#stored;
    const { rowCount } = await query(
      `update ${this.#table} set next = $4, history = $6 ${WHERE_PARTITION} and next = $5 and history is not distinct from $7`,
      [...this.#id, to.next, from.next, to.history ?? null, from.history ?? null],
    );
    if (rowCount !== 0) return true;
    const { rows } = await query<Row>(`select * from ${this.#table} ${WHERE_PARTITION}`, this.#id);
    await query('rollback');
    if (hasOffset(rows[0], to)) return false;
    throw new RewindError(CHANGED_ROW);
  }

  /**
   * Keeps other workers from changing or claiming the row until the transaction ends.
   *
   * @param to what the batch will store. An earlier attempt can have stored it already.
   * @throws RewindError if another worker has changed the row
   */
  async lock(query: Query, to: StoredOffset): Promise<void> {
    if (this.#round !== undefined) return;
    const { rows } = await query<Row>(`select * from ${this.#table} ${WHERE_PARTITION} for share`, this.#id);
    if (!hasOffset(rows[0], this.#stored) && !hasOffset(rows[0], to)) throw new RewindError(CHANGED_ROW);
  }

  /**
   * Call it for a replica that does not exist.
   *
   * @throws ConnectorFailure if a new table would lack the rows before the stored offsets
   */
  async checkNotDropped(query: Query, replica: string): Promise<void> {
    const [connector, topic] = this.#id;
    const { rowCount } = await query(
      `select from ${this.#table} where connector = $1 and topic = $2 and replica = $3 limit 1`,
      [connector, topic, replica],
    );
    // Another partition can have created and written the table just now.
    if (rowCount === 0 || (await tableExists(query, quoteTable(replica)))) return;
    throw new ConnectorFailure(
      `The table ${replica} was dropped or renamed, and a new one would lack its earlier rows. Restore it. ` +
        `Or run "moldau connect reset ${connector}" to write its topics again.`,
    );
  }

  /** @throws NotOwnerError if another cluster has claimed the row */
  async checkOwner(query: Query): Promise<void> {
    const { rows } = await query<Row>(`select history from ${this.#table} ${WHERE_PARTITION}`, this.#id);
    this.#ownership?.claim(rows[0]?.history ?? undefined);
  }

  /** Replaces the history that `advance` has written in the same transaction. */
  async replaceHistory(query: Query, history: string | undefined): Promise<void> {
    if (this.#round === undefined) await this.#writeHistory(query, history);
  }

  /** @param replica the table that the transaction has written, if that is a replica */
  onCommitted(to: StoredOffset, replica?: string): void {
    const [connector, topic, partition] = this.#id;
    this.#deferred = this.#round?.offsets;
    this.#deferred?.add({ connector, topic, partition, from: this.#stored, to, replica });
    this.#stored = to;
  }

  async #writeHistory(query: Query, history: string | undefined): Promise<void> {
    await query(`update ${this.#table} set history = $4 ${WHERE_PARTITION}`, [...this.#id, history ?? null]);
  }
}

/**
 * Sets the connector's stored offsets to 0, for `partitions` or else for all. The histories stay, so that a
 * record that is written again gets the same id.
 */
export async function resetStoredOffsets(
  database: PostgresDatabase,
  offsets: OffsetsTable,
  { partitions, getOwnership }: OffsetReset,
): Promise<void> {
  const quoted = quoteTable(offsets.name);
  await database.use(async (query) => {
    if (!(await findOffsetsTable(query, offsets))) return;
    await query('begin');
    const { rows } = await query<TopicPartition & { history: string | null }>(
      `update ${quoted} set next = 0, replica = null where connector = $1 and ($2::json is null or (topic, "partition") in (select topic, "partition" from json_populate_recordset(null::${quoted}, $2))) returning topic, "partition", history`,
      [offsets.connector, partitions === undefined ? null : JSON.stringify(partitions)],
    );
    for (const { history, ...partition } of rows) await getOwnership(partition).verify(history ?? undefined);
    await query('commit');
  });
}

function hasOffset(row: Row | undefined, { next, history }: StoredOffset): boolean {
  return Number(row?.next) === next && (row?.history ?? undefined) === history;
}
