// Reads the events of a table's topic into a RowLedger, and gives the table's rows the form of those events.
//
// Invariants:
// - Memory is bounded by one fetch.
// - No schema is registered.

import { type EventHeaders, FORMER_KEY_HEADER, toEventHeaders } from '@moldau/change-events';
import type { Kafka } from '@moldau/client';
import { recordsOf, type StateBatch, StateReader } from '@moldau/client/service';
import type { Conversion, Converter } from '@moldau/connect/toolkit';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { READABLE, stringifyJson, toPayload } from '@moldau/schemas/data/payload';
import type { Row, TableFormat } from '../source/events/table-format.ts';
import { conformKey } from '../source/repair/key-sweep.ts';
import type { EventOrigin, RowLedger } from './row-ledger.ts';
import type { TopicForm } from './topic-form.ts';

const PHYSICAL = {};

interface TopicRowsOptions {
  readonly kafka: Kafka;
  readonly signal: AbortSignal;
  readonly conversion: Conversion;
  readonly format: TableFormat;
  readonly form: TopicForm;
  readonly ledger: RowLedger;
}

interface FetchedRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: EventHeaders;
}

export class TopicRows {
  /** The offset after the last record that has been read, by partition. */
  readonly ends = new Map<number, number>();
  /** The numbers of values that the converter has read as events or not, and of the events with a new row. */
  readonly values = { readable: 0, unreadable: 0, withRow: 0 };
  readonly #options: TopicRowsOptions;
  /** A truncate event is in partition 0, which is read first. It also applies to the others. */
  #truncation = { timeMs: -Infinity, lsn: 0 };

  constructor(options: TopicRowsOptions) {
    this.#options = options;
  }

  /** Applies the records since the previous call. `onProgress` receives numbers of offsets. */
  async readToEnd(onProgress: (done: number, total: number) => void): Promise<void> {
    const {
      kafka,
      signal,
      form: { topic },
    } = this.#options;
    const { partitions } = await kafka.admin.topics.describe(topic, { signal });
    const specs = partitions.map((_, partition) => ({ topic, partition, at: 'latest' as const }));
    const ends = (await kafka.admin.offsets.list(specs, { signal })).orThrow().map(({ offset }) => offset);
    const total = ends.reduce((sum, end) => sum + end, 0);
    let done = 0;
    for (const [partition, end] of ends.entries()) {
      const fetched: FetchedRecord[] = [];
      const startOffset = this.ends.get(partition);
      const reader = new StateReader(kafka.cluster, {
        topic,
        partitions: [partition],
        signal,
        ...(startOffset !== undefined && { startOffset }),
        apply: (batch) => copyRecords(batch, fetched),
      });
      while (reader.position(partition) < end) {
        await reader.poll();
        for (const record of fetched.splice(0)) await this.#apply(partition, record);
        onProgress(done + Math.min(end, reader.position(partition)), total);
      }
      done += end;
    }
  }

  /** Returns a row of the table as it would be read from the topic. */
  async toComparable(value: Row): Promise<Row> {
    const {
      conversion: { value: converter },
      format: { rowSchema: schema, topic },
    } = this.#options;
    if (converter === undefined || converter.registry !== undefined)
      return toPayload(schema, value, READABLE) as Row;
    return (await this.#decode(await converter.write({ schema, value }, topic), converter)) as Row;
  }

  /** Returns undefined if the key does not fit the table, or if the table has none. */
  toKeyText(key: unknown): string | undefined {
    const { keySchema, table } = this.#options.format;
    const row = table.key.length === 0 ? undefined : conformKey(keySchema!, key);
    return row && stringifyJson(row, keySchema, PHYSICAL);
  }

  async #apply(partition: number, record: FetchedRecord): Promise<void> {
    const { ledger, conversion, format, form } = this.#options;
    this.ends.set(partition, record.offset + 1);
    const event = form.toEvent(await this.#decode(record.value, conversion.value), record.headers);
    const recordKey = await this.#decodeKey(record.key);
    if (form.isForeign(recordKey, event)) return;
    const { op, source, before, after } = event ?? {};
    if (record.value !== null) this.values[event === undefined ? 'unreadable' : 'readable']++;
    if (after !== undefined) this.values.withRow++;
    const xid = typeof source?.txId === 'number' ? source.txId : null;
    const origin: EventOrigin = {
      place: `${partition} ${record.key?.toString('base64')}`,
      timeMs: record.timestamp,
      xid,
    };
    const lsn = typeof source?.lsn === 'number' ? source.lsn : Infinity;
    if (op === 't') {
      this.#truncation = { timeMs: record.timestamp, lsn };
      return ledger.truncate(origin);
    }
    // The records of one transaction have the same timestamp.
    const order = record.timestamp - this.#truncation.timeMs || lsn - this.#truncation.lsn;
    if (partition > 0 && order < 0) return;
    if (format.table.key.length === 0) {
      if (before !== undefined) ledger.count(before, -1, origin);
      if (after !== undefined) ledger.count(after, 1, origin);
      return;
    }
    if (record.key === null) return;
    const fields = form.toKey(recordKey);
    const key = this.toKeyText(fields) ?? stringifyJson(fields ?? record.key.toString('base64'));
    if (record.headers.has(FORMER_KEY_HEADER)) return ledger.forget(key, origin);
    if (record.value === null || op === 'd') return ledger.put(key, null, origin);
    // An unreadable value makes its row stale.
    ledger.put(key, after ?? {}, origin, event?.unavailable);
  }

  /** A key of one column can be plain text, whatever the column's type. */
  async #decodeKey(bytes: Buffer | null): Promise<unknown> {
    const { conversion, form, format } = this.#options;
    const decoded = await this.#decode(bytes, conversion.key);
    if (!form.hasBareKey || bytes === null) return decoded;
    if (conversion.key === undefined && format.keySchema!.fields![0]!.type === 'string')
      return bytes.toString();
    const fits = this.toKeyText(form.toKey(decoded)) !== undefined;
    return fits ? decoded : ((await this.#decode(bytes, undefined)) ?? bytes.toString());
  }

  /** Returns JSON data, or undefined if the bytes are absent or invalid. */
  async #decode(bytes: Uint8Array | null, converter: Converter | undefined): Promise<unknown> {
    if (bytes === null) return undefined;
    try {
      if (converter === undefined) return parseJsonBytes(bytes);
      const { schema, value } = await converter.read(bytes, this.#options.form.topic);
      return toPayload(schema, value, READABLE);
    } catch (error) {
      if (error instanceof DataError) return undefined;
      throw error;
    }
  }
}

function copyRecords(batch: StateBatch, into: FetchedRecord[]): void {
  const copy = (bytes: Uint8Array | null = null): Buffer | null => bytes && Buffer.from(bytes);
  for (const { offset, timestamp, key, value, headers } of recordsOf(batch)) {
    const copies = new Map(headers.map((header) => [header.key, copy(header.value)]));
    into.push({
      offset,
      timestamp,
      key: copy(key),
      value: copy(value),
      headers: toEventHeaders((name) => copies.get(name)),
    });
  }
}
