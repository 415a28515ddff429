// Checks a run against its clients' reports (report.ts). Acknowledged records must be stored once and in
// order, aborted records must never be read, and an offset must never refer to two records.
//
//   writers (acknowledged, committed, aborted) --> define which records must, must not or may exist
//   readers (continuous consumer groups)       --> see each record at least once, never before their commit
//   LATE (readers that start mid-run)          --> see every record up to their last offset, as END does
//   END (one reader after the run)             --> sees each record once, in writer order per partition
//
// Invariants:
// - An outcome that was not reported to the client proves nothing. Such a transaction must still be atomic.
import type { RecordName, Report } from './report.ts';
import { findDecrease, type Observation } from './monotonic.ts';

/** Name of the reader that reads all records once after writing has stopped. */
export const END = 'end';
/** Name prefix of readers that start mid-run and read the existing records once. */
export const LATE = 'late-';

const MUST = 1;
const MUST_NOT = 2;

/** Upper bound on a writer's record numbers. A record ID is writer index * WRITER_STRIDE + number. */
const WRITER_STRIDE = 2 ** 32;
const MAX_SHOWN = 3;

interface Writer {
  readonly name: string;
  readonly index: number;
  readonly transactional: boolean;
  /** Indexed by record number: MUST, MUST_NOT, or undefined if unknown. */
  readonly expectations: number[];
  /** Transactions with an unknown outcome. Each must be stored completely or not at all. */
  readonly unknown: { readonly first: number; readonly last: number }[];
}

interface Reader {
  readonly name: string;
  /** Read count, indexed by writer and then by record number. */
  readonly seen: number[][];
  /** Next offset to read, by topic-partition. `committed` holds the group's committed offsets. */
  readonly next: Map<string, number>;
  readonly committed: Map<string, number>;
  /** Last record number, by topic-partition and writer. */
  readonly order: Map<string, number>;
}

export class History {
  readonly #writers = new Map<string, Writer>();
  readonly #byIndex: Writer[] = [];
  readonly #readers = new Map<string, Reader>();
  /** The record ID that clients saw, by topic-partition and then by offset. */
  readonly #records = new Map<string, number[]>();
  readonly #observations = new Map<string, Observation[]>();
  readonly #violations: string[] = [];
  #acknowledged = 0;

  /** Number of records that must be stored. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  record(report: Report): void {
    switch (report.kind) {
      case 'stored': {
        const { time, topicPartition, offset, record } = report;
        const writer = this.#writer(record.writer);
        if (offset !== undefined) {
          this.#checkOffset(topicPartition, offset, record, 'acknowledged');
          this.#observe(`the high watermark of ${topicPartition}`, {
            requestedAt: -Infinity,
            receivedAt: time,
            value: offset + 1,
          });
        }
        if (!writer.transactional) this.#expect(writer, record.number, record.number, MUST);
        return;
      }
      case 'committed':
      case 'aborted':
        return this.#expect(
          this.#writer(report.writer),
          report.first,
          report.last,
          report.kind === 'committed' ? MUST : MUST_NOT,
        );
      case 'ended unknown':
        return void this.#writer(report.writer).unknown.push({ first: report.first, last: report.last });
      case 'read':
        return this.#read(report);
      case 'offset committed': {
        const { time, reader, topicPartition, offset } = report;
        this.#reader(reader).committed.set(topicPartition, offset);
        return this.observeCommitted(reader, topicPartition, {
          requestedAt: -Infinity,
          receivedAt: time,
          value: offset,
        });
      }
      case 'not sent':
      case 'error':
        return;
    }
  }

  observeHighWatermark(topicPartition: string, observation: Observation): void {
    this.#observe(`the high watermark of ${topicPartition}`, observation);
  }

  observeCommitted(reader: string, topicPartition: string, observation: Observation): void {
    this.#observe(`the committed offset of ${reader} for ${topicPartition}`, observation);
  }

  /** Returns the number of acknowledged records that the reader has not seen yet. */
  unseenBy(name: string): number {
    return this.#unseen(this.#reader(name)).length;
  }

  /** Returns a description of each violation. Call it after END has read all records. */
  check(): readonly string[] {
    const found = [...this.#violations];
    const end = this.#reader(END);
    for (const reader of this.#readers.values()) {
      const unseen = reader.name.startsWith(LATE) ? this.#skipped(reader, end) : this.#unseen(reader);
      const what =
        reader === end ? 'acknowledged records are lost' : `records were not seen by ${reader.name}`;
      if (unseen.length > 0) found.push(`${unseen.length} ${what}: ${this.#formatRecords(unseen)}`);
      const aborted = this.#withExpectation(MUST_NOT, (writer, number) => seen(reader, writer, number));
      if (aborted.length > 0)
        found.push(
          `${aborted.length} aborted records were read by ${reader.name}: ${this.#formatRecords(aborted)}`,
        );
      const missing = this.#seenOnlyBy(reader, end);
      if (missing.length > 0)
        found.push(
          `${missing.length} records read by ${reader.name} no longer exist: ${this.#formatRecords(missing)}`,
        );
    }
    for (const writer of this.#byIndex) found.push(...partialTransactions(writer, end));
    for (const [what, series] of this.#observations) {
      const decrease = findDecrease(series);
      if (decrease === undefined) continue;
      const { from, to } = decrease;
      found.push(
        `${what} decreased from ${from.value} (received at ${from.receivedAt}) to ${to.value} (requested at ` +
          `${to.requestedAt})`,
      );
    }
    return found;
  }

  #read({ reader: name, topicPartition, offset, record }: Report & { kind: 'read' }): void {
    const reader = this.#reader(name);
    const writer = this.#writer(record.writer);
    this.#checkOffset(topicPartition, offset, record, `read by ${name}`);
    const next = reader.next.get(topicPartition) ?? 0;
    const committed = reader.committed.get(topicPartition) ?? 0;
    if (offset < committed)
      this.#violations.push(
        `${name} read ${topicPartition} at ${offset}, below its committed offset ${committed}`,
      );
    reader.next.set(topicPartition, offset + 1);
    const numbers = (reader.seen[writer.index] ??= []);
    const times = (numbers[record.number] = (numbers[record.number] ?? 0) + 1);
    if (name !== END && !name.startsWith(LATE)) return;
    const label = `${record.writer}/${record.number} at ${offset} of ${topicPartition}`;
    if (offset < next) this.#violations.push(`offsets do not ascend: ${label} comes after ${next - 1}`);
    if (times > 1) this.#violations.push(`stored ${times} times: ${label}`);
    const line = `${topicPartition} ${record.writer}`;
    const last = reader.order.get(line) ?? -1;
    if (record.number < last) this.#violations.push(`out of order: ${label} comes after number ${last}`);
    reader.order.set(line, Math.max(last, record.number));
  }

  /** Checks that every report of an offset names the same record. */
  #checkOffset(topicPartition: string, offset: number, record: RecordName, how: string): void {
    let records = this.#records.get(topicPartition);
    if (records === undefined) this.#records.set(topicPartition, (records = []));
    const id = this.#writer(record.writer).index * WRITER_STRIDE + record.number;
    const before = records[offset];
    if (before === undefined) records[offset] = id;
    else if (before !== id)
      this.#violations.push(
        `offset ${offset} of ${topicPartition} was ${this.#name(before)}, and ${record.writer}/${record.number} was ${how} there`,
      );
  }

  #expect(writer: Writer, first: number, last: number, expectation: number): void {
    for (let number = first; number <= last; number++) writer.expectations[number] = expectation;
    if (expectation === MUST) this.#acknowledged += last - first + 1;
  }

  #observe(what: string, value: Observation): void {
    const series = this.#observations.get(what);
    if (series === undefined) this.#observations.set(what, [value]);
    else series.push(value);
  }

  #unseen(reader: Reader): number[] {
    return this.#withExpectation(MUST, (writer, number) => !seen(reader, writer, number));
  }

  /**
   * Returns the records that this reader skipped: END saw them below the reader's last offset, but the reader
   * did not.
   */
  #skipped(reader: Reader, end: Reader): number[] {
    return [...reader.next].flatMap(([topicPartition, next]) =>
      (this.#records.get(topicPartition) ?? []).slice(0, next).filter((id) => {
        const [writer, number] = [
          this.#byIndex[Math.floor(id / WRITER_STRIDE)] as Writer,
          id % WRITER_STRIDE,
        ];
        return seen(end, writer, number) && !seen(reader, writer, number);
      }),
    );
  }

  #withExpectation(expectation: number, condition: (writer: Writer, number: number) => boolean): number[] {
    return this.#byIndex.flatMap((writer) =>
      writer.expectations.flatMap((actual, number) =>
        actual === expectation && condition(writer, number) ? [writer.index * WRITER_STRIDE + number] : [],
      ),
    );
  }

  #seenOnlyBy(reader: Reader, end: Reader): number[] {
    return reader.seen.flatMap((numbers, index) => {
      const writer = this.#byIndex[index] as Writer;
      // A missing acknowledged record is already reported as lost.
      return numbers.flatMap((_, number) =>
        seen(end, writer, number) || writer.expectations[number] !== undefined
          ? []
          : [index * WRITER_STRIDE + number],
      );
    });
  }

  #writer(name: string): Writer {
    let writer = this.#writers.get(name);
    if (writer === undefined) {
      const transactional = name.startsWith('tx-');
      writer = { name, index: this.#byIndex.length, transactional, expectations: [], unknown: [] };
      this.#writers.set(name, writer);
      this.#byIndex.push(writer);
    }
    return writer;
  }

  #reader(name: string): Reader {
    let reader = this.#readers.get(name);
    if (reader === undefined) {
      reader = { name, seen: [], next: new Map(), committed: new Map(), order: new Map() };
      this.#readers.set(name, reader);
    }
    return reader;
  }

  #name(id: number): string {
    return `${this.#byIndex[Math.floor(id / WRITER_STRIDE)]?.name}/${id % WRITER_STRIDE}`;
  }

  /** Formats the first few records with their reported offsets. */
  #formatRecords(ids: readonly number[]): string {
    const some = ids.slice(0, MAX_SHOWN).map((id) => {
      for (const [topicPartition, records] of this.#records) {
        const offset = records.indexOf(id);
        if (offset >= 0) return `${this.#name(id)} (offset ${offset} of ${topicPartition})`;
      }
      return this.#name(id);
    });
    return ids.length > MAX_SHOWN ? `${some.join(', ')} ...` : some.join(', ');
  }
}

function seen(reader: Reader, writer: Writer, number: number): boolean {
  return (reader.seen[writer.index]?.[number] ?? 0) > 0;
}

function partialTransactions(writer: Writer, end: Reader): string[] {
  return writer.unknown.flatMap(({ first, last }) => {
    let stored = 0;
    for (let number = first; number <= last; number++) if (seen(end, writer, number)) stored += 1;
    const all = last - first + 1;
    return stored === 0 || stored === all
      ? []
      : [
          `partial transaction: ${stored} of the ${all} records starting at ${writer.name}/${first} are stored`,
        ];
  });
}
