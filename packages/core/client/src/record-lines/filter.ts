// The conditions of `consume --filter` and of the console's search. A record must match all of them.
//
//   key=o-1   key~^o-   value~error   text~o-1   header.trace=ab   header.retry
//   json.total>100   json.user.name!=bob   partition=3   offset>=100   dlq.error~timeout
//
//   = !=         text equality (numeric equality for JSON numbers)
//   ~ !~         regular expression match
//   > >= < <=    numeric comparison
//   no operator  the field exists
//
// `text` stands for both the key and the value. For `text` and for a repeated header, a condition matches if
// any value matches. With != and !~, every value must differ.
//
// Invariants:
// - Numbers are compared exactly, however many digits they have.
// - A condition on data that cannot be read is neither true nor false, so the caller can report the record.

import { findOrigin } from '@moldau/protocol/records/dead-letter';
import { fieldAt, numberText, tryParseJsonValue } from './json-line.ts';
import { tryDecodeUtf8, type RecordBytes } from './record-bytes.ts';

/** Undefined means that the record cannot be examined, for example because its value is not JSON. */
type Verdict = boolean | undefined;

export type Filter = (record: FilteredRecord) => Verdict;

interface FilteredRecord extends RecordBytes {
  /** The parts that still hold encoded bytes, because their schema could not be applied. */
  readonly undecoded?: { readonly key?: boolean; readonly value?: boolean };
}

/** An invalid condition. */
export class FilterError extends Error {}

/** Replaces the expensive steps of a filter, for a caller that must limit their cost. */
export interface FilterOptions {
  /** Compiles a regular expression, or throws if it is invalid. Default: JavaScript's RegExp. */
  readonly compilePattern?: (expression: string) => Pattern;
  /** Parses a value for a `json.` condition, or returns undefined. Default: tryParseJsonValue(). */
  readonly parseJson?: (value: Uint8Array) => unknown;
}

interface Pattern {
  test(text: string): Verdict;
}

const FILTER_PATTERN =
  /^(key|value|text|partition|offset|timestamp|topic|dlq\.error|header\.[^=!~<>]+|json\.[^=!~<>]+)(?:(!=|!~|>=|<=|=|~|>|<)(.*))?$/s;

/** A field's text, or undefined if the field does not exist. */
type Field = { readonly text: string; readonly isNumber?: boolean } | undefined;

type Predicate = (field: Field) => Verdict;

/**
 * Parses one --filter condition.
 * @throws FilterError if the condition is invalid
 */
export function parseFilter(text: string, options: FilterOptions = {}): Filter {
  const match = FILTER_PATTERN.exec(text.trim());
  if (match === null) {
    throw new FilterError(
      `The filter "${text}" is invalid. ` +
        'Examples: key=o-1, value~error, header.trace=ab, json.total>100, header.retry.',
    );
  }
  const [, subject, operator, operand = ''] = match;
  const isNegated = operator?.startsWith('!') === true;
  const positive = isNegated ? operator.slice(1) : operator;
  const filter = createFilter(subject!, positive, createPredicate(positive, operand, text, options), options);
  return isNegated ? (record) => not(filter(record)) : filter;
}

export function allOf(filters: readonly Filter[]): Filter {
  return (record) => not(some(filters, (filter) => not(filter(record))));
}

const not = (verdict: Verdict): Verdict => (verdict === undefined ? undefined : !verdict);

function some<Item>(items: readonly Item[], test: (item: Item) => Verdict): Verdict {
  let result: Verdict = false;
  for (const item of items) {
    const verdict = test(item);
    if (verdict === true) return true;
    if (verdict === undefined) result = undefined;
  }
  return result;
}

function createFilter(
  subject: string,
  operator: string | undefined,
  matches: Predicate,
  { parseJson = tryParseJsonValue }: FilterOptions,
): Filter {
  if (subject.startsWith('header.')) {
    const name = subject.slice('header.'.length).trim();
    return ({ headers }) =>
      some(headers, ([each, value]) => each === name && matches(toField(value ?? new Uint8Array(0))));
  }
  if (subject.startsWith('json.')) {
    const path = subject.slice('json.'.length).trim();
    return ({ value, undecoded }) => {
      if (value === null) return false;
      const json = undecoded?.value === true ? undefined : parseJson(value);
      return json === undefined ? undefined : matches(toJsonField(fieldAt(json, path)));
    };
  }
  if (subject === 'key' || subject === 'value' || subject === 'text') {
    const parts = subject === 'text' ? (['key', 'value'] as const) : ([subject] as const);
    return (record) =>
      some(parts, (part) => {
        const verdict = matches(toField(record[part]));
        if (record.undecoded?.[part] !== true || operator === undefined) return verdict;
        // Encoded bytes contain their strings unchanged, so a match counts. Nothing else can be concluded.
        return operator === '~' && verdict === true ? true : undefined;
      });
  }
  if (subject === 'dlq.error')
    return (record) => matches(toJsonField(findOrigin(record)?.reason ?? undefined));
  return (record) => matches(toJsonField(record[subject as 'partition' | 'offset' | 'timestamp' | 'topic']));
}

/** Decodes the bytes as UTF-8, or as latin1 if they are not valid UTF-8. */
function toField(bytes: Uint8Array | null): Field {
  return bytes === null ? undefined : { text: tryDecodeUtf8(bytes) ?? Buffer.from(bytes).toString('latin1') };
}

function toJsonField(value: unknown): Field {
  if (value === undefined) return undefined;
  const digits = numberText(value);
  if (digits !== undefined) return { text: digits, isNumber: true };
  return { text: typeof value === 'string' ? value : JSON.stringify(value) };
}

function createPredicate(
  operator: string | undefined,
  operand: string,
  filterText: string,
  options: FilterOptions,
): Predicate {
  if (operator === undefined) return (field) => field !== undefined;
  if (operator === '=')
    return (field) =>
      field?.isNumber === true ? compareNumbers(field.text, operand) === 0 : field?.text === operand;
  if (operator === '~') {
    const pattern = compilePattern(operand, filterText, options);
    return (field) => field !== undefined && pattern.test(field.text);
  }
  if (Number.isNaN(compareNumbers(operand, '0')))
    throw new FilterError(`The filter "${filterText}" compares with "${operand}", which is not a number.`);
  const orders = [operator.startsWith('>') ? 1 : -1, ...(operator.endsWith('=') ? [0] : [])];
  return (field) => field !== undefined && orders.includes(compareNumbers(field.text, operand));
}

function compilePattern(operand: string, filterText: string, options: FilterOptions): Pattern {
  try {
    return options.compilePattern?.(operand) ?? new RegExp(operand, 'u');
  } catch (error) {
    throw new FilterError(
      `The filter "${filterText}" has an invalid regular expression: ${(error as Error).message}`,
    );
  }
}

const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;

/** Returns -1, 0 or 1 as `a` is less than, equal to or greater than `b`. Returns NaN for other text. */
function compareNumbers(a: string, b: string): number {
  const x = a.trim();
  const y = b.trim();
  const nearestX = Number(x || Number.NaN);
  const nearestY = Number(y || Number.NaN);
  // Rounding keeps the order, so only numbers that round to the same double need their digits compared.
  if (nearestX !== nearestY) return Math.sign(nearestX - nearestY);
  const left = toScientific(x);
  const right = toScientific(y);
  if (left === undefined || right === undefined) return 0;
  if (left.sign !== right.sign || left.sign === 0) return Math.sign(left.sign - right.sign);
  const length = Math.max(left.digits.length, right.digits.length);
  const first = left.digits.padEnd(length, '0');
  const second = right.digits.padEnd(length, '0');
  const order = Math.sign(left.exponent - right.exponent) || Number(first > second) - Number(first < second);
  return left.sign * order;
}

/** Splits a decimal into `sign × 0.digits × 10^exponent`. The first digit is not 0. */
function toScientific(text: string): { sign: number; digits: string; exponent: number } | undefined {
  const [matched, sign, whole = '', fraction = '', exponent = '0'] = DECIMAL.exec(text) ?? [];
  if (matched === undefined) return undefined;
  const digits = (whole + fraction).replace(/^0+/, '');
  return {
    sign: digits === '' ? 0 : sign === '-' ? -1 : 1,
    digits,
    exponent: Number(exponent) + digits.length - fraction.length,
  };
}
