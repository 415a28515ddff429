// The conditions of `consume --filter` and of the console's search. A record must match all of them.
//
//   key=o-1   key~^o-   value~error   header.trace=ab   header.retry
//   json.total>100   json.user.name!=bob   partition=3   offset>=100
//
//   = !=         text equality (numeric equality for JSON numbers)
//   ~ !~         regular expression match
//   > >= < <=    numeric comparison
//   no operator  the field exists
//
// For a repeated header, a condition matches if any value matches. With != and !~, every value must differ.

import { unwrapRawNumber, fieldAt, tryParseJsonValue } from './json-line.ts';
import { tryDecodeUtf8, type RecordBytes } from './record-bytes.ts';

export type Filter = (record: RecordBytes) => boolean;

/** An invalid condition. */
export class FilterError extends Error {}

/** Replaces the expensive steps of a filter, for a caller that must limit their cost. */
export interface FilterOptions {
  /** Compiles a regular expression, or throws if it is invalid. Default: JavaScript's RegExp. */
  readonly compilePattern?: (expression: string) => Pattern;
  /** Parses a value for a `json.` condition. Default: tryParseJsonValue(). */
  readonly parseJson?: (value: Uint8Array | null) => unknown;
}

interface Pattern {
  test(text: string): boolean;
}

const FILTER_PATTERN =
  /^(key|value|partition|offset|timestamp|topic|header\.[^=!~<>]+|json\.[^=!~<>]+)(?:(!=|!~|>=|<=|=|~|>|<)(.*))?$/s;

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
  const matches = createPredicate(operator, operand, text, options);
  if (subject!.startsWith('header.')) {
    return headerFilter(subject!.slice('header.'.length).trim(), matches, operator?.startsWith('!') === true);
  }
  const field = createFieldGetter(subject!, options);
  return (record) => matches(field(record));
}

export function allOf(filters: readonly Filter[]): Filter {
  return (record) => filters.every((filter) => filter(record));
}

type Field = string | number | undefined;

function headerFilter(name: string, matches: (field: Field) => boolean, negated: boolean): Filter {
  return ({ headers }) => {
    const values = headers.filter(([each]) => each === name);
    if (values.length === 0) return matches(undefined);
    const test = ([, value]: (typeof values)[number]): boolean => matches(asText(value ?? new Uint8Array(0)));
    return negated ? values.every(test) : values.some(test);
  };
}

function createFieldGetter(
  subject: string,
  { parseJson = tryParseJsonValue }: FilterOptions,
): (record: RecordBytes) => Field {
  if (subject.startsWith('json.')) {
    const path = subject.slice('json.'.length).trim();
    return (record) => {
      const value = fieldAt(parseJson(record.value), path);
      const number = unwrapRawNumber(value);
      // A number beyond the safe integer range is treated as text. Otherwise `=` could match a different
      // large number, such as the next id, that rounds to the same double.
      if (typeof number === 'number' && Math.abs(number) <= Number.MAX_SAFE_INTEGER) return number;
      return value === undefined || typeof value === 'string' ? value : JSON.stringify(value);
    };
  }
  if (subject === 'key' || subject === 'value') {
    return (record) => {
      const bytes = record[subject];
      return bytes === null ? undefined : asText(bytes);
    };
  }
  return (record) => record[subject as 'partition' | 'offset' | 'timestamp' | 'topic'];
}

/** Decodes the bytes as UTF-8, or as latin1 if they are not valid UTF-8. */
function asText(bytes: Uint8Array): string {
  return tryDecodeUtf8(bytes) ?? Buffer.from(bytes).toString('latin1');
}

function createPredicate(
  operator: string | undefined,
  operand: string,
  filterText: string,
  options: FilterOptions,
): (field: Field) => boolean {
  switch (operator) {
    case undefined:
      return (field) => field !== undefined;
    case '=':
      return (field) => field !== undefined && equal(field, operand);
    case '!=':
      return (field) => field === undefined || !equal(field, operand);
    case '~': {
      const pattern = compilePattern(operand, filterText, options);
      return (field) => field !== undefined && pattern.test(String(field));
    }
    case '!~': {
      const pattern = compilePattern(operand, filterText, options);
      return (field) => field === undefined || !pattern.test(String(field));
    }
    default:
      return createComparison(operator, operand, filterText);
  }
}

function equal(field: string | number, operand: string): boolean {
  return typeof field === 'number' ? operand.trim() !== '' && field === Number(operand) : field === operand;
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

function createComparison(operator: string, operand: string, filterText: string): (field: Field) => boolean {
  const limit = Number(operand);
  if (operand.trim() === '' || Number.isNaN(limit)) {
    throw new FilterError(`The filter "${filterText}" compares with "${operand}", which is not a number.`);
  }
  const compare: Readonly<Record<string, (value: number) => boolean>> = {
    '>': (value) => value > limit,
    '>=': (value) => value >= limit,
    '<': (value) => value < limit,
    '<=': (value) => value <= limit,
  };
  const matches = compare[operator]!;
  return (field) => field !== undefined && String(field).trim() !== '' && matches(Number(field));
}
