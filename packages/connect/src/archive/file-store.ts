// Where an archive lies: a folder, HDFS, a bucket. Little is asked of it, and all of that can be done again after an answer was lost.
//
// Paths are relative to the archive, with `/`. What is in `_moldau/` is for us alone: readers such as Hive and Spark pass over names that begin so.

import { DiskError, ObjectStoreError } from '@moldau/runtime';
import { ConnectorFailure, RetriableError } from '../connector.ts';

export interface FileStore {
  /** Brings the finished file `staged` to `to`, whole. Done again it changes nothing. `staged` may be gone afterwards. */
  upload(staged: string, to: string): Promise<void>;
  /** From one name to another, at once for readers. Fine when it has been done before. */
  move(from: string, to: string): Promise<void>;
  /** Makes a small file, whole for whoever sees it; false: there is one of that name. Of several who try at once one succeeds. */
  claim(path: string, content: Uint8Array): Promise<boolean>;
  read(path: string): Promise<Uint8Array>;
  /** Names in a folder; none when there is no such folder. */
  list(folder: string): Promise<readonly string[]>;
  /** Fine if they are gone. */
  remove(paths: readonly string[]): Promise<void>;
}

/** Wraps a store so that its errors follow the classes of connector.ts. */
export function classified(store: FileStore): FileStore {
  return {
    upload: (staged, to) => store.upload(staged, to).catch(rethrowClassified),
    move: (from, to) => store.move(from, to).catch(rethrowClassified),
    claim: (path, content) => store.claim(path, content).catch(rethrowClassified),
    read: (path) => store.read(path).catch(rethrowClassified),
    list: (directory) => store.list(directory).catch(rethrowClassified),
    remove: (paths) => store.remove(paths).catch(rethrowClassified),
  };
}

/** System errors that a retry cannot fix. */
const PERMANENT: ReadonlySet<unknown> = new Set(['ENAMETOOLONG', 'ENOTDIR', 'EISDIR', 'EINVAL', 'ELOOP']);

/** Throws an error of a disk or an object store as a RetriableError or ConnectorFailure, and others unchanged. */
export function rethrowClassified(error: unknown): never {
  if (!(error instanceof DiskError || error instanceof ObjectStoreError)) throw error;
  const systemCode = (error.cause as { code?: unknown } | undefined)?.code;
  if (error.code === 'DENIED' || error.code === 'REFUSED' || PERMANENT.has(systemCode))
    throw new ConnectorFailure(error.message, { cause: error });
  throw new RetriableError(error.message, { cause: error });
}
