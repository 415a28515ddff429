// Lists and reads the files that an export has of one topic, while its sink may be running.
//
//     file    [═══════]  [═══════════]
//     file                    [═══════════]     a partitioner can divide the same offsets among several files
//     span    ├───────┤  ├────────────────┤
//
// Invariants:
// - A partition is listed as of its newest commit file. That includes its drafts, and no later file.
// - A file that cannot be read is an error, and never a shorter span.

import { posix } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { readExportedParquet } from '@moldau/archive-format/exported-parquet';
import type { TableSchema } from '@moldau/archive-format/table-schema';
import type { ExportedRecord } from '@moldau/migrations/connect/migrate-row';
import { MoldauError } from '@moldau/primitives';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { parseFileName } from '../../exports/file-name.ts';
import { endVersion, type Link, linkDirectory, parseLink, selectLinks } from '../../exports/links.ts';
import { splitRow } from '../../exports/record-row.ts';
import type { FileStore } from '../../stores/file-store.ts';
import { asSentence, errorMessage } from '../../toolkit/retry.ts';

export type ExportReader = Pick<FileStore, 'list' | 'listTree' | 'read'>;

export interface ExportedPartition {
  readonly partition: number;
  readonly link: Link;
  /** In the order of their versions. */
  readonly spans: readonly Span[];
}

/** The sink's versions of the first and the last record. */
export interface VersionRange {
  readonly first: bigint;
  readonly last: bigint;
}

export interface Span extends VersionRange {
  readonly files: readonly ExportedFile[];
}

interface ExportedFile extends VersionRange {
  readonly partition: number;
  readonly path: string;
  /** Where the file is until the sink has renamed it. */
  readonly draft?: string | undefined;
}

const SUPPORTED_NAME = /\.(?:jsonl?(?:\.gz)?|parquet)$/;
const NEWLINE = 0x0a;

/** @throws MoldauError, or the error of the store */
export async function listExport(store: ExportReader, topic: string): Promise<ExportedPartition[]> {
  const links = await readLinks(store, topic);
  // A copy of a file has the same name.
  const files = new Map<string, ExportedFile>();
  const add = (path: string, draft?: string): void => {
    const name = parseFileName(posix.basename(path), topic);
    const link = name && links.get(name.partition);
    if (name === undefined) return;
    if (link === undefined) throw missingLinks(linkDirectory(topic, name.partition));
    const { partition, first, last } = name;
    if (last === undefined || last < first || !SUPPORTED_NAME.test(path))
      throw new MoldauError(
        'INVALID_ARGUMENT',
        `${path} cannot be imported. The sink's "format.class" must be json or parquet, and its ` +
          '"file.conventions" must not be confluent-s3.',
      );
    if (first < endVersion(link)) files.set(posix.basename(path), { partition, first, last, path, draft });
  };
  for (const [partition, link] of links) {
    const names = await store.list(linkDirectory(topic, partition));
    for (const { from, to } of link.files) if (names.includes(posix.basename(from))) add(to, from);
  }
  for await (const path of store.listTree(topic)) add(path);
  const byPartition = Map.groupBy(files.values(), ({ partition }) => partition);
  return Array.from(links, ([partition, link]) => ({
    partition,
    link,
    spans: joinFiles(byPartition.get(partition) ?? []),
  }));
}

/**
 * Returns the records of each file in their order, one file after the other.
 *
 * @throws MoldauError, or the error of the store
 */
export async function readSpan(
  store: ExportReader,
  { contents }: Link,
  span: Span,
  schema: TableSchema,
): Promise<ExportedRecord[]> {
  const migration =
    contents === undefined ? undefined : await import('@moldau/migrations/connect/migrate-row');
  let records: ExportedRecord[] = [];
  for (const { path, draft, first } of span.files) {
    const bytes = (draft === undefined ? undefined : await store.read(draft)) ?? (await store.read(path));
    try {
      if (bytes === undefined) throw new Error('it has disappeared');
      const rows = path.endsWith('.parquet')
        ? await readExportedParquet(bytes, schema)
        : parseLines(path.endsWith('.gz') ? gunzipSync(bytes) : bytes);
      const split = rows.map((row) => splitRow(row) ?? { key: null, time: null, value: row });
      records = records.concat(
        migration === undefined ? split : split.map(migration.migrateRow(contents, first)),
      );
      if (records.length > span.last - span.first + 1n) throw new Error('it has more rows than offsets');
    } catch (cause) {
      const message = `Cannot read ${path}: ${asSentence(errorMessage(cause))} Restore or remove it.`;
      throw new MoldauError('INVALID_DATA', message, { cause });
    }
  }
  return records;
}

async function readLinks(store: ExportReader, topic: string): Promise<Map<number, Link>> {
  const parent = posix.dirname(linkDirectory(topic, 0));
  const partitions = new Set<number>();
  for await (const path of store.listTree(parent))
    partitions.add(Number(posix.basename(posix.dirname(path))));
  const links = new Map<number, Link>();
  for (const partition of [...partitions].filter(Number.isSafeInteger).sort((a, b) => a - b)) {
    const directory = linkDirectory(topic, partition);
    const name = selectLinks(await store.list(directory)).at(-1);
    const content = name === undefined ? undefined : await store.read(`${directory}/${name}`);
    if (content !== undefined)
      links.set(partition, await parseLink(Buffer.from(content).toString(), directory, name!));
  }
  if (links.size === 0) throw missingLinks(parent);
  return links;
}

function missingLinks(directory: string): MoldauError {
  return new MoldauError(
    'INVALID_ARGUMENT',
    `The files have no commit file in ${directory}. Name the directory that contains _moldau, or restore it.`,
  );
}

function joinFiles(files: readonly ExportedFile[]): Span[] {
  const spans: { first: bigint; last: bigint; files: ExportedFile[] }[] = [];
  for (const file of files.toSorted((a, b) => Number(a.first - b.first))) {
    const span = spans.at(-1);
    if (span === undefined || span.last < file.first)
      spans.push({ first: file.first, last: file.last, files: [file] });
    else {
      span.files.push(file);
      if (file.last > span.last) span.last = file.last;
    }
  }
  return spans;
}

function parseLines(bytes: Uint8Array): unknown[] {
  if (bytes.at(-1) !== NEWLINE) throw new Error('it is truncated');
  const rows: unknown[] = [];
  for (let start = 0, end = 0; start < bytes.length; start = end + 1) {
    end = bytes.indexOf(NEWLINE, start);
    rows.push(parseJsonBytes(bytes.subarray(start, end)));
  }
  return rows;
}
