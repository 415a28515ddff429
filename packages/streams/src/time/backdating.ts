// Makes the rows of a table count from an earlier time than their timestamps.
//
// A backdated record has the order time of the previous record of its partition, or else 0. That time passes
// through repartition topics, and a table stores the row with it. The forwarded change keeps its timestamp,
// because the retention of an output topic would delete a record of 1970 at once.
//
// Invariant: a table never stores a row with a later time than the timestamp of its change.

import { reach } from '../topology/ancestors.ts';
import type { Backdating, Node } from '../topology/node.ts';

/** Backdates the rows of a partition for as long as the `timestamp` option has returned only 0. */
export const TIME_ZERO: Backdating = {
  kind: 'time zero',
  timestampOf: (_value, time, sentAt, highest) =>
    time === 0 && highest <= 0 ? Math.max(sentAt, 0) : undefined,
};

/** Returns how the records of a node can be backdated. */
export function findBackdating(node: Node): Backdating['kind'] | undefined {
  const upstream = reach([node], ({ parents, source }) => (source?.writer ? [source.writer] : parents));
  // After these operators, any record can have an order time that is before its timestamp.
  if (
    upstream.some(({ label, delay, choosesTimestamps }) => (delay && label !== 'sort') || choosesTimestamps)
  )
    return undefined;
  const kinds = upstream.flatMap(({ source }) => source?.backdating?.kind ?? []);
  return kinds.includes('snapshot') ? 'snapshot' : kinds[0];
}

/** Returns the time from which a row counts. */
export function rowTimeOf(kind: Backdating['kind'] | undefined, timestamp: number, order: number): number {
  if (kind === 'snapshot') return Math.min(timestamp, Math.max(order, 0));
  return kind === 'time zero' && order === 0 ? 0 : timestamp;
}
