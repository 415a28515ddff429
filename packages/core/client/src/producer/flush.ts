// Waits for pending records on behalf of `flush()` and `close()`.
//
// Invariants: a flush does not wait for records that are sent after it has started. While a flush is pending,
// batches are sent even if they are not full.

import type { KafkaError } from '../errors/kafka-error.ts';
import type { WaitingRecord } from './record-accumulator.ts';
import type { Sender } from './sender/sender.ts';

/**
 * Waits until every record sent so far is acknowledged or has failed.
 *
 * @param waiting the records that are not yet in a batch
 * @throws the first failure, after all records have completed
 */
export function awaitFlush(
  sender: Pick<Sender, 'beginFlush' | 'endFlush' | 'pending'>,
  waiting: Iterable<WaitingRecord>,
): Promise<void> {
  sender.beginFlush();
  return new Promise<void>((resolve, reject) => {
    let remaining = 1;
    let failure: KafkaError | undefined;
    const onComplete = (error: KafkaError | undefined): void => {
      failure ??= error;
      if (--remaining > 0) return;
      sender.endFlush();
      if (failure === undefined) resolve();
      else reject(failure);
    };
    for (const entry of waiting) {
      if (entry.finished) continue;
      remaining++;
      entry.watchers.push(onComplete);
    }
    for (const batch of sender.pending()) {
      if (batch.settled) continue;
      remaining++;
      batch.whenSettled(onComplete);
    }
    onComplete(undefined);
  });
}
