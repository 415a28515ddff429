// Applies the key and the filters of a request to records, at a limited cost per record.
//
// Invariants:
// - Regular expressions run on RE2, which never backtracks.
// - A record that the filters cannot decode, or that is too large for them, is reported as skipped. It is
//   never silently left out.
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
import { describeFailure, MAX_PARSED_BYTES, type PayloadDecoder } from './payload-decoder.ts';
import type { SelectQuery, SkippedRecord } from './record-contract.ts';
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

const MAX_SKIPPED_EXAMPLES = 20;

export class RecordMatcher {
  /** The first records that were skipped. */
  readonly skippedRecords: SkippedRecord[] = [];
  readonly #decoder: PayloadDecoder;
  readonly #key: Buffer | undefined;
  readonly #filter: Filter | undefined;
  #compiledLength = 0;
  /** The work spent on the current record, and its parsed value. */
  #work = 0;
  #parsed: { readonly json: unknown } | undefined;
  #isTooLarge = false;

  /** @throws ApiError 400 if a filter is invalid */
  constructor({ key, filter = [] }: Pick<SelectQuery, 'key' | 'filter'>, decoder: PayloadDecoder) {
    this.#decoder = decoder;
    this.#key = key === undefined ? undefined : Buffer.from(key);
    const options = {
      compilePattern: (expression: string) => this.#compile(expression),
      parseJson: (value: Uint8Array) => this.#parse(value),
    };
    try {
      const filters = [filter].flat().map((text) => parseFilter(text, options));
      this.#filter = filters.length === 0 ? undefined : allOf(filters);
    } catch (error) {
      throw error instanceof FilterError ? new ApiError(400, 'INVALID_FILTER', error.message) : error;
    }
  }

  /**
   * Returns a function that converts each matching record. The record's schemas are loaded first.
   *
   * @param report converts a record of which it is unknown whether it matches
   */
  select<Item>(
    convert: (record: RecordBytes) => Item,
    report: (record: RecordBytes, reason: string) => Item | undefined,
  ): Select<Item> {
    const apply = (record: RecordBytes): Item | undefined => {
      const verdict = this.#matches(record);
      const outcome = verdict === true ? this.#matchesKey(record) : verdict;
      if (typeof outcome === 'boolean') return outcome ? convert(record) : undefined;
      this.#keepExample(record, outcome);
      return report(record, outcome);
    };
    const prepared = (record: RecordBytes) =>
      this.#decoder.prepare(record)?.then(() => apply(record)) ?? apply(record);
    if (this.#key === undefined) return prepared;
    const ifKeyMatches = (record: RecordBytes) =>
      this.#matchesKey(record) === false ? undefined : prepared(record);
    return (record) =>
      this.#decoder.prepare(record, ['key'])?.then(() => ifKeyMatches(record)) ?? ifKeyMatches(record);
  }

  #keepExample({ partition, offset }: RecordBytes, reason: string): void {
    const examples = this.skippedRecords;
    if (examples.length >= MAX_SKIPPED_EXAMPLES) return;
    // A search can read a record twice.
    if (!examples.some((known) => known.partition === partition && known.offset === offset))
      examples.push({ partition, offset, reason });
  }

  /** Compares the key's bytes and its decoded text. Returns a reason if the result is unknown. */
  #matchesKey(record: RecordBytes): boolean | string {
    if (this.#key === undefined || (record.key !== null && this.#key.equals(record.key))) return true;
    const { json, error } = this.#decoder.decode(record, 'key');
    if (error !== undefined) return describeFailure('key', error);
    return json !== undefined && [this.#key.toString(), JSON.stringify(this.#key.toString())].includes(json);
  }

  /** Returns a reason if the result is unknown. */
  #matches(record: RecordBytes): boolean | string {
    if (this.#filter === undefined) return true;
    const [key, value] = [this.#decoder.decode(record, 'key'), this.#decoder.decode(record, 'value')];
    this.#work = 0;
    this.#isTooLarge = false;
    const verdict = this.#filter({
      ...record,
      key: key.json === undefined ? record.key : encodeUtf8(key.json),
      value: value.json === undefined ? record.value : encodeUtf8(value.json),
      undecoded: { key: key.error !== undefined, value: value.error !== undefined },
    });
    const isNotJson = this.#parsed !== undefined && this.#parsed.json === undefined;
    this.#parsed = undefined;
    if (verdict !== undefined) return verdict;
    if (value.error !== undefined) return describeFailure('value', value.error);
    if (this.#isTooLarge) return 'The record is too large for this filter.';
    return isNotJson ? 'The value is not JSON, or is nested too deeply.' : describeFailure('key', key.error!);
  }

  #parse(value: Uint8Array): unknown {
    if (value.length <= MAX_PARSED_BYTES) return (this.#parsed ??= { json: tryParseJsonValue(value) }).json;
    this.#isTooLarge = true;
    return undefined;
  }

  #compile(expression: string): { test(text: string): boolean | undefined } {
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
        if (this.#work <= MAX_PATTERN_WORK) return compiled!.matcher(text).find();
        this.#isTooLarge = true;
        return undefined;
      },
    };
  }
}
