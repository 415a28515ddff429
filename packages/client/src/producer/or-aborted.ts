// Stops waiting for a promise when a signal is aborted. The operation continues, so its records may still be
// stored.

import { withoutHint } from '../connection/connect-error.ts';
import { abortedError, clientError, KafkaError } from '../errors/kafka-error.ts';

/**
 * Settles like `promise`, or rejects with ABORTED when `signal` is aborted. The abort listener is removed
 * afterwards.
 */
export function withAbort<T>(promise: Promise<T>, signal: AbortSignal | undefined, operation: string): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(abortedError(signal, operation));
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

/**
 * Adds the connection error to an ABORTED error. The signal is often a timeout, and the caller needs the
 * cause.
 */
export function withConnectionError(error: unknown, unreachable: KafkaError | undefined): unknown {
  if (unreachable === undefined || !(error instanceof KafkaError) || error.code !== 'ABORTED') return error;
  const message = `${withoutHint(error)}; the last attempt failed with ${withoutHint(unreachable)}`;
  return clientError('ABORTED', message, { cause: error.cause, hint: unreachable.hint });
}
