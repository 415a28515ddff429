// Creates and changes the table of an archive. Every change is one call of `publish`, which a catalog could
// replace: it creates the next metadata file, unless another writer has been first.
//
// A commit rewrites only the manifests that lose a file, and those that are not full. So its cost does not
// grow with the table. It also expires old snapshots, and notes the oldest remaining sequence number.
//
// Invariants:
// - A file is committed only if it was written at `oldestSequence` or later. table-sweep.ts deletes only
//   earlier ones, so it never deletes a file that a slow writer will commit, whatever the clocks say.
// - A commit counts as successful only if no later version exists. Old metadata files are deleted, so a
//   writer that was paused can create one of them again.

import { invariant } from '@moldau/primitives';
import { type Clock, expiryNow, type Random } from '@moldau/runtime';
import { stringifyJson } from '@moldau/schemas/data/payload';
import {
  ArchiveTable,
  type ErasureMark,
  FORMAT,
  listVersions,
  type Position,
  PROPERTY,
  type Retention,
  type Snapshot,
  type TableMetadata,
  versionPath,
} from './archive-table.ts';
import {
  canHaveDays,
  countFiles,
  countRows,
  type DataFile,
  describeManifest,
  encodeManifest,
  encodeManifestList,
  type Manifest,
  type ManifestEntry,
  PARTITION_FIELDS,
  sumRows,
} from './manifests.ts';
import { MAX_FILE_BYTES } from './parquet-file.ts';
import { ExpiredSnapshotError, TableError } from './table-error.ts';
import { findOwnSequence, MANIFEST_DIRECTORY, METADATA_DIRECTORY, writeFile } from './table-files.ts';
import { EMPTY_SCHEMA, type TableSchema, toIcebergSchema } from './table-schema.ts';
import type { TableStore } from './table-store.ts';

export interface TableWriterDeps {
  readonly store: TableStore;
  readonly clock: Clock;
  readonly random: Random;
  /** Returns the URL of the store for other readers, such as hdfs://nameservice/archive. */
  readonly location: () => Promise<string>;
}

export interface TableChange {
  readonly schema?: TableSchema;
  readonly added?: readonly DataFile[];
  readonly removed?: readonly DataFile[];
  readonly positions?: ReadonlyMap<number, Position>;
  readonly erased?: ErasureMark;
  readonly imported?: string;
  readonly retention?: Retention;
  readonly retainedSinceMs?: number;
}

export type CommitResult =
  | { readonly outcome: 'committed'; readonly table: ArchiveTable }
  /** Another writer has changed the table. Only the table's next version shows whether it has this change. */
  | { readonly outcome: 'raced' }
  /** An added file is too old, or a removed one is gone. The change can never succeed. */
  | { readonly outcome: 'stale' };

/** Iceberg's own property. A query that runs for longer can lose its files. */
const SNAPSHOT_AGE_PROPERTY = 'history.expire.max-snapshot-age-ms';
const DEFAULT_SNAPSHOT_AGE_MS = 3_600_000;
const MANIFEST_FILES = 100;
const RETAINED_VERSIONS = 10;

/**
 * Loads a topic's table, and creates it if it is missing.
 *
 * @throws TableError, or the error of the store
 */
export async function openTable(
  deps: TableWriterDeps,
  topic: string,
  known?: ArchiveTable,
): Promise<ArchiveTable> {
  const { store, clock, random } = deps;
  for (;;) {
    const existing = await ArchiveTable.load(store, topic, known);
    if (existing !== undefined) return existing;
    const [leftover] = await store.list(`${topic}/${MANIFEST_DIRECTORY}`);
    if (leftover !== undefined && (await listVersions(store, topic)).length === 0)
      throw new TableError(
        `The archive has ${topic}/${MANIFEST_DIRECTORY}/${leftover}, but no metadata. Restore the directory ` +
          `${topic}/${METADATA_DIRECTORY}, or move ${topic} elsewhere, so that the sink starts a new table.`,
      );
    const uuid = Buffer.from(random.bytes(16))
      .toString('hex')
      .replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
    const metadata = {
      'format-version': 2,
      'table-uuid': uuid,
      location: `${await deps.location()}/${topic}`,
      'last-sequence-number': 0,
      'last-updated-ms': Math.floor(clock.now()),
      'last-column-id': 0,
      'current-schema-id': 0,
      schemas: [],
      'default-spec-id': 0,
      'partition-specs': [{ 'spec-id': 0, fields: PARTITION_FIELDS }],
      'last-partition-id': PARTITION_FIELDS[0]!['field-id'],
      'default-sort-order-id': 0,
      'sort-orders': [{ 'order-id': 0, fields: [] }],
      properties: {
        [PROPERTY.format]: FORMAT,
        [PROPERTY.topic]: topic,
        // Moldau reads a whole file at once, so another tool's compaction must not make a larger one.
        'write.target-file-size-bytes': String(MAX_FILE_BYTES),
      },
    };
    await publish(store, new ArchiveTable(store, topic, 1, withSchema(metadata, EMPTY_SCHEMA)));
    known = undefined;
  }
}

/**
 * Commits a change to the newest version that the caller knows. An empty change only expires snapshots, and
 * follows a move of the table. If that changes nothing either, it writes nothing.
 *
 * @throws TableError, or the error of the store, after which the commit can have succeeded
 */
export async function commitChange(
  deps: TableWriterDeps,
  base: ArchiveTable,
  change: TableChange,
): Promise<CommitResult> {
  const { schema, added = [], removed = [], positions = [], erased, retention, retainedSinceMs } = change;
  if (added.some(({ path }) => (findOwnSequence(path, base) ?? -1) < base.oldestSequence))
    return { outcome: 'stale' };
  const location = `${await deps.location()}/${base.topic}`;
  // Iceberg refuses a table whose times decrease.
  const nowMs = Math.max(Math.floor(deps.clock.now()), base.metadata['last-updated-ms']);
  let metadata = expireSnapshots(base.metadata, expiryNow(deps.clock));
  const hasMoved = location !== metadata.location;
  if (metadata === base.metadata && !hasMoved && Object.keys(change).length === 0)
    return { outcome: 'committed', table: base };
  if (added.length + removed.length > 0 || (hasMoved && base.snapshot !== undefined)) {
    try {
      const snapshot = await new SnapshotWriter(deps, base, location).write(added, removed, nowMs);
      if (snapshot === undefined) return { outcome: 'stale' };
      metadata = withSnapshot(metadata, snapshot);
    } catch (error) {
      if (error instanceof ExpiredSnapshotError) return { outcome: 'raced' };
      throw error;
    }
  }
  if (schema !== undefined) metadata = withSchema(metadata, schema);
  const properties = { ...metadata.properties };
  properties[PROPERTY.rows] = String(
    Number(properties[PROPERTY.rows] ?? 0) + sumRows(added) - sumRows(removed),
  );
  for (const [partition, position] of positions)
    properties[PROPERTY.position + partition] = JSON.stringify(position);
  if (erased !== undefined) properties[PROPERTY.erased] = JSON.stringify(erased);
  if (change.imported !== undefined) properties[PROPERTY.imported] = change.imported;
  if (retention !== undefined) properties[PROPERTY.retention] = JSON.stringify(retention);
  if (retainedSinceMs !== undefined) properties[PROPERTY.retainedSince] = String(retainedSinceMs);
  metadata = { ...metadata, location, properties, 'last-updated-ms': nowMs, 'metadata-log': [] };
  const table = new ArchiveTable(deps.store, base.topic, base.version + 1, metadata, base);
  return (await publish(deps.store, table)) ? { outcome: 'committed', table } : { outcome: 'raced' };
}

/** Corrects the hint, which a crash or a slow writer can have left stale. */
export async function repairHint(store: TableStore, { topic, version }: ArchiveTable): Promise<void> {
  const hint = await store.read(hintPath(topic));
  if (Buffer.from(hint ?? []).toString() !== String(version))
    await store.write(hintPath(topic), Buffer.from(String(version)));
}

/** Returns whether the table is now the newest version. */
async function publish(store: TableStore, { topic, version, metadata }: ArchiveTable): Promise<boolean> {
  if (!(await store.claim(versionPath(topic, version), Buffer.from(stringifyJson(metadata))))) return false;
  const versions = await listVersions(store, topic);
  if (versions.at(-1) !== version) return false;
  await store.write(hintPath(topic), Buffer.from(String(version)));
  await store.remove(versions.slice(0, -RETAINED_VERSIONS).map((old) => versionPath(topic, old)));
  return true;
}

/** An incremental reader skips a `replace`, because it changes no data. */
function nameOperation(addedRows: number, removedRows: number): string {
  if (addedRows === removedRows) return 'replace';
  if (removedRows === 0) return 'append';
  return addedRows === 0 ? 'delete' : 'overwrite';
}

function hintPath(topic: string): string {
  return `${topic}/${METADATA_DIRECTORY}/version-hint.text`;
}

/** A snapshot's age counts from when it was replaced, because a query can have begun just before. */
function expireSnapshots(metadata: TableMetadata, nowMs: number): TableMetadata {
  const { snapshots = [], refs = {}, properties } = metadata;
  const maxAgeMs = Number(properties[SNAPSHOT_AGE_PROPERTY] ?? DEFAULT_SNAPSHOT_AGE_MS);
  const sorted = snapshots.toSorted((a, b) => a['sequence-number'] - b['sequence-number']);
  const oldest = sorted.findLast((snapshot) => snapshot['timestamp-ms'] < nowMs - maxAgeMs);
  const named = new Set(
    [metadata['current-snapshot-id'], ...Object.values(refs).map((ref) => ref['snapshot-id'])].map(String),
  );
  const oldestSequence = oldest?.['sequence-number'] ?? 0;
  if (oldestSequence <= Number(properties[PROPERTY.oldestSequence] ?? 0)) return metadata;
  const kept = sorted.filter(
    (snapshot) => snapshot['sequence-number'] >= oldestSequence || named.has(String(snapshot['snapshot-id'])),
  );
  const log = metadata['snapshot-log'] ?? [];
  const ids = new Set(kept.map((snapshot) => String(snapshot['snapshot-id'])));
  return {
    ...metadata,
    snapshots: kept,
    'snapshot-log': log.slice(log.findLastIndex((entry) => !ids.has(String(entry['snapshot-id']))) + 1),
    properties: { ...properties, [PROPERTY.oldestSequence]: String(oldestSequence) },
  };
}

function withSnapshot(metadata: TableMetadata, snapshot: Snapshot): TableMetadata {
  const { snapshots = [], 'snapshot-log': log = [], refs } = metadata;
  const { 'snapshot-id': id, 'timestamp-ms': timeMs } = snapshot;
  return {
    ...metadata,
    'last-sequence-number': snapshot['sequence-number'],
    'current-snapshot-id': id,
    snapshots: [...snapshots, snapshot],
    'snapshot-log': [...log, { 'snapshot-id': id, 'timestamp-ms': timeMs }],
    refs: { ...refs, main: { ...refs?.['main'], 'snapshot-id': id, type: 'branch' } },
    properties: { ...metadata.properties, [PROPERTY.lastSequence]: String(snapshot['sequence-number']) },
  };
}

function withSchema(metadata: TableMetadata, schema: TableSchema): TableMetadata {
  const used = new Set(metadata.snapshots?.map((snapshot) => snapshot['schema-id']));
  const id = Math.max(-1, ...metadata.schemas.map((each) => each['schema-id'])) + 1;
  return {
    ...metadata,
    'last-column-id': schema.lastColumnId,
    'current-schema-id': id,
    schemas: [
      ...metadata.schemas.filter((each) => used.has(each['schema-id'])),
      { ...toIcebergSchema(schema), 'schema-id': id },
    ],
    properties: { ...metadata.properties, [PROPERTY.schema]: JSON.stringify(schema) },
  };
}

/** Writes the manifests and the manifest list of one snapshot. */
class SnapshotWriter {
  readonly #deps: TableWriterDeps;
  readonly #base: ArchiveTable;
  readonly #location: string;
  readonly #id: number;
  readonly #sequence: number;
  readonly #manifests: Manifest[] = [];

  constructor(deps: TableWriterDeps, base: ArchiveTable, location: string) {
    this.#deps = deps;
    this.#base = base;
    this.#location = location;
    this.#id = 1 + deps.random.integer(2 ** 20) * 2 ** 32 + deps.random.integer(2 ** 32);
    this.#sequence = base.sequence + 1;
  }

  /** Resolves to undefined if the table lacks a file to remove. */
  async write(
    added: readonly DataFile[],
    removed: readonly DataFile[],
    nowMs: number,
  ): Promise<Snapshot | undefined> {
    const base = this.#base;
    const snapshotId = this.#id;
    const sequence = this.#sequence;
    const missing = new Set(removed.map(({ path }) => path));
    const days = [...new Set(removed.map(({ day }) => day ?? -1))];
    const deleted: ManifestEntry[] = [];
    const live: ManifestEntry[] = [];
    for (const manifest of await base.listManifests()) {
      if (countFiles(manifest) === 0) continue;
      const isFinal =
        countFiles(manifest) >= MANIFEST_FILES && manifest.manifest_path.startsWith(`${this.#location}/`);
      const canLose = days.some((day) => canHaveDays(manifest, { min: day, max: day }));
      const entries = isFinal && !canLose ? [] : await base.readManifest(manifest);
      const present = entries.filter(({ status }) => status !== 'deleted');
      if (isFinal && !present.some(({ file }) => missing.has(file.path))) {
        this.#manifests.push(manifest);
        continue;
      }
      for (const entry of present)
        if (missing.delete(entry.file.path)) deleted.push({ ...entry, status: 'deleted', snapshotId });
        else live.push({ ...entry, status: 'existing' });
      await this.#writeFullManifests(live);
    }
    if (missing.size > 0) return undefined;
    for (const file of added)
      live.push({ status: 'added', snapshotId, sequence, fileSequence: sequence, file });
    await this.#writeFullManifests(live);
    if (live.length + deleted.length > 0) await this.#writeManifest([...live, ...deleted]);
    invariant(
      this.#manifests.every(({ content }) => content === 0),
      'a commit would keep delete files',
    );
    const list = await writeFile(this.#deps, base, MANIFEST_DIRECTORY, encodeManifestList(this.#manifests));
    const parent = base.snapshot?.['snapshot-id'];
    return {
      'snapshot-id': snapshotId,
      ...(parent !== undefined && { 'parent-snapshot-id': parent }),
      'sequence-number': sequence,
      'timestamp-ms': nowMs,
      'manifest-list': `${this.#location}/${list.path}`,
      'schema-id': base.metadata['current-schema-id'],
      summary: this.#summarize(added, removed),
    };
  }

  /** Takes the oldest days, whose files are the least likely to change again. */
  async #writeFullManifests(live: ManifestEntry[]): Promise<void> {
    live.sort((a, b) => (a.file.day ?? -1) - (b.file.day ?? -1));
    while (live.length >= 2 * MANIFEST_FILES - 1 || (live.length > MANIFEST_FILES && this.#isSettled(live)))
      await this.#writeManifest(live.splice(0, MANIFEST_FILES));
  }

  /** Whether the first manifest of the entries would have no file of their last day. */
  #isSettled(live: readonly ManifestEntry[]): boolean {
    return live[MANIFEST_FILES - 1]!.file.day !== live.at(-1)!.file.day;
  }

  async #writeManifest(entries: readonly ManifestEntry[]): Promise<void> {
    const toUrl = <File extends { readonly path: string }>(file: File): File => ({
      ...file,
      path: `${this.#location}/${file.path}`,
    });
    const stored = entries.map((entry) => ({ ...entry, file: toUrl(entry.file) }));
    const schema = {
      ...toIcebergSchema(this.#base.schema),
      'schema-id': this.#base.metadata['current-schema-id'],
    };
    const file = await writeFile(this.#deps, this.#base, MANIFEST_DIRECTORY, encodeManifest(stored, schema));
    this.#manifests.push(describeManifest(toUrl(file), entries, { id: this.#id, sequence: this.#sequence }));
  }

  #summarize(added: readonly DataFile[], removed: readonly DataFile[]): Record<string, string> {
    const total = (count: (manifest: Manifest) => number): string =>
      String(this.#manifests.reduce((sum, manifest) => sum + count(manifest), 0));
    return {
      operation: nameOperation(sumRows(added), sumRows(removed)),
      'total-data-files': total(countFiles),
      'total-records': total(countRows),
      'engine-name': 'moldau',
    };
  }
}
