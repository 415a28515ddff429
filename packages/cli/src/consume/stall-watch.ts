// Reports a stalled consumer. The consumer silently retries an unreadable partition or an unavailable broker
// forever. This prints the reason, and fails the command if it has a timeout.
//
//   stalled ──(1 s)──> one note ──(`timeoutMs` without records)──> abort
//
// Invariant: a stall is reported once. It is reported again only after the consumer has recovered.

import type { Consumer } from '@moldau/client/consumer/consumer-api.ts';
import { QUIET_MS } from '../command/slow-connection.ts';

const LOOK_EVERY_MS = 250;

export interface StallWatch extends Disposable {
  /** Aborted on timeout, with the consumer's error as the reason. */
  readonly signal: AbortSignal;
  /** Call this whenever records arrive from any partition. */
  wentOn(): void;
}

export function watchStalls(
  consumer: Pick<Consumer, 'status'>,
  patience: number,
  note: (text: string) => void,
): StallWatch {
  const givenUp = new AbortController();
  let well = performance.now();
  let lastRecords = well;
  let told = false;
  const timer = setInterval(() => {
    const { status } = consumer;
    const now = performance.now();
    // A stall without an error is normal, such as waiting for a transaction to end.
    if (status.state !== 'stalled' || status.error === undefined) {
      well = now;
      told = false;
    } else if (now - Math.max(well, lastRecords) >= patience) givenUp.abort(status.error);
    else if (!told && now - well >= QUIET_MS) {
      told = true;
      note(`Retrying, press Ctrl-C to stop: ${status.why}`);
    }
  }, LOOK_EVERY_MS);
  return {
    signal: givenUp.signal,
    wentOn: () => void (lastRecords = performance.now()),
    [Symbol.dispose]: () => clearInterval(timer),
  };
}
