import { InvalidArgumentError } from 'commander';

const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

/**
 * Parses `500ms`, `30s`, `5m`, `2h`, `7d`, a combination (`1h30m`) or a plain number of ms. Returns ms, or
 * undefined if the text is invalid.
 */
export function tryParseDuration(text: string): number | undefined {
  if (/^\d+$/.test(text)) return Number(text);
  if (!/^(?:\d+(?:\.\d+)?(?:ms|[smhdw]))+$/.test(text)) return undefined;
  let sum = 0;
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|[smhdw])/g)) {
    sum += Number(count) * UNIT_MS[unit!]!;
  }
  return Number.isSafeInteger(Math.round(sum)) ? Math.round(sum) : undefined;
}

/** Like tryParseDuration, for options. @throws InvalidArgumentError */
export function parseDuration(text: string): number {
  const duration = tryParseDuration(text);
  if (duration === undefined) {
    throw new InvalidArgumentError('Expected a duration such as 500ms, 30s, 5m, 2h or 7d.');
  }
  return duration;
}
