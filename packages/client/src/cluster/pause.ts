import type { Clock } from '@moldau/runtime';

import { aborted } from '../errors/kafka-error.ts';
import { closedError } from './patience.ts';

/**
 * Resolves after `delay` ms.
 *
 * @throws KafkaError ABORTED if `signal` is aborted, or CLOSED if `context.closed` is
 */
export function pause(
  around: { readonly clock: Clock; readonly closed?: AbortSignal },
  delay: number,
  signal: AbortSignal | undefined,
  what: string,
): Promise<void> {
  const { clock, closed } = around;
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      timer.cancel();
      signal?.removeEventListener('abort', stop);
      closed?.removeEventListener('abort', stop);
      if (signal?.aborted === true) reject(aborted(signal, what));
      else if (closed?.aborted === true) reject(closedError());
      else resolve();
    };
    const timer = clock.setTimer(delay, stop);
    signal?.addEventListener('abort', stop);
    closed?.addEventListener('abort', stop);
    if (signal?.aborted === true || closed?.aborted === true) stop();
  });
}
