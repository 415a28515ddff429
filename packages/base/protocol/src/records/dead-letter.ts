// The format of dead letters: how every component builds, shrinks, recognizes and redrives them.
//
// A dead letter has the key, the value and the headers of the record that failed, and then one set of text
// headers that describes the failure. Each set starts with its `topic` header.
//
//   format           prefix               written by
//   moldau           moldau.dlt.          deadLetter() of consumers, workers and stream applications
//   kafka-connect    __connect.errors.    Moldau's connectors and Kafka Connect (KIP-298)
//   share-group      __dlq.errors.        Moldau's and Kafka's brokers (KIP-1191)
//
//   record ──> DeadLetterDraft ──> dead letter ──> redrive() ──> the same record
//                │      ^
//                └──────┘ too large: first fewer details of the failure, then fewer parts of the record
//
// Invariants:
// - A dead letter that is not an exact copy has the header `moldau.dlt.dropped`, whatever its format is. Only
//   a share group can instead write one without a key and a value, as Kafka does.
// - `redrive()` returns a record only if the dead letter is an exact copy of it.
// - A record that has failed several times has several sets of headers. The last set counts, and a redrive
//   removes only that set.

import { MAX_RECORD_HEADERS } from './record-headers.ts';

type Header<Value> = readonly [name: string, value: Value | null];

export interface RecordContent<HeaderValue = Uint8Array> {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly Header<HeaderValue>[];
}

type KeyAndValue = Pick<RecordContent, 'key' | 'value'>;

/** A record that could not be processed. Its partition and offset are -1 if it never reached its topic. */
export interface FailedRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  /** The headers are iterated only if a dead letter has space for `size` of them. */
  readonly headers: Iterable<Header<Uint8Array>> & { readonly size: number };
}

export interface FailureDescription {
  readonly format: keyof typeof FORMATS;
  /** The group or connector that failed to process the record. */
  readonly consumer: string | undefined;
  readonly reason: string;
  /** Further headers, without the prefix. A dead letter omits them before it omits a part of the record. */
  readonly details: Readonly<Record<string, string | undefined>>;
}

export interface DraftOptions {
  /** The application's headers, which follow those of the failure. They count as details. */
  readonly headers?: readonly Header<Uint8Array | string>[] | undefined;
  /** The dead letter's timestamp. Default: the time at which it is sent. */
  readonly timestamp?: number | undefined;
}

export interface DeadLetterOrigin {
  readonly topic: string;
  /** The partition and the offset are -1 if a source has rejected the record before it reached the topic. */
  readonly partition: number;
  readonly offset: number;
  /** The group or connector that failed to process the record. */
  readonly consumer: string | null;
  readonly reason: string | null;
  /** False if the dead letter lacks some of the original's key, value or headers. */
  readonly isComplete: boolean;
}

/** Where in its topic a redriven record goes, and whom it is for. */
interface RedriveAddress {
  /** Undefined lets the key choose the partition. */
  readonly partition: number | undefined;
  /** The headers to append to the record's. */
  readonly headers: readonly Header<Uint8Array>[];
}

export type Redrive =
  | { readonly state: 'not-a-dead-letter' }
  | { readonly state: 'incomplete'; readonly origin: DeadLetterOrigin; readonly address: RedriveAddress }
  | {
      readonly state: 'complete';
      readonly origin: DeadLetterOrigin;
      readonly address: RedriveAddress;
      readonly record: RecordContent;
      /** The original's timestamp, if the dead letter states it. */
      readonly timestamp: number | undefined;
    };

/** Names the sink for which a record was redriven. Every other reader has already had the original. */
export const REDRIVE_FOR_HEADER = 'moldau.redrive.for';
/** The offset of that original, which is in the same partition. */
const REDRIVE_OFFSET_HEADER = 'moldau.redrive.offset';

const PARTS = ['key', 'value', 'headers'] as const;
type RecordPart = (typeof PARTS)[number];

/** The prefix of each format, and its names for the consumer and the reason. */
const FORMATS = {
  moldau: { prefix: 'moldau.dlt.', consumer: 'group', reason: 'error.message' },
  'kafka-connect': { prefix: '__connect.errors.', consumer: 'connector.name', reason: 'exception.message' },
  'share-group': { prefix: '__dlq.errors.', consumer: 'group', reason: 'message' },
} as const;
const FORMATS_BY_FIRST_HEADER = new Map(Object.values(FORMATS).map((each) => [`${each.prefix}topic`, each]));

const DROPPED_HEADER = 'moldau.dlt.dropped';
/** Nothing writes the other two. Dead letters have no version, so these names prevent a wrong redrive. */
const INCOMPLETE_HEADERS = new Set([
  DROPPED_HEADER,
  'moldau.dlt.dropped.headers',
  '__connect.errors.truncated',
]);

/**
 * Limits in characters. An error message often quotes the record, which can be as large as its topic allows.
 */
const MAX_REASON_LENGTH = 1000;
const MAX_BRIEF_REASON_LENGTH = 200;
const MAX_DETAIL_LENGTH = 4000;
/** How much of a header's value is decoded. Any producer can write these headers. */
const MAX_TEXT_BYTES = 2000;
/** Leaves space for the added headers. A dead letter of a record with more headers copies none of them. */
const MAX_COPIED_HEADERS = MAX_RECORD_HEADERS - 1024;
/** The most that the lengths of a header's name and value take in a record. */
const HEADER_OVERHEAD_BYTES = 8;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A dead letter that can change until its topic accepts it. */
export class DeadLetterDraft {
  readonly #record: FailedRecord;
  readonly #failure: FailureDescription | undefined;
  readonly #addedHeaders: readonly Header<Uint8Array | string>[];
  /** The parts that differ from the record's. */
  readonly #dropped = new Set<RecordPart>();
  #timestamp: number | undefined;
  #hasDetails = true;

  /** @param failure undefined for a dead letter without the headers of a failure */
  constructor(record: FailedRecord, failure: FailureDescription | undefined, options: DraftOptions = {}) {
    this.#record = record;
    this.#failure = failure;
    this.#addedHeaders = options.headers ?? [];
    this.#timestamp = options.timestamp;
    if (record.headers.size > MAX_COPIED_HEADERS) this.#dropped.add('headers');
  }

  /** Returns the current form of the dead letter. */
  build(): RecordContent<Uint8Array | string> & { readonly timestamp?: number } {
    const dropped = PARTS.filter((part) => this.#dropped.has(part));
    const headers = [
      ...(this.#dropped.has('headers') ? [] : this.#record.headers),
      ...this.#failureHeaders(),
      ...(this.#hasDetails ? this.#addedHeaders : []),
    ];
    if (dropped.length > 0) headers.push([DROPPED_HEADER, dropped.join(',')]);
    const content = { key: this.#key(), value: this.#value(), headers };
    return this.#timestamp === undefined ? content : { ...content, timestamp: this.#timestamp };
  }

  /** Changes the dead letter until it is within the known limits of its topic, or cannot shrink further. */
  fit({ maxBytes, needsKey }: { readonly maxBytes: number; readonly needsKey: boolean }): void {
    if (needsKey) this.#addKey();
    while (sizeOf(this.build()) > maxBytes) if (!this.#shrink()) return;
  }

  /** Changes the dead letter after it was rejected with this error. Returns false if no change can help. */
  adaptTo(errorName: string): boolean {
    switch (errorName) {
      case 'MESSAGE_TOO_LARGE':
      case 'RECORD_LIST_TOO_LARGE':
      case 'RECORD_TOO_LARGE':
        return this.#shrink();
      // A compacted topic rejects a record without a key.
      case 'INVALID_RECORD':
        return this.#addKey();
      // The producer itself rejects a timestamp that it cannot represent.
      case 'INVALID_ARGUMENT':
      case 'INVALID_TIMESTAMP':
        return this.#removeTimestamp();
      default:
        return false;
    }
  }

  /** Omits the details, or else the largest part of the record. Returns false if nothing is left to omit. */
  #shrink(): boolean {
    if (this.#hasDetails) {
      this.#hasDetails = false;
      return true;
    }
    const [largest] = PARTS.filter((part) => !this.#dropped.has(part))
      .map((part) => ({ part, bytes: this.#bytesSavedWithout(part) }))
      .filter(({ bytes }) => bytes > 0)
      .toSorted((a, b) => b.bytes - a.bytes);
    if (largest === undefined) return false;
    this.#dropped.add(largest.part);
    this.#hasDetails = true;
    return true;
  }

  #bytesSavedWithout(part: RecordPart): number {
    const { key, value, headers } = this.#record;
    if (part === 'key') return byteLength(key) - this.#substituteKey().length;
    return part === 'value' ? byteLength(value) : headersSize(headers);
  }

  #addKey(): boolean {
    if (this.#key() !== null) return false;
    this.#dropped.add('key');
    return true;
  }

  #removeTimestamp(): boolean {
    const hadTimestamp = this.#timestamp !== undefined;
    this.#timestamp = undefined;
    return hadTimestamp;
  }

  #key(): Uint8Array | null {
    return this.#dropped.has('key') ? this.#substituteKey() : this.#record.key;
  }

  /** The key is unique, so a compacted topic keeps every dead letter. */
  #substituteKey(): Uint8Array {
    const { topic, partition, offset } = this.#record;
    return encoder.encode(`${topic}+${partition}+${offset}`);
  }

  /** An omitted value is empty, because a compacted topic would delete a dead letter with a null value. */
  #value(): Uint8Array | null {
    return this.#dropped.has('value') ? new Uint8Array(0) : this.#record.value;
  }

  #failureHeaders(): Header<string>[] {
    if (this.#failure === undefined) return [];
    const { topic, partition, offset } = this.#record;
    const { consumer, reason, details } = this.#failure;
    const format = FORMATS[this.#failure.format];
    const texts = {
      topic,
      partition: String(partition),
      offset: String(offset),
      [format.consumer]: consumer,
      [format.reason]: truncate(reason, this.#hasDetails ? MAX_REASON_LENGTH : MAX_BRIEF_REASON_LENGTH),
      ...(this.#hasDetails ? details : {}),
    };
    return Object.entries(texts).flatMap(([name, text]) =>
      text === undefined ? [] : [[format.prefix + name, truncate(text, MAX_DETAIL_LENGTH)] as const],
    );
  }
}

/** Returns where a dead letter came from, or undefined if the record has no valid dead-letter headers. */
export function findOrigin(letter: RecordContent): DeadLetterOrigin | undefined {
  const result = redrive(letter);
  return result.state === 'not-a-dead-letter' ? undefined : result.origin;
}

/** Converts a dead letter back to the record that failed. */
export function redrive({ key, value, headers }: RecordContent): Redrive {
  const start = headers.findLastIndex(([name]) => FORMATS_BY_FIRST_HEADER.has(name));
  const firstName = headers[start]?.[0] ?? '';
  const format = FORMATS_BY_FIRST_HEADER.get(firstName);
  if (format === undefined) return { state: 'not-a-dead-letter' };
  // Another program can write its set in any order, which is unambiguous unless there is an earlier set.
  const isOnlySet = headers.findIndex(([name]) => name === firstName) === start;
  const isInSet = ([name]: Header<Uint8Array>, index: number): boolean =>
    name.startsWith(format.prefix) && (isOnlySet || index >= start);
  const set = new Map(headers.filter(isInSet));
  const text = (suffix: string): string | null => {
    const bytes = set.get(format.prefix + suffix) ?? null;
    return bytes === null ? null : decoder.decode(bytes.subarray(0, MAX_TEXT_BYTES));
  };
  const topic = text('topic') ?? '';
  const isUnstored = text('partition') === '-1' && text('offset') === '-1';
  const partition = isUnstored ? -1 : parseInteger(text('partition'), 9);
  const offset = isUnstored ? -1 : parseInteger(text('offset'), 15);
  if (!/^[\w.-]{1,249}$/.test(topic) || partition === undefined || offset === undefined)
    return { state: 'not-a-dead-letter' };
  // A share group copies records only if it is configured to. Otherwise, a dead letter looks like a
  // tombstone.
  const hasNoContent = format === FORMATS['share-group'] && key === null && value === null;
  // The header of an earlier failure counts too, because the record that failed again was itself incomplete.
  const isComplete = !hasNoContent && !headers.some(([name]) => INCOMPLETE_HEADERS.has(name));
  const consumer = text(format.consumer);
  const origin = { topic, partition, offset, consumer, reason: text(format.reason), isComplete };
  const isFromSink = format === FORMATS['kafka-connect'] && !isUnstored && consumer !== null;
  const address: RedriveAddress = {
    partition: isUnstored ? undefined : partition,
    headers: isFromSink
      ? [
          [REDRIVE_FOR_HEADER, encoder.encode(consumer)],
          [REDRIVE_OFFSET_HEADER, encoder.encode(String(offset))],
        ]
      : [],
  };
  if (!isComplete) return { state: 'incomplete', origin, address };
  const record = { key, value, headers: headers.filter((header, index) => !isInSet(header, index)) };
  return { state: 'complete', origin, address, record, timestamp: parseInteger(text('timestamp'), 15) };
}

/** Returns the offset that a redriven copy claims for its original. Confirm it with `isCopyOf`. */
export function findOriginalOffset(
  offset: number,
  headers: Iterable<Header<Uint8Array>>,
): number | undefined {
  // The copy of a copy has several such headers. The first one names the original.
  const bytes = Iterator.from(headers).find(([name]) => name === REDRIVE_OFFSET_HEADER)?.[1];
  const claimed = parseInteger(decoder.decode(bytes?.subarray(0, MAX_TEXT_BYTES)), 15);
  return claimed !== undefined && claimed < offset ? claimed : undefined;
}

export function isCopyOf(copy: KeyAndValue, original: KeyAndValue): boolean {
  return areEqual(copy.key, original.key) && areEqual(copy.value, original.value);
}

function areEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : a.length === b.length && a.every((byte, i) => byte === b[i]);
}

function parseInteger(text: string | null, maxDigits: number): number | undefined {
  return text !== null && text.length <= maxDigits && /^\d+$/.test(text) ? Number(text) : undefined;
}

function truncate(text: string, maxLength: number): string {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength)}…`;
}

function sizeOf({ key, value, headers }: RecordContent<Uint8Array | string>): number {
  return byteLength(key) + byteLength(value) + headersSize(headers);
}

function headersSize(headers: Iterable<Header<Uint8Array | string>>): number {
  let bytes = 0;
  for (const [name, value] of headers) bytes += HEADER_OVERHEAD_BYTES + byteLength(name) + byteLength(value);
  return bytes;
}

function byteLength(content: Uint8Array | string | null): number {
  return typeof content === 'string' ? encoder.encode(content).length : (content?.length ?? 0);
}
