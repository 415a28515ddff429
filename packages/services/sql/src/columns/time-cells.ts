// Reads dates and times from text and from logical types, and converts them to cells.
//
// Invariant: a conversion never rounds, and never mixes instants with wall-clock times.

import { DataError } from '@moldau/schemas/data/data-error';
import { NANOS_PER_DAY, NANOS_PER_SECOND } from '@moldau/schemas/data/iso-time';
import { getInfinity, getTemporalType, temporalCount } from '@moldau/schemas/data/logical-type';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { parseTimeText } from './time-text.ts';

/** What a time means, regardless of its precision. */
export type TimeKind = 'date' | 'time' | 'timestamp' | 'timestamptz';

export interface Time {
  readonly kind: TimeKind;
  /** Since the epoch, or since midnight. */
  readonly nanos: bigint | 'infinity' | '-infinity';
}

/** DuckDB's `infinity`. Finite values are closer to zero. */
const INFINITE_DAYS = 2n ** 31n - 1n;
const INFINITE_COUNT = 2n ** 63n - 1n;

/** Returns undefined if the value is not a date or a time. */
export function readTime(value: unknown, schema: DataSchema | undefined): Time | undefined {
  try {
    if (schema === undefined) return typeof value === 'string' ? fromText(value) : undefined;
    const kind = getTimeKind(schema);
    if (kind === undefined) return undefined;
    const infinity = getInfinity(schema, value) ?? value;
    const isInfinite = infinity === 'infinity' || infinity === '-infinity';
    return { kind, nanos: isInfinite ? infinity : temporalCount(schema, value, 'nanos') };
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}

export function getTimeKind(schema: DataSchema): TimeKind | undefined {
  const type = getTemporalType(schema);
  if (type === undefined || type.kind === 'duration') return undefined;
  return type.kind === 'timestamp' && type.zoned ? 'timestamptz' : type.kind;
}

/** Returns undefined if a column with microseconds, or else nanoseconds, cannot hold the time. */
export function toTimeCell({ kind, nanos }: Time, hasNanos: boolean): number | bigint | undefined {
  const limit = kind === 'date' ? INFINITE_DAYS : INFINITE_COUNT;
  let count = nanos === 'infinity' ? limit : -limit;
  if (typeof nanos === 'bigint') {
    const unit = kind === 'date' ? NANOS_PER_DAY : hasNanos ? 1n : 1000n;
    count = nanos / unit;
    const isInRange =
      kind === 'time' ? nanos >= 0n && nanos <= NANOS_PER_DAY : count > -limit && count < limit;
    if (!isInRange || count * unit !== nanos) return undefined;
  }
  return Number.isSafeInteger(Number(count)) ? Number(count) : count;
}

function fromText(text: string): Time | undefined {
  const time = parseTimeText(text);
  return time && { kind: time.kind, nanos: BigInt(time.seconds) * NANOS_PER_SECOND + BigInt(time.nanos) };
}
