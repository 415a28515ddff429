// Bisects a batch to find the records that a destination rejects, when its response does not identify them.
//
//     1 2 3 4 rejected ──> 1 2 stored, 3 4 rejected ──> 3 rejected, 4 stored

import { RecordError } from '../connector.ts';

/** Thrown by an attempt when the destination permanently rejects at least one of its records. */
export class SomeRefused extends RecordError {
  override readonly name = 'SomeRefused';
}

/**
 * Calls `attempt` with all records. If it throws a RecordError, repeats with each half, in order. A record
 * that fails alone is passed to `reject`.
 */
export async function inHalves<T>(
  all: readonly T[],
  attempt: (part: readonly T[]) => Promise<void>,
  refuse: (one: T, why: unknown) => void,
): Promise<void> {
  if (all.length === 0) return;
  try {
    await attempt(all);
  } catch (error) {
    if (!(error instanceof RecordError)) throw error;
    if (all.length === 1) return refuse(all[0]!, error);
    const middle = all.length >> 1;
    await inHalves(all.slice(0, middle), attempt, refuse);
    await inHalves(all.slice(middle), attempt, refuse);
  }
}
