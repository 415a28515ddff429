// The offsets that one round stores with its commit. An update for each batch would lock the rows throughout
// the round, and take quadratic time, because PostgreSQL keeps a transaction's row versions.
//
// Invariant: an offset is stored only if its row still has the value from before the round's first write.

import type { TopicPartition } from '@moldau/client';
import { RewindError } from '@moldau/connect/toolkit';
import { partitionKey } from '@moldau/primitives';
import type { Query } from '../../database/postgres-database.ts';
import { quoteTable } from '../table-definition.ts';

export interface StoredOffset {
  readonly next: number;
  readonly history: string | undefined;
}

export interface OffsetChange extends TopicPartition {
  readonly connector: string;
  readonly from: StoredOffset;
  readonly to: StoredOffset;
  /** The table that the partition has written last. */
  readonly replica: string | undefined;
}

export class DeferredOffsets {
  state: 'open' | 'committed' | 'rolled-back' = 'open';
  readonly #table: string;
  readonly #changes = new Map<string, OffsetChange>();

  constructor(offsetsTable: string) {
    this.#table = quoteTable(offsetsTable);
  }

  get(partition: TopicPartition): OffsetChange | undefined {
    return this.#changes.get(partitionKey(partition));
  }

  add(change: OffsetChange): void {
    const { from, replica } = this.get(change) ?? change;
    this.#changes.set(partitionKey(change), { ...change, from, replica: change.replica ?? replica });
  }

  /** @throws RewindError if another worker has changed one of the rows */
  async write(query: Query): Promise<void> {
    const changes = [...this.#changes.values()];
    if (changes.length === 0) return;
    const rows = changes.map(({ from, to, ...id }) => ({ ...id, ...to, was: from.next, had: from.history }));
    // The empty name shows that a replica has written the offset, although it had no row to write.
    const { rowCount } = await query(
      `update ${this.#table} t set next = u.next, history = u.history, replica = coalesce(u.replica, t.replica, '')
       from json_to_recordset($1) u(connector text, topic text, "partition" int, next bigint, history text, replica text, was bigint, had text)
       where (t.connector, t.topic, t."partition", t.next) = (u.connector, u.topic, u."partition", u.was)
         and t.history is not distinct from u.had`,
      [JSON.stringify(rows)],
    );
    if (rowCount !== changes.length)
      throw new RewindError('Another worker has written records of these partitions.');
  }
}
