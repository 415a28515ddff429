// One version of a topic's archive, which is an Apache Iceberg table of format version 2 without a catalog
// (https://iceberg.apache.org/spec/#file-system-tables).
//
//     metadata/vN.metadata.json ──> manifest list ──> manifests ──> data files
//     schema, properties, snapshots
//
// The highest N is current. Only other tools need `version-hint.text`. These properties are Moldau's:
//
//     moldau.format            the version of these properties and of the rows
//     moldau.topic             some file systems would give the topics `a` and `A` one directory
//     moldau.schema            the current schema, with its JSON columns
//     moldau.position.N        how far the sink has come in partition N
//     moldau.rows              the rows that the table has, unless another tool has deleted or added some
//     moldau.last-sequence     that of Moldau's last snapshot, which another tool can expire
//     moldau.oldest-sequence   see table-commit.ts
//     moldau.erased            for which forgotten keys the files were checked, and up to which commit
//     moldau.imported          identifies the last commit of an import
//     moldau.retention         the connector that has first maintained the table, and its retention.ms
//     moldau.retained-since    the time before which the retention has removed records
//
// Invariants:
// - An instance never changes.
// - A damaged file or an unsupported change is a TableError, and never an incomplete list of files.
// - A file that the sweep can have deleted is an ExpiredSnapshotError, which a newer version does not have.

import { isDeepStrictEqual } from 'node:util';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import {
  canHaveDays,
  countFiles,
  countRows,
  type DataFile,
  decodeManifest,
  decodeManifestList,
  EVERYTHING,
  type Manifest,
  type ManifestEntry,
  overlaps,
  PARTITION_FIELDS,
  type Range,
  type SnapshotId,
} from './manifests.ts';
import { ParquetFile } from './parquet-file.ts';
import { damaged, ExpiredSnapshotError, TableError, unsupported } from './table-error.ts';
import { METADATA_DIRECTORY, readFile, type StoredFile, toInnerPath } from './table-files.ts';
import { type TableSchema, toIcebergSchema } from './table-schema.ts';
import type { TableReader } from './table-store.ts';

/** The fields that Moldau uses. It keeps the others as they are. */
export interface TableMetadata {
  readonly 'format-version': number;
  readonly 'table-uuid': string;
  readonly location: string;
  readonly 'last-sequence-number': number;
  readonly 'last-updated-ms': number;
  readonly 'last-column-id': number;
  readonly 'current-schema-id': number;
  readonly schemas: readonly { readonly 'schema-id': number; readonly fields: unknown }[];
  readonly 'default-spec-id': number;
  readonly 'partition-specs': readonly { readonly 'spec-id': number; readonly fields: unknown }[];
  readonly properties: Readonly<Record<string, string>>;
  readonly 'current-snapshot-id'?: SnapshotId | null | undefined;
  readonly snapshots?: readonly Snapshot[];
  readonly 'snapshot-log'?: readonly Pick<Snapshot, 'snapshot-id' | 'timestamp-ms'>[];
  readonly 'metadata-log'?: readonly unknown[];
  readonly refs?: Readonly<Record<string, { readonly 'snapshot-id': SnapshotId; readonly type: string }>>;
}

export interface Snapshot {
  readonly 'snapshot-id': SnapshotId;
  readonly 'parent-snapshot-id'?: SnapshotId | undefined;
  readonly 'sequence-number': number;
  readonly 'timestamp-ms': number;
  readonly 'manifest-list': string;
  readonly 'schema-id'?: number;
  readonly summary?: Readonly<Record<string, string>>;
}

/** How far the sink has come in a partition. */
export interface Position {
  /** The offset of the first record that the table does not have yet. */
  readonly next: number;
  /** The sink's history, which is opaque here. */
  readonly history: string | undefined;
  /** Makes the positions of two writers differ. */
  readonly writer: string;
  /** Encloses the offsets that the sink could not read. Their records are from before `foundAtMs`. */
  readonly gap?: { readonly start: number; readonly end: number; readonly foundAtMs: number } | undefined;
}

export interface Retention {
  readonly connector: string;
  /** -1 keeps every record. */
  readonly ms: number;
}

export interface ErasureMark {
  readonly fingerprint: string;
  readonly sequence: number;
}

export const FORMAT = '1';
export const PROPERTY = {
  format: 'moldau.format',
  topic: 'moldau.topic',
  schema: 'moldau.schema',
  position: 'moldau.position.',
  rows: 'moldau.rows',
  lastSequence: 'moldau.last-sequence',
  oldestSequence: 'moldau.oldest-sequence',
  erased: 'moldau.erased',
  imported: 'moldau.imported',
  retention: 'moldau.retention',
  retainedSince: 'moldau.retained-since',
} as const;
export const DAY_MS = 86_400_000;

const VERSION_NAME = /^v([1-9]\d*)\.metadata\.json$/;
/** Compressed metadata, and that of a catalog, which Moldau's commits would bypass. */
const OTHER_VERSION_NAME = /^(?:v\d+\.gz|\d+-[\da-f-]{36}(?:\.gz)?)\.metadata\.json$/;
const MAX_CACHED_FILES = 8;

export class ArchiveTable {
  readonly topic: string;
  readonly version: number;
  readonly metadata: TableMetadata;
  readonly schema: TableSchema;
  readonly #store: TableReader;
  /** Decoded manifests and lists. All versions of a table use the same map. */
  readonly #cache: Map<string, unknown>;

  /**
   * Resolves to undefined if there is no table.
   *
   * @param known an earlier result, which is returned if it is still current
   * @throws TableError, or the error of the store
   */
  static async load(
    store: TableReader,
    topic: string,
    known?: ArchiveTable,
  ): Promise<ArchiveTable | undefined> {
    for (let missing: number | undefined; ;) {
      const version = (await listVersions(store, topic)).at(-1);
      if (version === undefined) return undefined;
      if (version === known?.version) return known;
      const path = versionPath(topic, version);
      const content = await store.read(path);
      // A writer can have removed the file since the listing.
      if (content === undefined && version !== missing) missing = version;
      else
        try {
          if (content === undefined) throw new Error('it cannot be read');
          return new ArchiveTable(store, topic, version, parseJsonBytes(content) as TableMetadata, known);
        } catch (cause) {
          throw damaged(path, cause);
        }
    }
  }

  /** @throws TableError */
  constructor(
    store: TableReader,
    topic: string,
    version: number,
    metadata: TableMetadata,
    earlier?: ArchiveTable,
  ) {
    this.#store = store;
    this.#cache = earlier === undefined ? new Map() : earlier.#cache;
    this.topic = topic;
    this.version = version;
    this.metadata = metadata;
    this.schema = checkMetadata(topic, metadata);
    const currentId = String(metadata['current-snapshot-id'] ?? -1);
    if (currentId !== '-1' && this.snapshot === undefined)
      throw new Error(`it lacks the snapshot ${currentId}`);
    // A rollback leaves the positions as they are, so the sink would never write the records again.
    if (this.#isRolledBack()) throw unsupported(topic, 'the table was rolled back to an earlier snapshot');
  }

  get uuid(): string {
    return this.metadata['table-uuid'];
  }

  get sequence(): number {
    return this.metadata['last-sequence-number'];
  }

  /** Undefined until the table has had a file. */
  get snapshot(): Snapshot | undefined {
    const id = String(this.metadata['current-snapshot-id']);
    return this.metadata.snapshots?.findLast((snapshot) => String(snapshot['snapshot-id']) === id);
  }

  get oldestSequence(): number {
    return Number(this.metadata.properties[PROPERTY.oldestSequence] ?? 0);
  }

  /** In ms since the Unix epoch, or -Infinity if the retention has removed nothing. */
  get retainedSinceMs(): number {
    return Number(this.metadata.properties[PROPERTY.retainedSince] ?? -Infinity);
  }

  /**
   * Undefined until the first maintenance.
   *
   * @throws TableError
   */
  get retention(): Retention | undefined {
    return this.#parseProperty(PROPERTY.retention, ({ ms }: Retention) => Number.isSafeInteger(ms));
  }

  /** @throws TableError */
  get erased(): ErasureMark | undefined {
    return this.#parseProperty(PROPERTY.erased, ({ sequence }: ErasureMark) =>
      Number.isSafeInteger(sequence),
    );
  }

  get partitions(): number[] {
    return Object.keys(this.metadata.properties)
      .filter((name) => name.startsWith(PROPERTY.position))
      .map((name) => Number(name.slice(PROPERTY.position.length)));
  }

  /** @throws TableError */
  findPosition(partition: number): Position | undefined {
    const isValid = ({ next }: Position): boolean => Number.isSafeInteger(next) && next >= 0;
    return this.#parseProperty(PROPERTY.position + partition, isValid);
  }

  /**
   * Returns a sentence if another tool has changed the number of rows.
   *
   * @throws TableError, or the error of the store
   */
  async describeChangedRows(): Promise<string | undefined> {
    const expected = Number(this.metadata.properties[PROPERTY.rows] ?? 0);
    const actual = (await this.listManifests()).reduce((sum, manifest) => sum + countRows(manifest), 0);
    if (actual === expected) return undefined;
    return (
      `Another tool has ${actual < expected ? 'deleted' : 'added'} rows: the archive of ${this.topic} has ` +
      `${actual} instead of ${expected}. If that was intended, set the table's property ${PROPERTY.rows} to ${actual}.`
    );
  }

  /** @throws TableError, or the error of the store */
  async listManifests(snapshot = this.snapshot): Promise<readonly Manifest[]> {
    if (snapshot === undefined) return [];
    const manifests = await this.#decode(
      { path: toInnerPath(snapshot['manifest-list']) },
      decodeManifestList,
    );
    for (const manifest of snapshot === this.snapshot ? manifests : []) {
      if (countFiles(manifest) === 0) continue;
      if (manifest.content !== 0)
        throw unsupported(this.topic, `${manifest.manifest_path} has delete files. Rewrite their data files`);
      if (manifest.partition_spec_id !== 0)
        throw unsupported(this.topic, `${manifest.manifest_path} has another partitioning`);
    }
    return manifests;
  }

  /**
   * The paths of the entries are relative to the table.
   *
   * @throws TableError, or the error of the store
   */
  readManifest(manifest: Manifest): Promise<readonly ManifestEntry[]> {
    const file = { path: toInnerPath(manifest.manifest_path), bytes: manifest.manifest_length };
    return this.#decode(file, (bytes) =>
      decodeManifest(bytes, manifest).map((entry) => ({
        ...entry,
        file: { ...entry.file, path: toInnerPath(entry.file.path) },
      })),
    );
  }

  /**
   * Yields the data files of some days, in which -1 stands for the records without a timestamp.
   *
   * @throws TableError, or the error of the store
   */
  async *listDays(days: Range = EVERYTHING, snapshot = this.snapshot): AsyncGenerator<DataFile> {
    for (const manifest of await this.listManifests(snapshot)) {
      if (countFiles(manifest) === 0 || !canHaveDays(manifest, days)) continue;
      for (const { status, file } of await this.readManifest(manifest))
        if (status !== 'deleted' && overlaps(days, { min: file.day ?? -1, max: file.day ?? -1 })) yield file;
    }
  }

  /**
   * Returns the data files that can have records of a period, in ms.
   *
   * @throws TableError, or the error of the store
   */
  async listFiles(times: Range = EVERYTHING): Promise<DataFile[]> {
    const days = { min: Math.floor(times.min / DAY_MS), max: Math.floor(times.max / DAY_MS) };
    const files: DataFile[] = [];
    for await (const file of this.listDays(days)) if (overlaps(file.times, times)) files.push(file);
    return files;
  }

  /** @throws TableError, or the error of the store */
  async openFile(file: DataFile): Promise<ParquetFile> {
    const bytes = await this.#read(file);
    return await this.withFile(file, () => new ParquetFile(bytes, this.schema));
  }

  /** Reports an error of `decode` as damage to a file. */
  async withFile<Result>(file: StoredFile, decode: () => Result | Promise<Result>): Promise<Result> {
    try {
      return await decode();
    } catch (cause) {
      throw damaged(`${this.topic}/${file.path}`, cause);
    }
  }

  #parseProperty<Value>(name: string, isValid: (value: Value) => boolean): Value | undefined {
    const text = this.metadata.properties[name];
    if (text === undefined) return undefined;
    try {
      const value = JSON.parse(text) as Value;
      if (isValid(value)) return value;
      throw new Error(`the property ${name} is invalid`);
    } catch (cause) {
      throw damaged(versionPath(this.topic, this.version), cause);
    }
  }

  async #read(file: StoredFile): Promise<Uint8Array> {
    try {
      return await readFile(this.#store, this.topic, file);
    } catch (cause) {
      if (!(cause instanceof TableError)) throw cause;
      const current = await ArchiveTable.load(this.#store, this.topic, this);
      if (current === undefined || current.oldestSequence <= this.oldestSequence) throw cause;
      throw new ExpiredSnapshotError(this.topic, { cause });
    }
  }

  async #decode<Result>(file: StoredFile, decode: (bytes: Uint8Array) => Result): Promise<Result> {
    let result = this.#cache.get(file.path) as Result | undefined;
    if (result === undefined) {
      const bytes = await this.#read(file);
      result = await this.withFile(file, () => decode(bytes));
    }
    this.#cache.delete(file.path);
    this.#cache.set(file.path, result);
    if (this.#cache.size > MAX_CACHED_FILES) this.#cache.delete(this.#cache.keys().next().value!);
    return result;
  }

  /** Whether the ancestors of the current snapshot, as far as they remain, lack Moldau's last one. */
  #isRolledBack(): boolean {
    const own = Number(this.metadata.properties[PROPERTY.lastSequence] ?? 0);
    let { snapshot } = this;
    while (snapshot !== undefined && snapshot['sequence-number'] > own) {
      const { 'parent-snapshot-id': parent, 'sequence-number': sequence } = snapshot;
      snapshot = this.metadata.snapshots!.find(
        (each) => each['sequence-number'] < sequence && String(each['snapshot-id']) === String(parent),
      );
      if (snapshot === undefined) return false;
    }
    return (snapshot?.['sequence-number'] ?? 0) < own;
  }
}

/** Returns the numbers of a table's metadata files, in ascending order. */
export async function listVersions(store: TableReader, topic: string): Promise<number[]> {
  const names = await store.list(`${topic}/${METADATA_DIRECTORY}`);
  const other = names.find((name) => OTHER_VERSION_NAME.test(name));
  if (other !== undefined) throw unsupported(topic, `it has written the metadata file ${other}`);
  return names.flatMap((name) => Number(VERSION_NAME.exec(name)?.[1]) || []).sort((a, b) => a - b);
}

export function versionPath(topic: string, version: number): string {
  return `${topic}/${METADATA_DIRECTORY}/v${version}.metadata.json`;
}

function checkMetadata(topic: string, metadata: TableMetadata): TableSchema {
  const { properties, schemas } = metadata;
  if (properties[PROPERTY.format] !== FORMAT || properties[PROPERTY.topic] !== topic)
    throw new TableError(
      `The table in the directory ${topic} is not an archive of that topic in the format ${FORMAT}. It has the ` +
        `topic ${properties[PROPERTY.topic] ?? '(none)'} and the format ${properties[PROPERTY.format] ?? '(none)'}. ` +
        'Use the Moldau version that wrote it, or another URL.',
    );
  if (metadata['format-version'] !== 2)
    throw unsupported(topic, `the format version is ${metadata['format-version']}`);
  const spec = metadata['partition-specs'].find((each) => each['spec-id'] === metadata['default-spec-id']);
  if (spec?.['spec-id'] !== 0 || !isDeepStrictEqual(spec.fields, PARTITION_FIELDS))
    throw unsupported(topic, 'the partitioning has changed');
  const schema = JSON.parse(properties[PROPERTY.schema]!) as TableSchema;
  const current = schemas.find((each) => each['schema-id'] === metadata['current-schema-id']);
  if (!isDeepStrictEqual(current?.fields, toIcebergSchema(schema).fields))
    throw unsupported(topic, 'the columns have changed');
  return schema;
}
