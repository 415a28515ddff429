// The first half of a table's repair: it deletes the rows that only the topic has. The incremental snapshot
// reads the table for it, and then copies the table.
//
// The deletes come first, because a new row can have taken a unique value from a deleted one.

import { KafkaError } from '@moldau/client';
import type { StoredKey } from '../../../source/source-api.ts';
import { qualify } from '../capture-config.ts';
import { wallClockEventTime } from '../events/event-writer.ts';
import type { TableFormat } from '../events/table-format.ts';
import type { RowChange, Tuple } from '../server/pgoutput.ts';
import type { SnapshotContext } from '../snapshot/snapshot-context.ts';
import type { PendingTable } from '../snapshot/snapshot-plan.ts';
import type { Chunk } from '../snapshot/table-reader.ts';
import { KeySweep } from './key-sweep.ts';

export class TableSweep implements Disposable {
  readonly pending: PendingTable;
  /** Where the next chunk of the table starts. */
  cursor: PendingTable['cursor'];
  readonly #context: SnapshotContext;
  readonly #keys: KeySweep;
  readonly #format: TableFormat;
  readonly #topicKeys: AsyncIterator<readonly StoredKey[], void>;
  #deletedRows = 0;

  /** Requires that the table has a key. */
  constructor(context: SnapshotContext, pending: PendingTable, format: TableFormat) {
    this.#context = context;
    this.pending = pending;
    this.#format = format;
    this.#keys = new KeySweep(format.keySchema!);
    this.#topicKeys = context.topics.readKeys(format.topic);
  }

  /** True if `step` has work. Otherwise the sweep waits for the table's chunks. */
  get canStep(): boolean {
    return this.#keys.state !== 'reading-table';
  }

  async step(): Promise<void> {
    if (this.#keys.state === 'reading-topic') await this.#readTopic();
    else if (this.#keys.state === 'deleting') this.#addDeletes();
    else this.#finish();
  }

  /** Called with the rows of each chunk of the table. */
  onRows(format: TableFormat, rows: readonly Tuple[]): void {
    for (const row of rows) this.#keys.keep(format.toKey(row));
  }

  /** Called when the stream has reached the watermark of a chunk. */
  onChunk({ cursor, isLast }: Chunk): void {
    this.cursor = cursor;
    if (isLast) this.#keys.endTable();
  }

  /** Called before the stream publishes a change of the table. */
  onChange(format: TableFormat, { old, row }: RowChange): void {
    if (old !== undefined) this.#keys.keep(format.toOldKey(old));
    if (row === undefined) return;
    // Only the old row has an unchanged TOAST value of the key.
    this.#keys.keep(format.toKey(row.map((text, index) => (text === undefined ? old?.[index] : text))));
  }

  [Symbol.dispose](): void {
    this.#keys[Symbol.dispose]();
  }

  async #readTopic(): Promise<void> {
    const { topics, repairs } = this.#context;
    const { topic, table } = this.#format;
    try {
      const next = await this.#topicKeys.next();
      if (next.done !== true) return this.#keys.addTopicKeys(next.value);
    } catch (error) {
      if (!(error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED')) throw error;
      repairs.reportMissingDeletes(table, 'denied');
    }
    this.#keys.endTopic();
    if (this.#keys.unreadableKeys > 0) repairs.reportMissingDeletes(table, 'unreadable');
    const extent = (await topics.describe([topic])).topics.get(topic);
    if (extent !== undefined && extent.startOffset > 0) repairs.reportMissingDeletes(table, 'expired');
  }

  #addDeletes(): void {
    const { events, clock, position } = this.#context;
    const origin = { xid: null, time: wallClockEventTime(clock.now()), previousLsn: position.lsn };
    for (const key of this.#keys.take()) {
      events.addDelete(this.#format, key, origin, position.lsn);
      this.#deletedRows++;
    }
  }

  #finish(): void {
    this.#context.plan.endRemoval(this.pending);
    this.#context.logger.info(
      { event: 'postgres.rows_deleted', table: qualify(this.#format.table), rows: this.#deletedRows },
      'deleted the rows that only the topic had',
    );
  }
}
