// A promise that somebody stops waiting for when his signal is aborted. What it stands for goes on: records that were sent may be stored all the same.
//
// Must stay true: nothing is kept of the signal once the promise is settled.

import { withoutHint } from '../connection/connect-error.ts';
import { aborted, clientError, KafkaError } from '../errors/kafka-error.ts';

/** As `promise`, or ABORTED of `what` once `signal` is aborted. */
export function orAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined, what: string): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(aborted(signal, what));
    const settled = (settle: () => void): void => {
      signal.removeEventListener('abort', onAbort);
      settle();
    };
    promise.then(
      (value) => settled(() => resolve(value)),
      (error: unknown) => settled(() => reject(error)),
    );
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
}

/** A signal is often a time limit: whose wait it has ended wants to know what was in the way. Other errors say that themselves. */
export function withObstacle(error: unknown, unreachable: KafkaError | undefined): unknown {
  if (unreachable === undefined || !(error instanceof KafkaError) || error.code !== 'ABORTED') return error;
  const message = `${withoutHint(error)}; the last try failed with ${withoutHint(unreachable)}`;
  return clientError('ABORTED', message, { cause: error.cause, hint: unreachable.hint });
}
