import type { Clock } from '@moldau/runtime';

import { abortedError } from '../errors/kafka-error.ts';
import { closedError } from './patience.ts';

/**
 * Resolves after `delay` ms.
 *
 * @throws KafkaError ABORTED if `signal` is aborted, or CLOSED if `context.closed` is
 */
export function cancellableSleep(
  context: { readonly clock: Clock; readonly closed?: AbortSignal },
  delay: number,
  signal: AbortSignal | undefined,
  operation: string,
): Promise<void> {
  const { clock, closed } = context;
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      timer.cancel();
      signal?.removeEventListener('abort', stop);
      closed?.removeEventListener('abort', stop);
      if (signal?.aborted === true) reject(abortedError(signal, operation));
      else if (closed?.aborted === true) reject(closedError());
      else resolve();
    };
    const timer = clock.setTimer(delay, stop);
    signal?.addEventListener('abort', stop);
    closed?.addEventListener('abort', stop);
    if (signal?.aborted === true || closed?.aborted === true) stop();
  });
}
