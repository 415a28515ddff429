// `archive(topic)`: the topic's archive, and the records of the topic that the archive does not have yet.
//
//     rows whose columns have the whole value ──> DuckDB reads their files itself
//     other rows ──> records again ──┐
//     the rest of the topic ─────────┴──> decoded like those of a topic
//
// A query that needs more than those columns, such as `_headers`, gets all rows in the second way.
//
// Invariant: each record is read from exactly one place, or the table has a notice.

import { readFile } from 'node:fs/promises';
import { type DataFile, overlaps } from '@moldau/archive-format/manifests';
import { toDataSchema } from '@moldau/archive-format/table-schema';
import { DataError } from '@moldau/schemas/data/data-error';
import { QueryError } from '../../query-error.ts';
import type { ArchiveSummary, TopicSource } from '../../source/topic-source.ts';
import { InferredTable, type RowSource } from '../inferred-table.ts';
import { inspectTopic } from '../inspect-topic.ts';
import { countOffsets, readRecords, type TopicRecord } from '../read-records.ts';
import { recordColumns } from '../record-columns.ts';
import {
  MAX_CHUNK_ROWS,
  type ScanBounds,
  type Table,
  type TableContext,
  type TableReference,
} from '../table.ts';
import { ArchiveCoverage } from './archive-coverage.ts';
import { findFileColumns, listResolvedFields } from './file-columns.ts';

interface Row extends TopicRecord {
  /** Records of different branches of the log can have the same offset. */
  readonly baseVersion?: bigint;
  /** Returns the value as JSON from the archive's columns. Present if they have all of it. */
  readonly readFields?: (() => Uint8Array | null) | undefined;
}

const KEY_AND_HEADERS = new Set(['_key', '_headers', '_header_list']);
const SAMPLE_FILES = 4;
const SAMPLE_ROWS_PER_FILE = 500;

export async function openArchiveTable(reference: TableReference, outer: TableContext): Promise<Table> {
  const [topic, url, ...others] = reference.arguments;
  if (topic === undefined || others.length > 0)
    throw new QueryError(
      'INVALID_QUERY',
      "archive() takes a topic and an optional URL, as in archive(clicks) or archive(clicks, './archive').",
    );
  const summary = (await outer.source.readArchive(topic, { url })) as ArchiveSummary;
  const coverage = await ArchiveCoverage.open(topic, summary, outer.source);
  const context = coverage.topicExists ? outer : { ...outer, source: withoutRecords(outer.source) };
  const archive = new ArchiveFiles(topic, url, summary, context);
  const inspected = await inspectTopic(topic, reference.options, context, await archive.sample());
  const { keys, values, declaration, sample } = inspected;
  const { fields } = summary.schema;
  const resolved = listResolvedFields(declaration.kind === 'typed' ? declaration.schemas : []);
  const findColumns = () =>
    Object.keys(reference.options).length === 0
      ? findFileColumns(table.layout, summary, context.usage, resolved)
      : undefined;
  const branches = new Map<bigint | undefined, number>();

  const source: RowSource<Row> = {
    topic,
    // Only the columns of the archive hold all of its values, so no sample may narrow them.
    declaration:
      fields.length === 0 || values.fixedSchema !== undefined
        ? declaration
        : { kind: 'typed', schemas: [...declaration.schemas, toDataSchema({ kind: 'struct', fields })] },
    estimatedRows: summary.files.reduce((sum, { rows }) => sum + rows, countOffsets(coverage.rounds.flat())),
    metadata: recordColumns(keys),
    undecodableRemedy: `To see the bytes, query archive('${topic}', format := 'bytes', key_format := 'bytes').`,
    notices: () => coverage.notices(),
    getValue(row, names) {
      try {
        return values.decode(row, names);
      } catch (error) {
        // An archive outlives the registry's schemas, for example after a restore of the broker.
        if (!(error instanceof DataError) || row.readFields === undefined || values.fixedSchema) throw error;
        return values.decode({ key: null, value: row.readFields(), headers: [] }, names);
      }
    },
    indexAtPosition: ({ baseVersion }) =>
      branches.get(baseVersion) ?? branches.set(baseVersion, branches.size).size - 1,
    sample: () => [sample.splice(0)],
    async *read({ bounds, columns, needsValues, notices, isCounting = false }) {
      await coverage.addScan(bounds, archive.select(bounds));
      const valuesOnly = !columns.some(({ name }) => KEY_AND_HEADERS.has(name));
      // The other rows have only declared fields, so they cannot change a column.
      const onlyPartial = isCounting || findColumns() !== undefined;
      const live = {
        context,
        topic,
        notices,
        bounds,
        valuesOnly,
        followsCompaction: true,
        skipsRedriven: true,
      };
      const parts = [
        archive.read(bounds, onlyPartial),
        ...coverage.rounds.map((ranges) => readRecords({ ...live, ranges })),
      ];
      for (const part of parts)
        for await (const records of part) {
          if (!valuesOnly) await keys.prepare(records);
          if (needsValues) await values.prepare(records);
          yield records;
        }
    },
  };
  const table: InferredTable<Row> = await InferredTable.open(source, context.usage);
  return Object.assign(table, {
    async fetchFiles(bounds: ScanBounds) {
      const columns = findColumns();
      const files = archive.select(bounds);
      // DuckDB can end before it has asked the scan for a row.
      await coverage.addScan(bounds, files);
      const complete = files.filter(({ rows, partialRows }) => partialRows !== rows);
      if (columns === undefined || complete.length === 0) return undefined;
      const hasPartialRows = complete.some(({ partialRows }) => partialRows > 0);
      return { paths: await archive.fetch(complete), columns, hasPartialRows };
    },
  });
}

class ArchiveFiles {
  readonly #topic: string;
  readonly #url: string | undefined;
  readonly #summary: ArchiveSummary;
  readonly #context: TableContext;
  readonly #indexes: ReadonlyMap<DataFile, number>;

  constructor(topic: string, url: string | undefined, summary: ArchiveSummary, context: TableContext) {
    this.#topic = topic;
    this.#url = url;
    this.#summary = summary;
    this.#context = context;
    this.#indexes = new Map(summary.files.map((file, index) => [file, index]));
  }

  select(bounds: ScanBounds): DataFile[] {
    const {
      partitions,
      minTimeMs = -Infinity,
      maxTimeMs = Infinity,
      minOffset = 0,
      maxOffset = Infinity,
    } = bounds;
    if (partitions?.length === 0) return [];
    return this.#summary.files.filter(
      ({ times, offsets }) =>
        overlaps(times, { min: minTimeMs, max: maxTimeMs }) &&
        overlaps(offsets, { min: minOffset, max: maxOffset }),
    );
  }

  /** Returns the local paths of the files. */
  fetch(files: readonly DataFile[]): Promise<string[]> {
    const request = { url: this.#url, files: files.map((file) => this.#indexes.get(file)!) };
    return this.#context.source.readArchive(this.#topic, request) as Promise<string[]>;
  }

  /** Yields the rows as records, in groups. The filters of the query still apply to them. */
  async *read(bounds: ScanBounds, onlyPartial: boolean): AsyncGenerator<Row[]> {
    const files = this.select(bounds).filter(({ partialRows }) => !onlyPartial || partialRows > 0);
    this.#context.addProgress(
      0,
      files.reduce((sum, { rows }) => sum + rows, 0),
    );
    for (const file of files) {
      yield* this.#readFile(file, onlyPartial);
      this.#context.addProgress(file.rows, 0);
    }
  }

  /** Returns some of the records that have more than the columns, and so suggest further ones. */
  async sample(): Promise<Row[]> {
    const files = this.#summary.files.filter(({ partialRows }) => partialRows > 0);
    const step = Math.ceil(files.length / SAMPLE_FILES);
    const sample: Row[] = [];
    for (const file of files.filter((_, index) => index % step === 0))
      for await (const records of this.#readFile(file, true)) {
        sample.push(...records.filter(({ value }) => value !== null).slice(0, SAMPLE_ROWS_PER_FILE));
        break;
      }
    return sample;
  }

  async *#readFile(file: DataFile, onlyPartial: boolean): AsyncGenerator<Row[]> {
    const [{ ParquetFile }, { toRecord }] = await Promise.all([
      import('@moldau/archive-format/parquet-file'),
      import('@moldau/archive-format/table-row'),
    ]);
    const { schema } = this.#summary;
    const [path] = await this.fetch([file]);
    try {
      const parquet = new ParquetFile(await readFile(path!), schema);
      for (const group of parquet.groups) {
        const rows = (await parquet.readRows(group, onlyPartial ? 'record' : 'all')).filter(
          (row) => !onlyPartial || row['_partial'] === true,
        );
        for (let start = 0; start < rows.length; start += MAX_CHUNK_ROWS)
          yield rows.slice(start, start + MAX_CHUNK_ROWS).map((row) => {
            const { version, headers, ...record } = toRecord(schema, row);
            const list = Array.from(headers, ([key, value]) => ({ key, value }));
            const readFields =
              row['_partial'] === true
                ? undefined
                : () => toRecord(schema, { ...row, _value: null, _value_bytes: null }).value;
            return { ...record, headers: list, baseVersion: version - BigInt(record.offset), readFields };
          });
      }
    } catch (cause) {
      const message = `Cannot read the archive's file ${this.#topic}/${file.path}: ${(cause as Error).message}`;
      throw new QueryError('INVALID_QUERY', message, { cause });
    }
  }
}

/** The registry can still have the schemas of a deleted topic. */
function withoutRecords(source: TopicSource): TopicSource {
  return {
    listTopics: async () => [],
    describeTopic: async () => ({ ranges: [] }),
    findOffsets: async () => [],
    retainsSince: async () => false,
    fetch: async () => [],
    followHistories: async () => new Map(),
    findSinkStarts: async () => new Map(),
    readRegistry: (path) => source.readRegistry(path),
    readArchive: (topic, request) => source.readArchive(topic, request),
  };
}
