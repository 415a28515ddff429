// The storage of an archive: a directory, HDFS or a bucket. Paths are relative to the archive and use `/`.
// `_moldau/` holds our metadata. Hive and Spark skip names that start with an underscore.
//
// Invariants: every operation can be repeated after an error, even if the failed call took effect.

import { DiskError, ObjectStoreError } from '@moldau/runtime';
import { ConnectorFailure, RetriableError } from '../connector.ts';

export interface FileStore {
  /** Copies or moves a complete local file to `to`, and verifies that `bytes` bytes have arrived. */
  upload(staged: string, to: string, bytes: number): Promise<void>;
  /** Renames a file, atomically for readers. Succeeds if the file has already been renamed. */
  move(from: string, to: string): Promise<void>;
  /**
   * Creates a small file atomically. Returns false if it exists. If several callers race, exactly one
   * succeeds.
   */
  claim(path: string, content: Uint8Array): Promise<boolean>;
  /**
   * Makes an earlier move or claim of `path` durable. Needed only if the store can expose it before it is
   * durable.
   */
  sync?(path: string): Promise<void>;
  read(path: string): Promise<Uint8Array>;
  /** Returns the names in a directory, or an empty list if the directory is missing. */
  list(directory: string): Promise<readonly string[]>;
  /** Removes files. Missing files are ignored. */
  remove(paths: readonly string[]): Promise<void>;
}

/** System errors that a retry cannot fix. */
const PERMANENT: ReadonlySet<unknown> = new Set(['ENAMETOOLONG', 'ENOTDIR', 'EISDIR', 'EINVAL', 'ELOOP']);

/**
 * Converts a disk or object store error to a RetriableError or ConnectorFailure. Returns other errors
 * unchanged.
 */
export function classify(error: unknown): unknown {
  if (!(error instanceof DiskError || error instanceof ObjectStoreError)) return error;
  const systemCode = (error.cause as { code?: unknown } | undefined)?.code;
  const permanent = error.code === 'DENIED' || error.code === 'REFUSED' || PERMANENT.has(systemCode);
  return new (permanent ? ConnectorFailure : RetriableError)(error.message, { cause: error });
}

export function rethrowClassified(error: unknown): never {
  throw classify(error);
}

/**
 * Throws unless a file has the expected size. After this failure, the file must be rebuilt from the records.
 */
export function checkSize(path: string, actual: number, expected: number): void {
  if (actual !== expected) throw new IncompleteFile(`${path} has ${actual} bytes instead of ${expected}.`);
}

export class IncompleteFile extends RetriableError {
  override readonly name = 'IncompleteFile';
}
