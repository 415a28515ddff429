// Implements the wait of `flush()` and `close()`.
//
// Invariants: records sent after the call are not waited for. While a flush is pending, batches are sent even
// if they are not full.

import type { KafkaError } from '../errors/kafka-error.ts';
import type { Sender } from './sender/sender.ts';
import type { Waiting } from './waiting-line.ts';

/**
 * Waits until every record sent so far is acknowledged or has failed.
 *
 * @param waiting the records that are not yet in a batch
 * @throws the first failure, after all records have completed
 */
export function allSettled(
  sender: Pick<Sender, 'beginFlush' | 'endFlush' | 'pending'>,
  waiting: Iterable<Waiting>,
): Promise<void> {
  sender.beginFlush();
  return new Promise<void>((resolve, reject) => {
    let left = 1;
    let failure: KafkaError | undefined;
    const settled = (error: KafkaError | undefined): void => {
      failure ??= error;
      if (--left > 0) return;
      sender.endFlush();
      if (failure === undefined) resolve();
      else reject(failure);
    };
    for (const entry of waiting) {
      if (entry.over) continue;
      left++;
      entry.watchers.push(settled);
    }
    for (const batch of sender.pending()) {
      if (batch.settled) continue;
      left++;
      batch.whenSettled(settled);
    }
    settled(undefined);
  });
}
