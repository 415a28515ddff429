import { InvalidArgumentError } from 'commander';

const UNIT_BYTES: Readonly<Record<string, number>> = {
  '': 1,
  b: 1,
  k: 1000,
  kb: 1000,
  kib: 1024,
  m: 1e6,
  mb: 1e6,
  mib: 1024 ** 2,
  g: 1e9,
  gb: 1e9,
  gib: 1024 ** 3,
};

/**
 * Parses `1048576`, `64k`, `10MB` (decimal) or `1MiB` (binary). Returns bytes, or undefined if the text is
 * invalid.
 */
export function tryParseSize(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text);
  const unit = UNIT_BYTES[match?.[2]?.toLowerCase() ?? '-'];
  if (match === null || unit === undefined) return undefined;
  const size = Math.round(Number(match[1]) * unit);
  return Number.isSafeInteger(size) ? size : undefined;
}

/** Like tryParseSize, for options. @throws InvalidArgumentError */
export function parseSize(text: string): number {
  const size = tryParseSize(text);
  if (size === undefined) throw new InvalidArgumentError('Expected a size such as 1000, 64KiB, 10MB or 1GiB.');
  return size;
}
