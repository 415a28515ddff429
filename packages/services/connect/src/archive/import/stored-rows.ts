// Finds out which records of an export an archive has already, from its sink or from an earlier import.
//
// A record's version shows that. But a file names only its first and last version, so those of its rows
// are unknown if it has gaps, as transactions leave them. Such rows are compared by their values and times.
//
// Invariant: a row counts as stored only if the archive has its version, or an equal row in the same range
// that no other row has matched.

import { hash } from 'node:crypto';
import type { ArchiveTable } from '@moldau/archive-format/archive-table';
import { type DataFile, overlaps, type Range } from '@moldau/archive-format/manifests';
import { type Row, toRecord, toTimestamp } from '@moldau/archive-format/table-row';
import type { TableSchema } from '@moldau/archive-format/table-schema';
import { binarySearch } from '@moldau/primitives';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { stringifyJson } from '@moldau/schemas/data/payload';
import { isPlainObject } from '@moldau/schemas/data/schema';
import type { VersionRange } from './export-files.ts';

/** The places that the rows of one span can have in the archive. */
interface Region {
  readonly partition: number;
  readonly versions: VersionRange;
  readonly offsets: Range;
}

interface Summary {
  readonly version: bigint;
  readonly timestamp: number;
  readonly digest: string;
}

interface Run {
  readonly first: bigint;
  last: bigint;
}

export class StoredRows {
  /** The consecutive versions of each partition when the import began, in order. */
  readonly #runs: ReadonlyMap<number, readonly Run[]>;
  /** By partition and path, the files of the last comparison. The next one mostly needs them again. */
  #summaries = new Map<string, readonly Summary[]>();

  /** @throws TableError, or the error of the store */
  static async read(table: ArchiveTable, signal: AbortSignal): Promise<StoredRows> {
    const runs = new Map<number, Run[]>();
    for (const file of await table.listFiles()) {
      signal.throwIfAborted();
      for await (const rows of readGroups(table, file, 'order'))
        for (const row of rows) {
          const partition = row['_kafka_partition'] as number;
          const version = row['_version'] as bigint;
          if (!runs.has(partition)) runs.set(partition, []);
          addRun(runs.get(partition)!, { first: version, last: version });
        }
    }
    for (const [partition, unsorted] of runs) {
      const joined: Run[] = [];
      for (const run of unsorted.sort((a, b) => Number(a.first - b.first))) addRun(joined, run);
      runs.set(partition, joined);
    }
    return new StoredRows(runs);
  }

  private constructor(runs: ReadonlyMap<number, readonly Run[]>) {
    this.#runs = runs;
  }

  /** Returns how many of the versions the archive had when the import began. */
  has(partition: number, { first, last }: VersionRange): 'none' | 'some' | 'all' {
    const runs = this.#runs.get(partition) ?? [];
    const run = runs[binarySearch(0, runs.length, endsBefore, runs, first)];
    if (run === undefined || run.first > last) return 'none';
    return run.first <= first && last <= run.last ? 'all' : 'some';
  }

  /**
   * Returns the rows that the archive lacks, and the number of its rows in the regions that have no match.
   *
   * @throws TableError, or the error of the store
   */
  async compare(
    table: ArchiveTable,
    regions: readonly Region[],
    rows: readonly Row[],
  ): Promise<{ readonly missing: readonly Row[]; readonly unmatched: number }> {
    const overlapping = regions.filter(({ partition, versions }) => this.has(partition, versions) !== 'none');
    if (overlapping.length === 0) return { missing: rows, unmatched: 0 };
    const stored = await this.#summarize(table, overlapping);
    const byDigest = Map.groupBy(stored, ({ digest }) => digest);
    const lacks = (row: Row): boolean => {
      const timestamp = toTimestamp(row['_time']);
      const equal = byDigest.get(digestValue(table.schema, row)) ?? [];
      const index = equal.findLastIndex((each) => timestamp < 0 || each.timestamp === timestamp);
      if (index >= 0) equal.splice(index, 1);
      return index < 0;
    };
    // Of equal rows, the sink has the later ones.
    const missing = rows.toReversed().filter(lacks).reverse();
    return { missing, unmatched: stored.length - (rows.length - missing.length) };
  }

  async #summarize(table: ArchiveTable, regions: readonly Region[]): Promise<Summary[]> {
    const { partition } = regions[0]!;
    const summaries = new Map<string, readonly Summary[]>();
    for (const file of await table.listFiles()) {
      if (!regions.some(({ offsets }) => overlaps(offsets, file.offsets))) continue;
      const name = `${partition} ${file.path}`;
      summaries.set(name, this.#summaries.get(name) ?? (await summarizeFile(table, file, partition)));
    }
    this.#summaries = summaries;
    const isWithin = ({ version }: Summary): boolean =>
      regions.some(({ versions }) => versions.first <= version && version <= versions.last);
    return [...summaries.values()].flatMap((ofFile) => ofFile.filter(isWithin));
  }
}

async function* readGroups(table: ArchiveTable, file: DataFile, columns: 'order' | 'all') {
  const parquet = await table.openFile(file);
  for (const group of parquet.groups)
    yield await table.withFile(file, () => parquet.readRows(group, columns));
}

function addRun(runs: Run[], run: Run): void {
  const previous = runs.at(-1);
  if (previous === undefined || run.first < previous.first || run.first > previous.last + 1n) runs.push(run);
  else if (run.last > previous.last) previous.last = run.last;
}

function endsBefore(index: number, runs: readonly Run[], version: bigint): boolean {
  return runs[index]!.last < version;
}

async function summarizeFile(table: ArchiveTable, file: DataFile, partition: number): Promise<Summary[]> {
  const summaries: Summary[] = [];
  for await (const rows of readGroups(table, file, 'all'))
    for (const row of rows)
      if (row['_kafka_partition'] === partition)
        summaries.push({
          version: row['_version'] as bigint,
          timestamp: toTimestamp(row['_time']),
          digest: digestValue(table.schema, row),
        });
  return summaries;
}

/** An export has a value in Avro or Protobuf as JSON, so the digest is that of the row's fields. */
function digestValue(schema: TableSchema, row: Row): string {
  const bytes = toRecord(schema, { ...row, _value_bytes: null }).value ?? toRecord(schema, row).value;
  if (bytes === null) return '';
  try {
    return hash('sha256', stringifyJson(normalize(parseJsonBytes(bytes))), 'base64');
  } catch (error) {
    if (!(error instanceof DataError)) throw error;
    return hash('sha256', bytes, 'base64');
  }
}

/** A file with columns keeps neither the order of the fields, nor whether one was null or absent. */
function normalize(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(normalize);
  if (!isPlainObject(value)) return value;
  const names = Object.keys(value).filter((name) => value[name] !== null);
  return Object.fromEntries(names.sort().map((name) => [name, normalize(value[name])]));
}
