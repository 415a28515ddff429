// The `onFailure` option, which everything that calls the application's code for a record has.

import { clientError } from '../../errors/kafka-error.ts';
import type { DeadLetter } from './dead-letter.ts';

/**
 * What happens to a record that has failed all its attempts, or cannot be deserialized.
 *
 * - `stop`: the run or the application fails, and reads the record again at its next start.
 * - `skip`: the record counts as processed.
 * - `deadLetter(topic)`: the record counts as processed once that topic has it.
 */
export type OnFailure = DeadLetter | 'skip' | 'stop';

/**
 * @param sender `transaction` if a dead letter is a part of the transaction that commits its record's offset
 * @throws KafkaError INVALID_ARGUMENT
 */
export function checkOnFailure(onFailure: OnFailure | undefined, sender: 'producer' | 'transaction'): void {
  if (onFailure === undefined || onFailure === 'skip' || onFailure === 'stop') return;
  if (onFailure?.kind !== 'dead-letter')
    throw clientError('INVALID_ARGUMENT', "onFailure must be 'skip', 'stop' or the result of deadLetter()");
  if (sender === 'transaction' && onFailure.producer !== undefined)
    throw clientError(
      'INVALID_ARGUMENT',
      'dead letters are sent in the transaction; remove `producer` from deadLetter()',
    );
}
