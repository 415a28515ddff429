// Bisects a batch to find the records that a destination rejects, for destinations whose response does not
// identify those records.
//
//     1 2 3 4 rejected ──> 1 2 stored, 3 4 rejected ──> 3 rejected, 4 stored

import { RecordError } from '../api/connector.ts';

/**
 * Calls `attempt` with all records. If `attempt` throws a RecordError, calls it again for each half, in order
 * and recursively. A record that fails on its own is passed to `reject`.
 */
export async function bisectBatch<T>(
  records: readonly T[],
  attempt: (part: readonly T[]) => Promise<void>,
  reject: (record: T, reason: unknown) => void,
): Promise<void> {
  if (records.length === 0) return;
  try {
    await attempt(records);
  } catch (error) {
    if (!(error instanceof RecordError)) throw error;
    if (records.length === 1) return reject(records[0]!, error);
    const middle = records.length >> 1;
    await bisectBatch(records.slice(0, middle), attempt, reject);
    await bisectBatch(records.slice(middle), attempt, reject);
  }
}
