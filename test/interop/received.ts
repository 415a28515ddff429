// The records that a group member has received.
import type { ReceivedRecord } from './client.ts';

export class ReceivedRecords {
  /** In delivery order, including duplicates. */
  readonly records: ReceivedRecord[] = [];
  readonly #positions = new Set<string>();

  add(record: ReceivedRecord): void {
    this.records.push(record);
    this.#positions.add(`${record.partition}:${record.offset}`);
  }

  /** Number of distinct records, by partition and offset. */
  get distinct(): number {
    return this.#positions.size;
  }
}
