// An object store as a dependency: whole objects under keys, written once.
//
//   put resolved   the object is there, whole, for everyone who reads from now on, and survives the loss of any machine
//   put rejected   it may be there or not, now or later (UNAVAILABLE), or is not (all others)
//
// Must stay true: a key is never written twice with other bytes, not even when its object is gone. A write that was given up may
// still land, whenever it likes; it then does no harm.

import assert from 'node:assert/strict';

export interface ObjectStore {
  /** What it is called in messages: where it is, and no secret. */
  readonly name: string;
  /** Writes an object of these bytes, one behind the other; they must not change until it settles. @throws ObjectStoreError (rejects) */
  put(key: string, body: readonly Uint8Array[], options?: PutOptions): Promise<void>;
  /** Reads `length` bytes from `start` on, fewer when the object ends before; everything without a range: for small objects, since
   * each request has a time limit. The bytes are the caller's. @throws ObjectStoreError (rejects) `NOT_FOUND` */
  get(key: string, range?: ObjectRange): Promise<Uint8Array>;
  /** Removes objects; fine if they are gone. @throws ObjectStoreError (rejects): some may be left */
  remove(keys: readonly string[]): Promise<void>;
  /** Objects whose keys begin with `prefix` and come behind `after`, in order of their keys, at most 1,000. @throws ObjectStoreError (rejects) */
  list(prefix: string, after?: string): Promise<readonly StoredObject[]>;
  close(): void;
}

export interface ObjectRange {
  readonly start: number;
  readonly length: number;
  /** As long as the range: the bytes are put there, and nothing is written to it any more once the request has settled. */
  readonly into?: Uint8Array;
}

export interface PutOptions {
  /** Only if there is no object of that key: EXISTS otherwise, also when that one is ours, of a write that was given up. */
  readonly onlyNew?: boolean;
}

export interface StoredObject {
  readonly key: string;
  readonly bytes: number;
}

/**
 * - `UNAVAILABLE`  no answer, or one that says to try again: what was asked for may have been done
 * - `NOT_FOUND`    no such object
 * - `EXISTS`       `onlyNew`, and there is one
 * - `REFUSED`      the store does not let us (credentials, no such bucket, a request that it does not know), or does not do what we need:
 *                  trying again does not help
 */
export type ObjectStoreErrorCode = 'UNAVAILABLE' | 'NOT_FOUND' | 'EXISTS' | 'REFUSED';

export class ObjectStoreError extends Error {
  override readonly name = 'ObjectStoreError';
  readonly code: ObjectStoreErrorCode;
  constructor(code: ObjectStoreErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

const MAX_KEY_BYTES = 900;

/** A control character, a backslash, or a segment that is empty, `.` or `..`. Stores and proxies alter those. */
const INVALID_KEY = /[\p{Cc}\p{Cs}\\]|(?:^|\/)\.{0,2}(?:\/|$)/u;

/** Asserts that every store accepts the key. A caller that builds a key from external data must check it first. */
export function assertObjectKey(key: string): void {
  const valid = Buffer.byteLength(key) <= MAX_KEY_BYTES && !INVALID_KEY.test(key);
  assert(valid, `${JSON.stringify(key)} is no key for an object`);
}
