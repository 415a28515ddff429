// Converts the records of one partition of a changelog, from format 2 to format 3.
//
//                   format 2                                    format 3
//   header `!`      JSON with `arrayOrder` and `inputs`         JSON with `format: 1`
//   a row's array   `o` and its JSON, in the oldest stores      `a` and its elements
//
// The `inputs` of a header have offsets of the earlier repartition topics, so the converted header has none.
// A store's checksum is a sum over its entries, and includes the length of each key. The converter therefore
// keeps one number in memory for each key that it has changed.

import {
  type Codec,
  parseIfValid,
  type RecordContent,
  type StoredRecord,
  toText,
} from './stored-application.ts';

/** Describes the last header of a partition. */
export interface StoreState {
  readonly version: number;
  readonly checksum: number;
  readonly newChecksum: number;
  /** The input topics of its transaction. */
  readonly inputs: readonly string[];
  readonly hasNewKeys: boolean;
}

interface Header {
  readonly version: number;
  readonly entries: number;
  readonly checksum: number;
  readonly observed: number;
  readonly time: number;
  readonly sequence: number;
  readonly head: number;
  readonly inputs?: object | null;
}

const HEADER_KEY = '!';
const EMPTY: Header = { version: 0, entries: 0, checksum: 0, observed: -1, time: -1, sequence: 0, head: 0 };

/** Pairs of a store's kind and its keys. The groups are a prefix, and a row's key that can be an array. */
const ROW_KEYS: readonly (readonly [kind: RegExp, key: RegExp])[] = [
  [/^(?:a table$|a processor's entries$|the key versions of a table$|the result of )/, /^()(o[[~].*)/s],
  [/ for (?:\d+ ms every \d+ ms|each \w+ in \S+)$/, /^([wo].{11})(o[[~].*)/s],
  [/^the expiries of rows$/, /^(k|x.{11})(o[[~].*)/s],
  // oxlint-disable-next-line no-control-regex -- U+0001 separates the key from a time
  [/^the earlier rows of a table$/, /^(v|x.{11})(o[[~][^\u0001]*)/s],
];

export class ChangelogConverter {
  readonly #codec: Codec;
  readonly #rowKey: RegExp | undefined;
  /** What the new key of each entry adds to the checksum. */
  readonly #differences = new Map<string, number>();
  #difference = 0;
  #state: StoreState = { version: 0, checksum: 0, newChecksum: 0, inputs: [], hasNewKeys: false };

  constructor(kind: string, codec: Codec) {
    this.#codec = codec;
    this.#rowKey = ROW_KEYS.find(([kinds]) => kinds.test(kind))?.[1];
  }

  get state(): StoreState {
    return this.#state;
  }

  /** Takes every record of the partition, in order. An invalid one stays as it is, and fails the store. */
  convert({ key, value, timestamp }: StoredRecord): RecordContent {
    const text = toText(key);
    if (text === HEADER_KEY) return { key, value: this.#convertHeader(value), timestamp };
    const newText = this.#convertKey(text);
    if (newText === text) return { key, value, timestamp };
    const difference = value === null ? 0 : hash(newText, toText(value)) - hash(text, toText(value));
    this.#difference = (this.#difference + difference - (this.#differences.get(text) ?? 0)) | 0;
    if (value === null) this.#differences.delete(text);
    else this.#differences.set(text, difference);
    return { key: Buffer.from(newText), value, timestamp };
  }

  #convertHeader(value: Uint8Array | null): Uint8Array | null {
    const header = parseIfValid<Header>(toText(value), (parsed) =>
      Object.keys(EMPTY).every((name) => Number.isSafeInteger(parsed[name as keyof Header])),
    );
    if (header === undefined) return value;
    const { version, checksum, inputs } = header;
    const newChecksum = (checksum + this.#difference) | 0;
    const hasNewKeys = this.#differences.size > 0;
    this.#state = { version, checksum, newChecksum, inputs: Object.keys(inputs ?? {}), hasNewKeys };
    return formatHeader({ ...header, checksum: newChecksum });
  }

  #convertKey(text: string): string {
    const [matched, prefix, rowKey] = this.#rowKey?.exec(text) ?? [];
    if (matched === undefined) return text;
    try {
      const key = this.#codec.decodeKey(rowKey!);
      return Array.isArray(key) ? prefix! + this.#codec.encodeRowKey(key) + text.slice(matched.length) : text;
    } catch {
      return text;
    }
  }
}

/** Returns the record that undoes a record of an outdated copy, if one is needed. */
export function undoCopy({ key, value }: StoredRecord): RecordContent | undefined {
  if (value === null) return undefined;
  return { key, value: toText(key) === HEADER_KEY ? formatHeader(EMPTY) : null };
}

function formatHeader({ version, entries, checksum, observed, time, sequence, head }: Header): Uint8Array {
  return Buffer.from(
    JSON.stringify({ format: 1, version, entries, checksum, observed, time, sequence, head }),
  );
}

/** Returns an entry's part of the checksum. @param entry `TIMESTAMP VALUE` */
function hash(key: string, entry: string): number {
  const space = entry.indexOf(' ');
  const value = entry.slice(space + 1);
  const content = /^[-\d]/.test(value) ? Number(value) | 0 : value.length;
  const timestamp = Number(entry.slice(0, space)) | 0;
  const mixed = Math.imul(Math.imul(timestamp, 0x9e3779b1) ^ content ^ (key.length << 20), 0x85ebca6b);
  return ((mixed ^ (mixed >>> 15)) >>> 3) + 1;
}
