// Lets a caller stop waiting for work that has no AbortSignal of its own.

import { abortedError } from './kafka-error.ts';

/**
 * Settles like `promise`, or rejects with ABORTED when `signal` is aborted. The abort listener is removed
 * afterwards. Aborting does not cancel the work: the records of a send might still be stored.
 */
export function withAbort<T>(
  promise: Promise<T>,
  signal: AbortSignal | undefined,
  operation: string,
): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(abortedError(signal, operation));
    const finish = (settle: () => void): void => {
      signal.removeEventListener('abort', onAbort);
      settle();
    };
    promise.then(
      (value) => finish(() => resolve(value)),
      (error: unknown) => finish(() => reject(error)),
    );
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
}
