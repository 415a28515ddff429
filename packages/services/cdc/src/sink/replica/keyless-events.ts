// Holds a partition at the first change event without a key. A replica cannot apply such an event, because it
// could not recognize its repetition after a failover.
//
// The writer keeps its offset but reads on. When the table gets a key, the source sends a truncate event and
// copies the table, which replaces everything that was held.
//
// Invariant: the offset passes a held event only if a truncate event of the same table follows it.

import { isEnvelope } from '@moldau/change-events';
import type { SinkRecord } from '@moldau/connect/toolkit';
import { invariant } from '@moldau/primitives';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';

/** Belongs to one partition, and outlasts its writers. */
export class KeylessEvents {
  /** The first event that is held. */
  #held: SinkRecord | undefined;
  /** Whether events of other tables are held too, because a transform has merged their topics. */
  #hasOtherTables = false;
  /** The event that was held last. A rollback can undo the truncate that has replaced it. */
  #lastHeld: SinkRecord | undefined;

  get held(): SinkRecord | undefined {
    return this.#held;
  }

  /**
   * Call it before a writer's first batch. After a rollback or a wait, a round reads a partition again from
   * within its held events.
   *
   * @param stored the partition's stored offset
   * @param first the offset of the batch
   */
  resume(stored: number, first: number): void {
    const offset = this.#lastHeld?.offset ?? -1;
    this.#held = stored <= offset && offset < first ? this.#lastHeld : undefined;
    if (first <= offset) this.#lastHeld = undefined;
    if (this.#held === undefined) this.#hasOtherTables = false;
  }

  /**
   * Returns the records of a batch that the writer applies.
   *
   * @param skipsTruncate whether to omit the truncate event that replaces the held events
   */
  async select(
    records: readonly SinkRecord[],
    skipsTruncate: () => Promise<boolean>,
  ): Promise<readonly SinkRecord[]> {
    const last = records.findLastIndex(lacksKey);
    if (last < 0 && this.#held === undefined) return records;
    const truncate = records.findLastIndex((record) => findOperation(record) === 't');
    this.#lastHeld = this.#held ??= records.find(lacksKey)!;
    const table = findSourceTable(this.#held);
    const replaced = truncate > last ? records.slice(0, truncate + 1) : records;
    this.#hasOtherTables ||= replaced.some(
      (record) => record.value !== null && findSourceTable(record) !== table,
    );
    if (truncate <= last || this.#hasOtherTables) return [];
    this.#held = undefined;
    const selected = records.slice((await skipsTruncate()) ? truncate + 1 : truncate);
    invariant(!selected.some(lacksKey), 'an event without a key would be applied');
    return selected;
  }
}

export function describeKeylessTable(table: string): string {
  return (
    `The table ${table} is set aside, and the others continue. Its change events have no key. Give the ` +
    "source's table a primary key that is not deferrable, or exclude its topic. Once the source has copied " +
    'it with a key, the sink resumes it by itself.'
  );
}

export function lacksKey(record: SinkRecord): boolean {
  return record.key === null && (findOperation(record) ?? 't') !== 't';
}

function findSourceTable({ value }: SinkRecord): string | undefined {
  const source = isEnvelope(value) ? getField(value, 'source') : undefined;
  if (!isPlainObject(source)) return undefined;
  return ['name', 'schema', 'table']
    .map((name) => getField(source, name))
    .filter((part) => typeof part === 'string')
    .join('.');
}

function findOperation({ value }: SinkRecord): unknown {
  return isEnvelope(value) ? getField(value, 'op') : undefined;
}
