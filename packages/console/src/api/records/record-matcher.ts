// Applies the key and the filters of a request to records, at a limited cost per record.
//
// Invariants:
// - Regular expressions run on RE2, which never backtracks.
// - A record that is too large for the filters is counted in `skipped`. It is never silently left out.
// - Filters see the JSON text of a key or value that has a schema.
import {
  allOf,
  encodeUtf8,
  type Filter,
  FilterError,
  parseFilter,
  type RecordBytes,
  tryParseJsonValue,
} from '@moldau/client/record-lines';
import { RE2JS } from 're2js';
import { ApiError } from '../api-error.ts';
import { MAX_PARSED_BYTES, type PayloadDecoder } from './payload-decoder.ts';
import type { SelectQuery } from './record-contract.ts';
import type { Select } from './topic-reader.ts';

/** The maximum number of instructions in a compiled expression. */
const MAX_PROGRAM_SIZE = 250;
/** The maximum length of an expression after expanding its repetitions. This bounds the compilation. */
const MAX_EXPANDED_LENGTH = 200_000;
/** The maximum length of all expressions of a request. Compiling can take 0.5 ms per character. */
const MAX_TOTAL_LENGTH = 1000;
/** The maximum sum of program size times text length for one record. RE2's time is proportional to it. */
const MAX_PATTERN_WORK = 1_000_000;
/** An expression without operators, which needs no RE2 and works on a text of any size. */
const LITERAL = /^(?:[^\\^$.*+?()[\]{}|]|\\[\\^$.*+?()[\]{}|])*$/;
/** V8's search for a longer text can take quadratic time. */
const MAX_LITERAL_LENGTH = 250;

class TooLarge extends Error {}

export class RecordMatcher {
  /** The number of records that were too large for the filters. */
  skipped = 0;
  readonly #decoder: PayloadDecoder;
  readonly #key: Buffer | undefined;
  readonly #filter: Filter | undefined;
  #compiledLength = 0;
  /** The work spent on the current record, and its parsed value. */
  #work = 0;
  #parsed: { readonly json: unknown } | undefined;

  /** @throws ApiError 400 if a filter is invalid */
  constructor({ key, filter = [] }: Pick<SelectQuery, 'key' | 'filter'>, decoder: PayloadDecoder) {
    this.#decoder = decoder;
    this.#key = key === undefined ? undefined : Buffer.from(key);
    const options = {
      compilePattern: (expression: string) => this.#compile(expression),
      parseJson: (value: Uint8Array | null) => this.#parse(value),
    };
    try {
      const filters = [filter].flat().map((text) => parseFilter(text, options));
      this.#filter = filters.length === 0 ? undefined : allOf(filters);
    } catch (error) {
      throw error instanceof FilterError ? new ApiError(400, 'INVALID_FILTER', error.message) : error;
    }
  }

  /** Returns a function that converts each matching record. The record's schemas are loaded first. */
  select<Item>(convert: (record: RecordBytes) => Item): Select<Item> {
    const apply = (record: RecordBytes) => (this.#matches(record) ? convert(record) : undefined);
    return (record) => {
      if (this.#key !== undefined && (record.key === null || !this.#key.equals(record.key))) return undefined;
      return this.#decoder.prepare(record)?.then(() => apply(record)) ?? apply(record);
    };
  }

  #matches(record: RecordBytes): boolean {
    if (this.#filter === undefined) return true;
    const decode = (part: 'key' | 'value'): Uint8Array | null => {
      const json = this.#decoder.json(record, part);
      return json === undefined ? record[part] : encodeUtf8(json);
    };
    this.#work = 0;
    try {
      return this.#filter({ ...record, key: decode('key'), value: decode('value') });
    } catch (error) {
      if (!(error instanceof TooLarge)) throw error;
      this.skipped += 1;
      return false;
    } finally {
      this.#parsed = undefined;
    }
  }

  #parse(value: Uint8Array | null): unknown {
    if (value !== null && value.length > MAX_PARSED_BYTES) throw new TooLarge();
    return (this.#parsed ??= { json: tryParseJsonValue(value) }).json;
  }

  #compile(expression: string): { test(text: string): boolean } {
    if (expression.length <= MAX_LITERAL_LENGTH && LITERAL.test(expression)) {
      const literal = expression.replaceAll(/\\(.)/g, '$1');
      return { test: (text) => text.includes(literal) };
    }
    this.#compiledLength += expression.length;
    if (this.#compiledLength > MAX_TOTAL_LENGTH)
      throw new Error(`all expressions together may have at most ${MAX_TOTAL_LENGTH} characters.`);
    let repeats = 1;
    for (const [, min, max] of expression.matchAll(/\{(\d+),?(\d*)\}/g)) repeats += Number(max || min);
    // RE2 itself rejects nested repetitions whose product exceeds 1,000.
    const expandedLength = expression.length * Math.min(repeats * repeats, 1000);
    const compiled =
      repeats > MAX_PROGRAM_SIZE || expandedLength > MAX_EXPANDED_LENGTH
        ? undefined
        : RE2JS.compile(expression);
    const size = compiled?.programSize() ?? Infinity;
    if (size > MAX_PROGRAM_SIZE) throw new Error('it is too complex. Shorten it, or use fewer repetitions.');
    return {
      test: (text) => {
        this.#work += size * (text.length + 1);
        if (this.#work > MAX_PATTERN_WORK) throw new TooLarge();
        return compiled!.matcher(text).find();
      },
    };
  }
}
