// Parses `consume --from` and resolves it to an offset in a partition.

import { usageFailure } from '../command/command-failure.ts';
import { MOMENT_FORMS, momentOf } from '../values/moment.ts';

export type StartPlace =
  | { readonly at: 'earliest' | 'latest' }
  | { readonly at: 'time'; readonly time: number }
  | { readonly at: 'offset'; readonly offset: number };

/** @throws CommandFailure */
export function parseStart(text: string, now: number): StartPlace {
  if (text === 'earliest' || text === 'beginning' || text === 'start') return { at: 'earliest' };
  if (text === 'latest' || text === 'end') return { at: 'latest' };
  const offset = /^(?:offset:)?(\d{1,16})$/.exec(text);
  // A plain number of 11 or more digits is a Unix timestamp in ms.
  if (offset !== null && (text.startsWith('offset:') || text.length <= 10))
    return { at: 'offset', offset: Number(offset[1]) };
  const time = momentOf(text.replace(/^time:/, ''), now);
  if (time !== undefined) return { at: 'time', time };
  throw usageFailure(
    `"${text}" is not a valid start position.`,
    `Use earliest, latest, an offset (100, offset:100) or a time: ${MOMENT_FORMS}.`,
  );
}

export interface PartitionEnds {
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
export function startOffset(place: StartPlace, ends: PartitionEnds): number {
  switch (place.at) {
    case 'earliest':
      return ends.start;
    case 'latest':
      return ends.end;
    case 'offset':
      return Math.max(ends.start, Math.min(place.offset, ends.end));
    default:
      return ends.fromTime === undefined || ends.fromTime < 0 ? ends.end : ends.fromTime;
  }
}
