// The model of one partition: every record that was acknowledged or read, by offset.
//
// Each value is `producer.number.padding`. Each producer numbers its records 0, 1, 2 ... per partition.
//
// Checked invariants:
// - The record at an offset never changes.
// - An acknowledged record is stored once, at the acknowledged offset.
// - Each producer's records are stored in order, without gaps or duplicates.
import type { ReadRecord } from '../batches.ts';

export class PartitionHistory {
  readonly topic: string;
  readonly index: number;
  readonly #known = new Map<number, string>();
  #end = 0;
  /** The number of acknowledged records, by producer. */
  readonly #acknowledged = new Map<string, number>();

  constructor(topic: string, index: number) {
    this.topic = topic;
    this.index = index;
  }

  get name(): string {
    return `${this.topic}/${this.index}`;
  }

  /** The offset after the last known record. */
  get end(): number {
    return this.#end;
  }

  get acknowledgedRecords(): number {
    return [...this.#acknowledged.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Records an acknowledged batch and returns any violations. */
  acknowledge(baseOffset: number, values: readonly string[]): string[] {
    const violations = values.flatMap((value, i) => this.#observe(baseOffset + i, value, 'was acknowledged'));
    for (const value of values) {
      const [producer, number] = identify(value);
      this.#acknowledged.set(producer, number + 1);
    }
    return violations;
  }

  /** Records consumed records and returns any violations. */
  read(records: readonly ReadRecord[]): string[] {
    return records.flatMap(({ offset, value }) => this.#observe(offset, value, 'was read'));
  }

  /** Checks the final contents of the partition and returns any violations. */
  finish(records: readonly ReadRecord[]): string[] {
    const violations = this.read(records);
    const offsets = new Set(records.map(({ offset }) => offset));
    for (const [offset, value] of this.#known) {
      if (!offsets.has(offset))
        violations.push(
          `${this.name}: ${recordLabel(value)} at offset ${offset} was acknowledged or read, but is missing`,
        );
    }
    const next = new Map<string, number>();
    for (const { offset, value } of records) {
      const [producer, number] = identify(value);
      const expected = next.get(producer) ?? 0;
      if (number !== expected)
        violations.push(
          `${this.name}: found ${recordLabel(value)} at offset ${offset}, expected number ${expected} of ${producer}`,
        );
      next.set(producer, number + 1);
    }
    for (const [producer, count] of this.#acknowledged) {
      if ((next.get(producer) ?? 0) < count)
        violations.push(
          `${this.name}: only ${next.get(producer) ?? 0} of ${count} acknowledged records of ${producer} are stored`,
        );
    }
    return violations;
  }

  #observe(offset: number, value: string, action: string): string[] {
    const known = this.#known.get(offset);
    this.#known.set(offset, value);
    this.#end = Math.max(this.#end, offset + 1);
    return known === undefined || known === value
      ? []
      : [
          `${this.name}: ${recordLabel(value)} ${action} at offset ${offset}, which previously held ${recordLabel(known)}`,
        ];
  }
}

function identify(value: string): [producer: string, number: number] {
  const [producer = '', number] = value.split('.', 2);
  return [producer, Number(number)];
}

function recordLabel(value: string): string {
  return identify(value).join('.');
}
