// How far a flow of records has come in event time, and the header that passes this through a topic.
//
// One number is not enough, because three decisions need different ones. Suppose that a task merges:
//
//   input A, with unread records   ... 10:05  10:03 <- the current record
//   input B, which is quiet        ... 10:01
//
//   order       10:05   Which record comes next? A's records keep their order, so 10:03 counts as 10:05.
//   watermark   10:01   Which windows are complete? B can still send 10:02.
//   ceiling     10:05   How far may a timeout move the watermark? It may skip B, but not A's unread records.
//
// The header has these forms:
//
//   moldau.time: (empty)                       if all three times equal the timestamp of a repartition record
//   moldau.time: ORDER                         if all three times are equal
//   moldau.time: ORDER WATERMARK CEILING       otherwise
//
// See docs/decisions/watermarks.md.

/** In ms since the Unix epoch. Each is Infinity if nothing limits it. */
export interface Times {
  /**
   * The time by which records are merged. For an input record, it is the highest timestamp of its partition
   * so far, so a partition keeps its order. For a result, it is the time at which the result was due.
   * It omits the timestamps of backdated records (see time/backdating.ts).
   */
  readonly order: number;
  /** No later record has an earlier timestamp, unless it was out of order in its input partition. */
  readonly watermark: number;
  /** The watermark without the quiet inputs. An idle timeout never passes it. */
  readonly ceiling: number;
}

/** Before every timestamp. */
export const NO_TIME = -1;
export const UNKNOWN_TIMES: Times = { order: NO_TIME, watermark: NO_TIME, ceiling: NO_TIME };
export const UNLIMITED_TIMES: Times = { order: Infinity, watermark: Infinity, ceiling: Infinity };
export const TIME_HEADER = 'moldau.time';

/** Returns the times of an operator that has yet to emit a result with this timestamp. */
export function holdAt(timestamp: number): Times {
  return { order: Infinity, watermark: timestamp, ceiling: timestamp };
}

export function earliestOf(a: Times, b: Times): Times {
  return {
    order: Math.min(a.order, b.order),
    watermark: Math.min(a.watermark, b.watermark),
    ceiling: Math.min(a.ceiling, b.ceiling),
  };
}

/** Makes the times finite, for a record or a commit. A quiet input can continue by the time they are read. */
export function capAtOrder({ order, watermark, ceiling }: Times): Times {
  return { order, watermark: Math.min(order, watermark), ceiling: Math.min(order, ceiling) };
}

export function formatTimes({ order, watermark, ceiling }: Times): string {
  return order === watermark && order === ceiling ? `${order}` : `${order} ${watermark} ${ceiling}`;
}

export function areAllAt({ order, watermark, ceiling }: Times, time: number | undefined): boolean {
  return order === time && watermark === time && ceiling === time;
}

/** Parses the header of a record with this timestamp. */
export function parseTimeHeader(text: string | undefined, timestamp: number): Times {
  return text === '' ? { order: timestamp, watermark: timestamp, ceiling: timestamp } : parseTimes(text);
}

/** Returns UNKNOWN_TIMES for what another program has written. */
export function parseTimes(text: string | undefined): Times {
  if (text === undefined) return UNKNOWN_TIMES;
  const all = Number(text);
  if (Number.isSafeInteger(all)) return { order: all, watermark: all, ceiling: all };
  const [order = NaN, watermark = NaN, ceiling = NaN] = text.split(' ').map(Number);
  return [order, watermark, ceiling].every(Number.isSafeInteger)
    ? { order, watermark, ceiling }
    : UNKNOWN_TIMES;
}
