// The format of a backup. A cycle is a full copy and the increments after it. Each upload round adds a
// manifest, which describes the changes since its parent (manifest-chain.ts). All objects are sealed
// (backup-cipher.ts), and their batches can be compressed (chunk-compression.ts).
//
//   cycles/000001/manifests/0000000/042       JSON \n the batches of a small round
//   cycles/000001/data/0000000/042-<name>     record batches in wire format, metadata, or file names
//   files/...                                 the content of the connectors' files (file-index.ts)
//
// Invariants:
// - A manifest is written once, after all objects that it lists. A cycle needs no object of another one.
// - A manifest names its parent by a hash, and its data objects by random names. With a key, no object of
//   another backup or history can therefore take their place.
// - `decodeManifest` checks the type and the range of every field, because a backup is untrusted input.
import { hash } from 'node:crypto';
import type { StoredObject } from '@moldau/runtime';
import { expandChunks } from './chunk-compression.ts';

export const MAX_MANIFEST_BYTES = 64 * 1024 * 1024;
/** Only an object with a single large batch or the metadata comes close to this size. */
export const MAX_OBJECT_BYTES = 256 * 1024 * 1024;
/** Limits the filler batches that a restore writes before a partition's first offset. */
const MAX_OFFSET = 2 ** 48;
/** The highest time that a Date can hold. */
const MAX_TIME_MS = 8.64e15;
/** The longest time between two points of a running broker. A longer silence is therefore suspicious. */
export const MAX_POINT_INTERVAL_MS = 120_000;
export const EMPTY_INVENTORY: Inventory = { count: 0, bytes: 0, checksum: 0 };

export interface Manifest {
  /** Random, and the same in all cycles of a backup. */
  readonly backupId: string;
  /** The name of the store to which the broker has written. */
  readonly location: string;
  /** Identifies the history of the writer. A takeover raises it. */
  readonly ownerEpoch: number;
  readonly cycle: number;
  readonly sequence: number;
  /** Null if the manifest describes the cycle from its start. A takeover can skip the discarded points. */
  readonly parent: ManifestLink | null;
  /** True if `copies` has all partitions, and not only those that have changed since the parent. */
  readonly isCheckpoint: boolean;
  /** The cycle's objects up to this round, without this manifest. */
  readonly inventory: Inventory;
  /** The size of the batches and metadata that the cycle has copied so far. */
  readonly totalBytes: number;
  /** The cycle's newest restorable point. Null until the full copy is complete. */
  readonly point: StoredPoint | null;
  readonly copies: readonly PartitionCopy[];
  readonly objects: readonly RecordsObject[];
  /** Describes the batches in the manifest itself, which follow those of `objects`. */
  readonly chunks: readonly Chunk[];
}

export interface ManifestLink {
  readonly sequence: number;
  /** The size of the sealed object. */
  readonly bytes: number;
  /** The SHA-256 of the content. */
  readonly digest: string;
}

export interface StoredManifest extends Manifest {
  readonly link: ManifestLink;
  /** True for an earlier format that no key has encrypted or authenticated. */
  readonly predatesEncryption?: boolean;
  /** The content of `chunks`. */
  readonly batches: Uint8Array;
}

/** Summarizes the names and sizes of objects, so that a listing shows whether all of them exist. */
export interface Inventory {
  readonly count: number;
  readonly bytes: number;
  readonly checksum: number;
}

/** The batches of several partitions. */
export interface ChunkedBatches {
  readonly chunks: readonly Chunk[];
  readonly batches: Uint8Array;
}

export interface StoredPoint {
  /** The manifest that completed the point. */
  readonly sequence: number;
  /** Milliseconds since the Unix epoch. It never decreases within a cycle. */
  readonly timeMs: number;
  /** The time of the cycle's first point. */
  readonly firstTimeMs: number;
  /** The time of the last point that differed from the one before it. */
  readonly changedMs: number;
  /** That of the manifest that completed the point. */
  readonly ownerEpoch: number;
  /** The takeovers since the cycle's first point, oldest first. */
  readonly takeovers: readonly StoredTakeover[];
  /** The partitions that the broker could not read. Their copies can end before the point. */
  readonly unread: readonly UnreadPartition[];
  readonly metadata: DataObject;
  /** The topic of the built-in schema registry. Null if the registry is disabled. */
  readonly schemasTopic: string | null;
  /** The connectors' files. A point of an earlier release has none. */
  readonly files?: StoredFiles | undefined;
}

export interface StoredFiles {
  /** When the scan of the files began, in ms since the Unix epoch. 0 until their first copy is complete. */
  readonly scanMs: number;
  /** See file-index.ts. */
  readonly index: readonly DataObject[];
}

interface StoredTakeover {
  readonly formerEpoch: number;
  /** The time of the former owner's last point. */
  readonly lastMs: number;
  /** The time of the new owner's first point. */
  readonly firstMs: number;
}

interface UnreadPartition {
  /** The result of `partitionIdKey`. */
  readonly key: string;
  /** The log's end offset. An inaccessible log can have later records. */
  readonly endOffset: number;
}

/** What a cycle has of one partition. A partition that has never had a record has no copy. */
export interface PartitionCopy {
  /** The result of `partitionIdKey`. */
  readonly key: string;
  /** The manifest in which the copy starts. Chunks with another value belong to a discarded copy. */
  readonly since: number;
  readonly startOffset: number;
  readonly endOffset: number;
  /** The CRC of the last batch, by which a restarted broker checks that its log continues the copy. */
  readonly lastCrc: number;
  /** The leader epoch of that batch, which the CRC does not cover. */
  readonly lastEpoch: number;
  /** The first offset of that epoch. A log without the epoch lacks at least the records from there on. */
  readonly lastEpochStart: number;
}

export interface DataObject {
  /** The manifest that added the object. */
  readonly sequence: number;
  /** Random hex digits. */
  readonly name: string;
  /** The size of the sealed object. */
  readonly bytes: number;
}

export interface RecordsObject extends DataObject {
  /** The object's content, in order. */
  readonly chunks: readonly Chunk[];
}

/** Consecutive batches of one partition. */
export interface Chunk {
  readonly key: string;
  /** That of the copy to which the batches belong. */
  readonly since: number;
  /** The size without the backup's compression. */
  readonly bytes: number;
  readonly endOffset: number;
}

/**
 * Why a backup cannot be written or restored:
 * - `DAMAGED`: an object is missing or invalid.
 * - `UNSUPPORTED_FORMAT`: a newer release, or a build that was never released, wrote the backup.
 * - `WRONG_KEY`: an object has another key than the reader, or only one of them has a key.
 * - `NOT_OWNER`: the owner record does not confirm this broker.
 * - `TOO_LARGE`: an object would exceed the size that a restore accepts.
 * - `NO_POINT`: there is no consistent point, or none at the requested time.
 * - `INVALID_REQUEST`: the data directory of a restore is unsuitable.
 */
export type BackupErrorCode =
  | 'DAMAGED'
  | 'UNSUPPORTED_FORMAT'
  | 'WRONG_KEY'
  | 'NOT_OWNER'
  | 'TOO_LARGE'
  | 'NO_POINT'
  | 'INVALID_REQUEST';

export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly code: BackupErrorCode;
  /** The object that is damaged. */
  readonly objectKey: string | undefined;
  constructor(code: BackupErrorCode, message: string, options?: { cause?: unknown; objectKey?: string }) {
    super(message, options);
    this.code = code;
    this.objectKey = options?.objectKey;
  }
}

export const isDamage = (error: unknown): error is BackupError =>
  error instanceof BackupError && error.code === 'DAMAGED';

export const damageError = (key: string, problem: string, cause?: unknown): BackupError =>
  new BackupError('DAMAGED', `The object ${key} ${problem}.`, { cause, objectKey: key });

export const cyclePrefix = (cycle: number): string => `cycles/${String(cycle).padStart(6, '0')}/`;

export const manifestKey = (cycle: number, sequence: number): string =>
  `${cyclePrefix(cycle)}manifests/${sequencePath(sequence)}`;

export const dataKey = (cycle: number, { sequence, name }: Pick<DataObject, 'sequence' | 'name'>): string =>
  `${cyclePrefix(cycle)}data/${sequencePath(sequence)}-${name}`;

/** The slash keeps the directories of a backup on a file system small. */
function sequencePath(sequence: number): string {
  const digits = String(sequence).padStart(10, '0');
  return `${digits.slice(0, -3)}/${digits.slice(-3)}`;
}

/** Returns the round that has added an object, or undefined if the name is not ours. */
export function sequenceOf(key: string): number | undefined {
  const match = /^cycles\/\d{6}\/(?:manifests\/(\d{7}\/\d{3})|data\/(\d{7}\/\d{3})-[0-9a-f]{1,64})$/.exec(
    key,
  );
  return match === null ? undefined : Number((match[1] ?? match[2]!).replace('/', ''));
}

export function addToInventory(inventory: Inventory, { key, bytes }: StoredObject): Inventory {
  const checksum = Number.parseInt(hash('sha256', `${key} ${bytes}`).slice(0, 8), 16);
  return {
    count: inventory.count + 1,
    bytes: inventory.bytes + bytes,
    checksum: (inventory.checksum ^ checksum) >>> 0,
  };
}

/** Returns the data objects that a point needs besides the batches. */
export const listPointObjects = (point: StoredPoint | null): DataObject[] =>
  point === null ? [] : [point.metadata, ...(point.files?.index ?? [])];

/** Returns -Infinity if there is no point. */
export const pointTimeOf = (manifest: Manifest | undefined): number => manifest?.point?.timeMs ?? -Infinity;

export const sumBytes = (items: readonly { readonly bytes: number }[]): number =>
  items.reduce((sum, { bytes }) => sum + bytes, 0);

export function* splitChunks({ chunks, batches }: ChunkedBatches): Generator<[Chunk, Uint8Array]> {
  let position = 0;
  for (const chunk of chunks) {
    yield [chunk, batches.subarray(position, position + chunk.bytes)];
    position += chunk.bytes;
  }
}

/**
 * Returns the batches in the content of the object `key`.
 * @throws BackupError `DAMAGED`
 */
export function decodeBatches(content: Uint8Array, chunks: readonly Chunk[], key: string): Uint8Array {
  const sizes = chunks.map(({ bytes }) => bytes);
  const batches = expandChunks(content, sizes);
  if (batches === undefined) throw damageError(key, 'does not match its manifest');
  return batches;
}

/** Estimates the memory of a manifest, whose batches are smaller in the store. */
export const loadedBytes = ({ link, batches }: StoredManifest): number =>
  Math.max(link.bytes, batches.length);

export const encodeManifest = (manifest: Manifest, batches: Uint8Array): Uint8Array =>
  Buffer.concat([Buffer.from(`${JSON.stringify(manifest)}\n`), batches]);

export const digestManifest = (content: Uint8Array): string => hash('sha256', content, 'base64url');

/** @throws BackupError `DAMAGED` */
export function decodeManifest(content: Uint8Array, { key, bytes }: StoredObject): StoredManifest {
  const lineEnd = content.indexOf(0x0a);
  let manifest: Manifest;
  try {
    manifest = JSON.parse(new TextDecoder().decode(content.subarray(0, lineEnd))) as Manifest;
  } catch (error) {
    throw damageError(key, 'is not JSON', error);
  }
  if (!isManifest(manifest) || manifestKey(manifest.cycle, manifest.sequence) !== key)
    throw damageError(key, 'is not a valid manifest');
  return {
    ...manifest,
    batches: decodeBatches(content.subarray(lineEnd + 1), manifest.chunks, key),
    link: { sequence: manifest.sequence, bytes, digest: digestManifest(content) },
  };
}

function isManifest(manifest: Manifest): boolean {
  return (
    isObject(manifest) &&
    [manifest.backupId, manifest.location].every((text) => typeof text === 'string') &&
    [manifest.ownerEpoch, manifest.cycle, manifest.sequence].every((number) => isInteger(number)) &&
    (manifest.parent === null || isLink(manifest.parent, manifest.sequence - 1)) &&
    typeof manifest.isCheckpoint === 'boolean' &&
    isInventory(manifest.inventory) &&
    isArrayOf(manifest.chunks, isChunk) &&
    isInteger(manifest.totalBytes) &&
    (manifest.point === null || isPoint(manifest.point, manifest.sequence)) &&
    isArrayOf(manifest.copies, (copy) => isCopy(copy, manifest.sequence)) &&
    isArrayOf(manifest.objects, (object) => isRecordsObject(object, manifest.sequence))
  );
}

function isPoint(point: StoredPoint, maxSequence: number): boolean {
  return (
    isObject(point) &&
    isInteger(point.sequence, maxSequence) &&
    isInteger(point.timeMs, MAX_TIME_MS) &&
    isInteger(point.firstTimeMs, MAX_TIME_MS) &&
    isInteger(point.changedMs, MAX_TIME_MS) &&
    isInteger(point.ownerEpoch) &&
    isArrayOf(point.takeovers, isTakeover) &&
    isArrayOf(point.unread, ({ key, endOffset }) => isKey(key) && isInteger(endOffset, MAX_OFFSET)) &&
    isDataObject(point.metadata, maxSequence) &&
    (point.schemasTopic === null || typeof point.schemasTopic === 'string') &&
    (point.files === undefined || isFiles(point.files, maxSequence))
  );
}

function isFiles(files: StoredFiles, maxSequence: number): boolean {
  return (
    isObject(files) &&
    isInteger(files.scanMs, MAX_TIME_MS) &&
    isArrayOf(files.index, (object) => isDataObject(object, maxSequence))
  );
}

function isCopy(copy: PartitionCopy, maxSequence: number): boolean {
  return (
    isKey(copy.key) &&
    isInteger(copy.since, maxSequence) &&
    isInteger(copy.endOffset, MAX_OFFSET) &&
    isInteger(copy.startOffset, copy.endOffset) &&
    isInteger(copy.lastCrc) &&
    Number.isInteger(copy.lastEpoch) &&
    isInteger(copy.lastEpochStart, MAX_OFFSET)
  );
}

function isRecordsObject(object: RecordsObject, maxSequence: number): boolean {
  return isDataObject(object, maxSequence) && isArrayOf(object.chunks, isChunk);
}

function isDataObject(object: DataObject, maxSequence: number): boolean {
  return (
    isObject(object) &&
    isInteger(object.sequence, maxSequence) &&
    typeof object.name === 'string' &&
    /^[0-9a-f]{1,64}$/.test(object.name) &&
    isInteger(object.bytes, MAX_OBJECT_BYTES) &&
    object.bytes > 0
  );
}

const isLink = (link: ManifestLink, maxSequence: number): boolean =>
  isObject(link) &&
  isInteger(link.sequence, maxSequence) &&
  isInteger(link.bytes) &&
  typeof link.digest === 'string';

const isTakeover = ({ formerEpoch, lastMs, firstMs }: StoredTakeover): boolean =>
  isInteger(formerEpoch) && isInteger(firstMs, MAX_TIME_MS) && isInteger(lastMs, firstMs);

const isInventory = (inventory: Inventory): boolean =>
  isObject(inventory) &&
  [inventory.count, inventory.bytes, inventory.checksum].every((number) => isInteger(number));

const isChunk = ({ key, since, bytes, endOffset }: Chunk): boolean =>
  isKey(key) && isInteger(since) && isInteger(bytes) && isInteger(endOffset, MAX_OFFSET);

const isKey = (key: string): boolean => typeof key === 'string' && /^[\w-]{22}-\d{1,10}$/.test(key);

const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null;

const isInteger = (value: number, max = Number.MAX_SAFE_INTEGER): boolean =>
  Number.isSafeInteger(value) && value >= 0 && value <= max;

const isArrayOf = <Element>(array: readonly Element[], isValid: (element: Element) => boolean): boolean =>
  Array.isArray(array) && array.every((element: Element) => isObject(element) && isValid(element));
