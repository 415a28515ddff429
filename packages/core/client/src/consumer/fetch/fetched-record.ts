// The record object that the application receives. Its fields are plain own properties, so it can be spread,
// logged and compared. All records have the same shape, which keeps property access fast in V8.
//
// Invariants:
// - A record keeps the fetched bytes in memory only if it has headers that were never read, or if a
//   deserializer returned a view of its input. The string, JSON and number deserializers do not return views.
// - A RecordCursor has already validated the bytes of the headers. Decoding them fails only if there are more
//   than MAX_RECORD_HEADERS headers.
// - After first use, the headers do not keep the fetched batch alive.

import { decodeUtf8 } from '@moldau/protocol';
import { MAX_RECORD_HEADERS, readRecordHeaders, readRecordHeaderText } from '@moldau/protocol/records';
import { CLIENT_CODES, KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord, Headers } from '../../record.ts';

export class FetchedRecord<Name extends string = string, K = unknown, V = unknown> implements ConsumerRecord<
  Name,
  K,
  V
> {
  readonly topic: Name;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: K;
  readonly value: V;
  readonly headers: Headers;
  readonly leaderEpoch: number;

  // oxlint-disable-next-line eslint/max-params -- an options object would cost one allocation per record
  constructor(
    topic: Name,
    partition: number,
    offset: number,
    timestamp: number,
    key: K,
    value: V,
    headers: Headers,
    leaderEpoch: number,
  ) {
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.timestamp = timestamp;
    this.key = key;
    this.value = value;
    this.headers = headers;
    this.leaderEpoch = leaderEpoch;
  }
}

/**
 * Decoded headers are cached only if the record has at most this many, because a decoded header can take
 * about a hundred times as much memory as its encoded form.
 */
const MAX_CACHED_HEADERS = 128;

type Pair = readonly [name: string, value: Uint8Array | null];

/** The headers of a fetched record, decoded on first use. Most applications never read most headers. */
export class LazyHeaders implements Headers {
  readonly size: number;
  #bytes: Uint8Array | undefined;
  /** Whether `#bytes` is still a view of the fetched batch. */
  #isView = true;
  #pairs: readonly Pair[] | undefined;

  constructor(bytes: Uint8Array, count: number) {
    this.#bytes = bytes;
    this.size = count;
  }

  /** Returns headers that are already decoded. */
  static of(pairs: readonly Pair[]): Headers {
    const headers = new LazyHeaders(new Uint8Array(0), pairs.length);
    headers.#pairs = pairs;
    return headers;
  }

  get(name: string): Uint8Array | null | undefined {
    return this.#decoded().findLast((pair) => pair[0] === name)?.[1];
  }

  text(name: string): string | undefined {
    if (this.#isView && this.#pairs === undefined && this.size <= MAX_CACHED_HEADERS) {
      const text = readRecordHeaderText(this.#bytes!, this.size, name);
      this.#detach();
      return text;
    }
    const value = this.get(name);
    return value === null || value === undefined ? undefined : decodeUtf8(value, 0, value.length);
  }

  getAll(name: string): readonly (Uint8Array | null)[] {
    return this.#decoded()
      .filter((pair) => pair[0] === name)
      .map((pair) => pair[1]);
  }

  has(name: string): boolean {
    return this.#decoded().some((pair) => pair[0] === name);
  }

  [Symbol.iterator](): Iterator<Pair> {
    return this.#decoded()[Symbol.iterator]();
  }

  /** Shows the decoded headers in `console.log()` and `util.inspect()`. */
  [Symbol.for('nodejs.util.inspect.custom')](): readonly Pair[] {
    return this.#decoded();
  }

  #decoded(): readonly Pair[] {
    if (this.#pairs !== undefined) return this.#pairs;
    if (this.size > MAX_RECORD_HEADERS)
      throw new KafkaError(CLIENT_CODES.DESERIALIZATION_FAILED, {
        message: `The record has ${this.size} headers, and the client decodes at most ${MAX_RECORD_HEADERS}`,
        hint: 'Check headers.size before reading the headers.',
      });
    this.#detach();
    const pairs = readRecordHeaders(this.#bytes!, this.size).map(({ key, value }) => [key, value] as const);
    if (this.size <= MAX_CACHED_HEADERS) {
      this.#pairs = pairs;
      this.#bytes = undefined;
    }
    return pairs;
  }

  #detach(): void {
    if (this.#isView) this.#bytes = this.#bytes!.slice();
    this.#isView = false;
  }
}

/** Shared by all records without headers. */
export const NO_HEADERS: Headers = new LazyHeaders(new Uint8Array(0), 0);
