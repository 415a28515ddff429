// Decides which undeclared fields of events an index maps. A mapped field can never be removed, and any
// visitor can invent names. The fuller the index is, the more a new field has to show:
//
//     up to 40 % of the field limit   any field, but at most MAX_FIELDS_PER_KEY from one record key
//     up to 80 %                      a field that MIN_KEYS different keys have sent
//     the rest                        only the fields of a schema
//
// Keys can be forged, so only the last share is a guarantee. Invariant: memory is bounded.

import { crc32 } from 'node:zlib';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { SinkRecord } from '../../api/writer-api.ts';

export interface FieldRequest {
  readonly index: string;
  readonly path: string;
  readonly record: Pick<SinkRecord, 'key' | 'keySchema' | 'timestamp'>;
  /** The share of the index's field limit that would be used with this field. */
  readonly usage: number;
}

const OPEN_SHARE = 0.4;
const COMMON_SHARE = 0.8;
const MAX_FIELDS_PER_KEY = 100;
const MIN_KEYS = 3;
const MAX_ENTRIES = 10_000;
const MINUTE_MS = 60_000;

export class FieldBudget {
  /** The hashes of the paths that each key has added to an index. */
  readonly #pathsByKey = new Map<string, Set<number>>();
  /** The hashes of the keys that have sent each path to an index. */
  readonly #keysByPath = new Map<string, Set<number>>();
  readonly #keyHashes = new WeakMap<object, number>();

  /** A repeated request, as after a retry, uses no more of the budget. */
  admits({ index, path, record, usage }: FieldRequest): boolean {
    if (usage > COMMON_SHARE) return false;
    const key = this.#keyHashes.get(record) ?? crc32(stringifyJson(record.key, record.keySchema));
    this.#keyHashes.set(record, key);
    if (usage <= OPEN_SHARE) {
      const paths = findEntry(this.#pathsByKey, `${index} ${key}`);
      if (paths.size < MAX_FIELDS_PER_KEY) paths.add(crc32(path));
      if (paths.has(crc32(path))) return true;
    }
    const keys = findEntry(this.#keysByPath, `${index} ${crc32(path)}`);
    // Without keys, a field is common if it keeps arriving.
    if (keys.size < MIN_KEYS) keys.add(record.key === null ? Math.floor(record.timestamp / MINUTE_MS) : key);
    return keys.size === MIN_KEYS;
  }
}

function findEntry(entries: Map<string, Set<number>>, name: string): Set<number> {
  if (!entries.has(name)) {
    if (entries.size === MAX_ENTRIES) entries.clear();
    entries.set(name, new Set());
  }
  return entries.get(name)!;
}
