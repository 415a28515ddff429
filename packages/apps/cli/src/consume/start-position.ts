// Parses `consume --from` and resolves it to an offset in a partition.

import { usageFailure } from '../command/command-failure.ts';
import { TIME_FORMATS, tryParseTime } from '../command/option-values.ts';

export type StartPosition =
  | { readonly at: 'earliest' | 'latest' }
  | { readonly at: 'time'; readonly time: number }
  | { readonly at: 'offset'; readonly offset: number };

/**
 * Parses the value of --from.
 * @throws CommandFailure if the value is invalid
 */
export function parseStartPosition(text: string, now: number): StartPosition {
  if (text === 'earliest' || text === 'beginning' || text === 'start') return { at: 'earliest' };
  if (text === 'latest' || text === 'end') return { at: 'latest' };
  const offset = /^(?:offset:)?(\d{1,16})$/.exec(text);
  // A plain number of 11 or more digits is a Unix timestamp in ms.
  if (offset !== null && (text.startsWith('offset:') || text.length <= 10))
    return { at: 'offset', offset: Number(offset[1]) };
  const time = tryParseTime(text.replace(/^time:/, ''), now);
  if (time !== undefined) return { at: 'time', time };
  throw usageFailure(
    `"${text}" is not a valid start position.`,
    `Use earliest, latest, an offset (100, offset:100) or a time: ${TIME_FORMATS}.`,
  );
}

export interface PartitionOffsets {
  /** The log start offset. */
  readonly start: number;
  /** The log end offset. */
  readonly end: number;
  /**
   * The first offset at or after the requested time, or -1 if there is none. Undefined if no time was
   * requested.
   */
  readonly fromTime: number | undefined;
}

/** Returns the offset to start from, clamped to the partition's range. */
export function resolveStartOffset(position: StartPosition, offsets: PartitionOffsets): number {
  switch (position.at) {
    case 'earliest':
      return offsets.start;
    case 'latest':
      return offsets.end;
    case 'offset':
      return Math.max(offsets.start, Math.min(position.offset, offsets.end));
    default:
      return offsets.fromTime === undefined || offsets.fromTime < 0 ? offsets.end : offsets.fromTime;
  }
}
