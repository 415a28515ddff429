// Makes the row of a table count from an earlier time than its timestamp, and says how certain that is.
//
// A CDC snapshot that runs at 12:00 gives every row that timestamp. A join would then find no user for any
// click of the morning, although the users existed. The row is therefore backdated: it counts from `since`.
//
//   moldau.row: KIND SINCE TIMESTAMP
//
// The header passes through topics, sorts, `mapAsync()` and processors, like any header of an input. The
// change keeps its timestamp, because the retention of an output topic would delete a record of 1970 at once.
//
// Invariant: a row never counts from a later time than the timestamp of its change.

import { invariant } from '@moldau/primitives';
import type { Backdate, Backdating, Forward, TaskContext } from '../topology/node.ts';

type Headers = TaskContext['headers'];

const ROW_HEADER = 'moldau.row';
const FORMAT = /^(assumed|snapshot|uncertain|repair|update) (\d{1,15}) (\d{1,15})$/;
const TEXT = new TextDecoder();

/** Backdates the rows of a partition for as long as the `timestamp` option has returned only 0. */
export const backdateTimeZero: Backdate = (_value, time, record, highest) =>
  time === 0 && highest <= 0
    ? { kind: 'assumed', since: 0, timestamp: Math.max(record.timestamp, 0) }
    : undefined;

/** Backdates the rows that an application has written from a backdated table. */
export const backdateByHeader: Backdate = (_value, time, { headers }) =>
  headers.size === 0 ? undefined : readBackdating(headers, time);

/** Returns how a change with this timestamp is backdated, if it is. */
export function readBackdating(headers: Headers, timestamp: number): Backdating | undefined {
  if (headers === undefined) return undefined;
  const match = FORMAT.exec(readHeader(headers, ROW_HEADER) ?? '');
  if (match === null) return undefined;
  const kind = match[1] as Backdating['kind'];
  const original = Number(match[3]);
  if (timestamp === original) return { kind, since: Math.min(Number(match[2]), timestamp), timestamp };
  // An operator or a broker has replaced the timestamp. Only a later one hides the row from older records.
  return timestamp < original || kind === 'assumed'
    ? undefined
    : { kind: kind === 'repair' ? kind : 'uncertain', since: timestamp, timestamp };
}

/** Returns the headers with this backdating, or without any. */
export function withBackdating(headers: Headers, backdating: Backdating | undefined): Headers {
  const others = [...(headers ?? [])].filter(([name]) => name !== ROW_HEADER);
  if (backdating === undefined) return others.length === 0 ? undefined : others;
  const { kind, since, timestamp } = backdating;
  invariant(since <= timestamp, 'a row counts from a later time than its timestamp');
  return [...others, [ROW_HEADER, Buffer.from(`${kind} ${since} ${timestamp}`)]];
}

/** Returns the backdating of a result that also depends on a row which counts from `time` on. */
export function notBefore(backdating: Backdating, time: number): Backdating {
  const { kind, since, timestamp } = backdating;
  if (time <= since) return backdating;
  return {
    kind: kind === 'assumed' || kind === 'repair' ? kind : 'uncertain',
    since: Math.min(time, timestamp),
    timestamp,
  };
}

/** Applies `notBefore()` to a result of the current record. */
export function forwardNotBefore(context: TaskContext, time: number, forward: Forward): Forward {
  const { headers } = context;
  if (headers === undefined) return forward;
  return (key, value, timestamp, old) => {
    const backdating = readBackdating(headers, timestamp);
    if (backdating !== undefined) context.headers = withBackdating(headers, notBefore(backdating, time));
    try {
      forward(key, value, timestamp, old);
    } finally {
      context.headers = headers;
    }
  };
}

export function readHeader(headers: Headers, header: string): string | undefined {
  if (headers === undefined) return undefined;
  if (!('text' in headers)) {
    const value = headers.find(([name]) => name === header)?.[1];
    return value ? TEXT.decode(value) : undefined;
  }
  try {
    return headers.text(header);
  } catch {
    // Another program has written more headers than the client decodes.
    return undefined;
  }
}
