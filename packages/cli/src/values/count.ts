// Parsers for option values: integers, lists, pairs, addresses, durations, times and sizes.

import { InvalidArgumentError } from 'commander';

/** Creates a parser for integers from `min` to `max`, inclusive. */
export function integerInRange(min: number, max: number = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^-?\d+$/.test(text) || !Number.isSafeInteger(value) || value < min || value > max) {
      const limit = max === Number.MAX_SAFE_INTEGER ? `from ${min}` : `from ${min} to ${max}`;
      throw new InvalidArgumentError(`Expected an integer ${limit}.`);
    }
    return value;
  };
}

/** Collects the values of a repeatable option. */
export const collect = (value: string, previous: readonly string[] = []): string[] => [...previous, value];

/** Collects the values of a repeatable option, each of which may be a comma-separated list. */
export const collectList = (value: string, previous: readonly string[] = []): string[] => [
  ...previous,
  ...value
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== ''),
];

/** Parses a list with ranges, such as `0,3,5-8`. @throws InvalidArgumentError */
export function parseNumberList(text: string): number[] {
  const numbers: number[] = [];
  for (const part of text.split(',')) {
    const match = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(part.trim());
    const from = Number(match?.[1]);
    const to = Number(match?.[2] ?? match?.[1]);
    if (match === null || to < from || to - from > 100_000) {
      throw new InvalidArgumentError('Expected a list of numbers such as 0,3,5-8.');
    }
    for (let number = from; number <= to; number++) numbers.push(number);
  }
  return [...new Set(numbers)];
}

/** Collects the `name=value` pairs of a repeatable option. @throws InvalidArgumentError */
export function collectPairs(
  text: string,
  previous: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const at = text.indexOf('=');
  if (at <= 0) throw new InvalidArgumentError('Expected name=value.');
  return { ...previous, [text.slice(0, at).trim()]: text.slice(at + 1) };
}
