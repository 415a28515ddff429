// Adds the records of an export to the topic's archive, while the sinks of both may be running.
//
//     export     [═══════════════════════════════════]
//     archive                      [═══════════]            its sink continues here
//                ├─── imported ────┤   stored  ├── left to the sink
//
// The two sinks number their versions independently. Both histories are therefore followed to the log as it
// is now. A record that the log has lost gets a negative version, so it precedes all others.
//
// Invariants:
// - No record is imported that the archive's sink can still store, and no position changes.
// - A commit has whole spans, so after an interruption the archive itself shows what is missing.
// - A record that can now be in the archive twice is counted.

import { ArchiveTable, PROPERTY } from '@moldau/archive-format/archive-table';
import { writeRows } from '@moldau/archive-format/data-files';
import { isCovered, type RowFilter } from '@moldau/archive-format/erase-rows';
import type { DataFile } from '@moldau/archive-format/manifests';
import { commitChange, openTable, type TableWriterDeps } from '@moldau/archive-format/table-commit';
import { TableError } from '@moldau/archive-format/table-error';
import { type Row, RowEncoder } from '@moldau/archive-format/table-row';
import { evolveSchema } from '@moldau/archive-format/table-schema';
import { type SinkLog, splitVersion } from '@moldau/client/service';
import type { ExportedRecord } from '@moldau/migrations/connect/migrate-row';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import {
  type ExportedPartition,
  type ExportReader,
  listExport,
  readSpan,
  type Span,
} from './export-files.ts';
import { PartitionPlaces } from './partition-places.ts';
import { StoredRows } from './stored-rows.ts';

export interface ImportOptions extends TableWriterDeps {
  readonly topic: string;
  readonly files: ExportReader;
  /** Returns undefined if the cluster lacks the partition. */
  readonly openLog: (partition: number) => SinkLog | undefined;
  /** The topic's schema. */
  readonly schema?: DataSchema | undefined;
  readonly erased?: RowFilter | undefined;
  readonly signal: AbortSignal;
  readonly onProgress: (done: number, total: number) => void;
}

export interface ImportResult {
  records: number;
  /** Those whose offsets only approximate the original ones. */
  estimated: number;
  /** Those that the archive, or a query of it and the topic, can have twice. */
  repeated: number;
  /** The partitions with expired records that were not imported, because the archive's sink is behind. */
  readonly waiting: number[];
}

/** Estimates of the heap that the rows of one commit take. */
const COMMIT_BYTES = 64 * 1024 * 1024;
const ROW_BYTES = 300;
const HEAP_PER_BYTE = 3;

/** @throws MoldauError, KafkaError, or the error of a store */
export async function importExport(options: ImportOptions): Promise<ImportResult> {
  const { topic, store, signal, onProgress } = options;
  const exported = await listExport(options.files, topic);
  const existing = await ArchiveTable.load(store, topic);
  const partitions = [];
  for (const each of exported) {
    const log = options.openLog(each.partition);
    const places = await PartitionPlaces.open(each.link, existing?.findPosition(each.partition), log);
    if (existing === undefined && places.awaitsSink)
      throw new TableError(
        `There is no archive of ${topic} at that URL. Start an archive sink with that "url" for the records ` +
          'that the topic has, and wait for its first commit.',
      );
    partitions.push({ ...each, places });
  }
  // A commit with another location would move the table.
  const location = async () => existing?.metadata.location.slice(0, -topic.length - 1) ?? options.location();
  const importer = await Importer.open({ ...options, location }, existing);
  const total = exported.reduce((sum, { spans }) => sum + spans.length, 0);
  let done = 0;
  for (const partition of partitions)
    for (const span of partition.spans) {
      signal.throwIfAborted();
      await importer.add(partition, span);
      onProgress(++done, total);
    }
  await importer.commit();
  return importer.result;
}

class Importer {
  readonly result: ImportResult = { records: 0, estimated: 0, repeated: 0, waiting: [] };
  readonly #options: ImportOptions;
  readonly #stored: StoredRows;
  readonly #encoder: RowEncoder;
  #table: ArchiveTable;
  /** The id of the last commit of any import. */
  #lastCommit: string | undefined;
  #rows: Row[] = [];
  #bytes = 0;

  static async open(options: ImportOptions, known: ArchiveTable | undefined): Promise<Importer> {
    for (;;) {
      const table = await openTable(options, options.topic, known);
      const { schema } = options.schema === undefined ? table : evolveSchema(table.schema, options.schema);
      if (schema === table.schema)
        return new Importer(options, table, await StoredRows.read(table, options.signal));
      await commitChange(options, table, { schema });
    }
  }

  private constructor(options: ImportOptions, table: ArchiveTable, stored: StoredRows) {
    this.#options = options;
    this.#table = table;
    this.#stored = stored;
    this.#encoder = new RowEncoder(table.schema);
    this.#lastCommit = table.metadata.properties[PROPERTY.imported];
  }

  async add(exported: ExportedPartition & { readonly places: PartitionPlaces }, span: Span): Promise<void> {
    const { partition, link, places } = exported;
    const { files, erased } = this.#options;
    const { result } = this;
    if (places.isLeftToSink(span.last)) {
      if (places.hasExpired(span.first) && result.waiting.at(-1) !== partition)
        result.waiting.push(partition);
      return;
    }
    const regions = places.listRegions(span).map((region) => ({ partition, ...region }));
    if (regions.every(({ versions }) => this.#stored.has(partition, versions) === 'all')) return;

    const records = await readSpan(files, link, span, this.#encoder.schema);
    const versions = findVersions(span, records);
    const encoded = records.map((record) => this.#encode(partition, record));
    const { missing, unmatched } =
      versions === undefined
        ? await this.#stored.compare(await this.#load(), regions, encoded)
        : { missing: encoded, unmatched: 0 };
    let repeated = Math.min(unmatched, missing.length);
    const before = this.#rows.length;
    for (const [index, row] of missing.entries()) {
      const { version, offset, canRepeat } = places.find(versions?.[index] ?? span.first + BigInt(index));
      const isStored =
        versions !== undefined && this.#stored.has(partition, { first: version, last: version }) === 'all';
      if (isStored || (erased !== undefined && isCovered(row, erased))) continue;
      this.#rows.push({ ...row, _version: version, _offset: BigInt(offset) });
      if (canRepeat) repeated++;
    }
    const added = this.#rows.length - before;
    result.records += added;
    result.repeated += Math.min(repeated, added);
    if (versions === undefined) result.estimated += added;
    if (this.#bytes >= COMMIT_BYTES) await this.commit();
  }

  async commit(): Promise<void> {
    const options = this.#options;
    const id = Buffer.from(options.random.bytes(8)).toString('hex');
    let added: DataFile[] | undefined;
    while (this.#rows.length > 0) {
      options.signal.throwIfAborted();
      const table = await this.#load();
      // Only the table shows whether a commit that has raced with the sink has succeeded.
      const lastCommit = table.metadata.properties[PROPERTY.imported];
      if (lastCommit === id) {
        this.#lastCommit = id;
        this.#rows = [];
      } else if (lastCommit === this.#lastCommit) {
        added ??= await writeRows(options, table, this.#encoder.schema, this.#rows);
        const { outcome } = await commitChange(options, table, { added, imported: id });
        if (outcome === 'stale') added = undefined;
      } else throw new TableError('Another import is writing to the archive. Run this one again after it.');
    }
    this.#bytes = 0;
  }

  async #load(): Promise<ArchiveTable> {
    const table = await openTable(this.#options, this.#options.topic, this.#table);
    if (table.uuid !== this.#table.uuid)
      throw new TableError('The archive was replaced. Run the import again.');
    return (this.#table = table);
  }

  #encode(partition: number, { key, time, value }: ExportedRecord): Row {
    const isBytes = value instanceof Uint8Array;
    const bytes = isBytes || value === null ? value : Buffer.from(stringifyJson(value));
    const keyBytes = key === null ? null : Buffer.from(key);
    this.#bytes += ROW_BYTES + HEAP_PER_BYTE * ((bytes?.length ?? 0) + (keyBytes?.length ?? 0));
    return this.#encoder.toRow(
      { partition, offset: 0, version: 0n, timestamp: toMs(time), key: keyBytes, value: bytes, headers: [] },
      isBytes ? tryParse(value) : { schema: undefined, value },
    );
  }
}

/** Returns the export's version of each record, or undefined if the files do not show them. */
function findVersions(span: Span, records: readonly ExportedRecord[]): bigint[] | undefined {
  const { first, last, files } = span;
  const base = first - BigInt(splitVersion(first).offset);
  const stated = records.flatMap(({ offset }) => (offset === undefined ? [] : base + BigInt(offset)));
  if (stated.length === records.length && stated.every((version) => first <= version && version <= last))
    return stated;
  if (files.length > 1 || BigInt(records.length) !== last - first + 1n) return undefined;
  return records.map((_, index) => first + BigInt(index));
}

function toMs(time: ExportedRecord['time']): number {
  const ms = new Date(/^\d+$/.test(String(time)) ? Number(time) : (time ?? -1)).getTime();
  return ms >= 0 ? ms : -1;
}

function tryParse(bytes: Uint8Array): Data | undefined {
  try {
    return { schema: undefined, value: parseJsonBytes(bytes) };
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}
