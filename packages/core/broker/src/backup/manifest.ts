// The format of a backup. A generation is a full copy and the increments after it. It is a sequence of
// manifests, each of which lists the data objects that one upload round has added.
//
//   generations/000001/manifests/0000000/042       moldau-backup 2 <CRC-32C of the rest, 8 hex digits>\n JSON
//   generations/000001/data/0000000/042-<name>     record batches in wire format, or a metadata snapshot
//
// Invariants:
// - A manifest is written once, after all objects that it lists. A generation needs no object of another one.
// - A manifest whose sequence is a multiple of CHECKPOINT_INTERVAL lists all partition copies. The others
//   list only those that have changed.
// - `decodeManifest` checks the type and the range of every field, because a backup is untrusted input.
import { crc32c } from '@moldau/protocol/records';

export const CHECKPOINT_INTERVAL = 256;
export const MAX_MANIFEST_BYTES = 64 * 1024 * 1024;
/** Only an object with a single large batch or the metadata comes close to this size. */
export const MAX_OBJECT_BYTES = 256 * 1024 * 1024;
/** Limits the filler batches that a restore writes before a partition's first offset. */
const MAX_OFFSET = 2 ** 48;
/** The highest time that a Date can hold. */
const MAX_TIME_MS = 8.64e15;
const FORMAT = 2;
const FIRST_LINE = /^moldau-backup (\d{1,9}) ([0-9a-f]{8})$/;
const FIRST_LINE_MAX_BYTES = 40;

export interface Manifest {
  readonly generation: number;
  readonly sequence: number;
  /** Proves which data directory wrote the manifest (ownership.ts). */
  readonly token: string;
  /** The size of the generation's data objects so far. */
  readonly totalBytes: number;
  /** The generation's newest restorable point. Null until the full copy is complete. */
  readonly point: StoredPoint | null;
  readonly copies: readonly PartitionCopy[];
  readonly objects: readonly RecordsObject[];
}

export interface StoredPoint {
  /** The manifest that completed the point. */
  readonly sequence: number;
  /** Milliseconds since the Unix epoch. */
  readonly timeMs: number;
  /** The time of the generation's first point. */
  readonly firstTimeMs: number;
  readonly metadata: DataObject;
  /** The topic of the built-in schema registry. Null if the registry is disabled. */
  readonly schemasTopic: string | null;
}

/** What a generation has of one partition. A partition that has never had a record has no copy. */
export interface PartitionCopy {
  /** The result of `partitionIdKey`. */
  readonly key: string;
  /** The manifest in which the copy starts. The chunks of earlier manifests belong to a discarded copy. */
  readonly since: number;
  readonly startOffset: number;
  readonly endOffset: number;
  /** The CRC of the last batch, by which a restarted broker checks that its log continues the copy. */
  readonly lastCrc: number;
  /** The leader epoch of that batch, which the CRC does not cover. */
  readonly lastEpoch: number;
}

export interface DataObject {
  /** The manifest that added the object. */
  readonly sequence: number;
  /** Random hex digits. */
  readonly name: string;
  readonly bytes: number;
  readonly crc: number;
}

export interface RecordsObject extends DataObject {
  /** The object's content, in order. */
  readonly chunks: readonly Chunk[];
}

/** Consecutive batches of one partition. */
export interface Chunk {
  readonly key: string;
  readonly bytes: number;
  readonly endOffset: number;
}

/**
 * Why a backup cannot be written or restored:
 * - `DAMAGED`: an object is missing or invalid.
 * - `UNSUPPORTED_FORMAT`: an older or a newer release wrote the backup.
 * - `WRONG_KEY`: an object has another key than the reader, or only one of them has a key.
 * - `NOT_OWNER`: another data directory writes the backup.
 * - `TOO_LARGE`: an object would exceed the size that a restore accepts.
 * - `NO_POINT`: there is no consistent point, or none at the requested time.
 * - `INVALID_REQUEST`: the data directory, a topic or the key of a restore is unsuitable.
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
  constructor(code: BackupErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

export const isDamage = (error: unknown): error is BackupError =>
  error instanceof BackupError && error.code === 'DAMAGED';

export const damageError = (key: string, problem: string, cause?: unknown): BackupError =>
  new BackupError('DAMAGED', `The object ${key} ${problem}.`, { cause });

export const generationPrefix = (generation: number): string =>
  `generations/${String(generation).padStart(6, '0')}/`;

export const manifestKey = (generation: number, sequence: number): string =>
  `${generationPrefix(generation)}manifests/${sequencePath(sequence)}`;

export const dataKey = (
  generation: number,
  { sequence, name }: Pick<DataObject, 'sequence' | 'name'>,
): string => `${generationPrefix(generation)}data/${sequencePath(sequence)}-${name}`;

/** The slash keeps the directories of a backup on a file system small. */
function sequencePath(sequence: number): string {
  const digits = String(sequence).padStart(10, '0');
  return `${digits.slice(0, -3)}/${digits.slice(-3)}`;
}

export function encodeManifest(manifest: Manifest): Uint8Array {
  const body = Buffer.from(`${JSON.stringify(manifest)}\n`);
  const crc = crc32c(body).toString(16).padStart(8, '0');
  return Buffer.concat([Buffer.from(`moldau-backup ${FORMAT} ${crc}\n`), body]);
}

/** @throws BackupError `DAMAGED` or `UNSUPPORTED_FORMAT` */
export function decodeManifest(content: Uint8Array, generation: number, sequence: number): Manifest {
  const key = manifestKey(generation, sequence);
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.length);
  const lineEnd = bytes.subarray(0, FIRST_LINE_MAX_BYTES).indexOf('\n');
  const [, format, crc = ''] = FIRST_LINE.exec(bytes.toString('latin1', 0, Math.max(0, lineEnd))) ?? [];
  if (Number.parseInt(crc, 16) !== crc32c(bytes, lineEnd + 1)) throw damageError(key, 'has a wrong checksum');
  if (Number(format) !== FORMAT)
    throw new BackupError(
      'UNSUPPORTED_FORMAT',
      `The object ${key} has format ${format}, but this release supports format ${FORMAT}. Use the Moldau ` +
        'release that wrote the backup, or another location. Nothing was changed.',
    );
  let manifest: Manifest;
  try {
    manifest = JSON.parse(bytes.toString('utf8', lineEnd + 1)) as Manifest;
  } catch (error) {
    throw damageError(key, 'is not JSON', error);
  }
  if (!isManifest(manifest) || manifest.generation !== generation || manifest.sequence !== sequence)
    throw damageError(key, 'is not a valid manifest');
  return manifest;
}

function isManifest(manifest: Manifest): boolean {
  return (
    isObject(manifest) &&
    typeof manifest.token === 'string' &&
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
    isDataObject(point.metadata, maxSequence) &&
    (point.schemasTopic === null || typeof point.schemasTopic === 'string')
  );
}

function isCopy(copy: PartitionCopy, maxSequence: number): boolean {
  return (
    isKey(copy.key) &&
    isInteger(copy.since, maxSequence) &&
    isInteger(copy.endOffset, MAX_OFFSET) &&
    isInteger(copy.startOffset, copy.endOffset) &&
    isInteger(copy.lastCrc) &&
    Number.isInteger(copy.lastEpoch)
  );
}

function isRecordsObject(object: RecordsObject, maxSequence: number): boolean {
  return (
    isDataObject(object, maxSequence) &&
    isArrayOf(object.chunks, isChunk) &&
    object.chunks.reduce((sum, { bytes }) => sum + bytes, 0) === object.bytes
  );
}

function isDataObject(object: DataObject, maxSequence: number): boolean {
  return (
    isObject(object) &&
    isInteger(object.sequence, maxSequence) &&
    typeof object.name === 'string' &&
    /^[0-9a-f]{1,64}$/.test(object.name) &&
    isInteger(object.bytes, MAX_OBJECT_BYTES) &&
    object.bytes > 0 &&
    isInteger(object.crc)
  );
}

const isChunk = ({ key, bytes, endOffset }: Chunk): boolean =>
  isKey(key) && isInteger(bytes) && isInteger(endOffset, MAX_OFFSET);

const isKey = (key: string): boolean => typeof key === 'string' && /^[\w-]{22}-\d{1,10}$/.test(key);

const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null;

const isInteger = (value: number, max = Number.MAX_SAFE_INTEGER): boolean =>
  Number.isSafeInteger(value) && value >= 0 && value <= max;

const isArrayOf = <Element>(array: readonly Element[], isValid: (element: Element) => boolean): boolean =>
  Array.isArray(array) && array.every((element: Element) => isObject(element) && isValid(element));
