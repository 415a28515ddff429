// Parsers for option values: integers, lists, pairs, addresses, durations, times and sizes.

import { InvalidArgumentError } from 'commander';

/** Creates a parser for integers from `min` to `max`, inclusive. */
export function countFrom(least: number, most: number = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^-?\d+$/.test(text) || !Number.isSafeInteger(value) || value < least || value > most) {
      const limit = most === Number.MAX_SAFE_INTEGER ? `from ${least}` : `from ${least} to ${most}`;
      throw new InvalidArgumentError(`Expected an integer ${limit}.`);
    }
    return value;
  };
}

/** Collects the values of a repeatable option. */
export const gather = (value: string, all: readonly string[] = []): string[] => [...all, value];

/** Collects the values of a repeatable option, each of which may be a comma-separated list. */
export const gatherList = (value: string, all: readonly string[] = []): string[] => [
  ...all,
  ...value
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== ''),
];

/** Parses a list with ranges, such as `0,3,5-8`. @throws InvalidArgumentError */
export function parseNumbers(text: string): number[] {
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
export function gatherPairs(
  text: string,
  all: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const at = text.indexOf('=');
  if (at <= 0) throw new InvalidArgumentError('Expected name=value.');
  return { ...all, [text.slice(0, at).trim()]: text.slice(at + 1) };
}
