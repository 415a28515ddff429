// Copies data that more than one callback would otherwise receive, so that each may modify its arguments.
//
// Invariants:
// - An operator owns the value that it receives, until it passes that value on. To use it twice, it copies.
// - Operators share keys. A callback receives only a copy of a key.

import { getSourceRecord, SOURCE_RECORDS } from '../state/omitted-fields.ts';
import type { Forward } from '../topology/node.ts';

/** A deeper value may have a cycle, and takes the slower path that tracks the visited objects. */
const MAX_UNTRACKED_DEPTH = 64;

/**
 * Returns a deep copy of plain data. An instance of another class can have private fields, which cannot be
 * copied. It is frozen instead, so that a modification throws.
 */
export function copy<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value;
  try {
    return copyPart(value, 0, undefined) as T;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return copyPart(value, 0, new Map()) as T;
  }
}

/** Passes each record to all targets. The last one receives the original. */
export function fanOut(targets: readonly Forward[]): Forward | undefined {
  if (targets.length <= 1) return targets[0];
  const others = targets.slice(0, -1);
  const last = targets.at(-1)!;
  return (key, value, timestamp, old) => {
    const record = getSourceRecord(value);
    for (const target of others) {
      const own = copy(value);
      if (record !== undefined) SOURCE_RECORDS.set(own as object, record);
      target(key, own, timestamp, copy(old));
    }
    last(key, value, timestamp, old);
  };
}

function copyPart(value: unknown, depth: number, copies: Map<object, object> | undefined): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (copies?.has(value) === true) return copies.get(value);
  if (copies === undefined && depth > MAX_UNTRACKED_DEPTH) throw new RangeError('the value is too deep');
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) {
    const object: Record<string, unknown> = prototype === null ? { __proto__: null, ...value } : { ...value };
    copies?.set(value, object);
    for (const name in object)
      if (typeof object[name] === 'object') object[name] = copyPart(object[name], depth + 1, copies);
    return object;
  }
  if (Array.isArray(value)) {
    const array: unknown[] = [];
    copies?.set(value, array);
    for (const element of value) array.push(copyPart(element, depth + 1, copies));
    return array;
  }
  if (value instanceof Map) {
    const map = new Map();
    copies?.set(value, map);
    for (const [key, each] of value)
      map.set(copyPart(key, depth + 1, copies), copyPart(each, depth + 1, copies));
    return map;
  }
  if (value instanceof Set) {
    const set = new Set();
    copies?.set(value, set);
    for (const member of value) set.add(copyPart(member, depth + 1, copies));
    return set;
  }
  if (value instanceof Date) return new Date(value);
  if (value instanceof Uint8Array) return Buffer.isBuffer(value) ? Buffer.from(value) : value.slice();
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return structuredClone(value);
  freeze(value);
  return value;
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || ArrayBuffer.isView(value) || Object.isFrozen(value)) return;
  Object.freeze(value);
  for (const part of Object.values(value as object)) freeze(part);
}
