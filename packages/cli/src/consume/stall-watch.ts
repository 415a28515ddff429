// Reports a stalled consumer. The consumer silently retries an unreadable partition or an unavailable broker
// forever. This prints the reason, and fails the command if it has a timeout.
//
//   stalled ──(1 s)──> one note ──(`timeoutMs` without records)──> abort
//
// Invariant: a stall is reported once. It is reported again only after the consumer has recovered.

import type { Consumer } from '@moldau/client/consumer/consumer-api.ts';
import { GRACE_PERIOD_MS } from '../command/slow-connection.ts';

const STALL_POLL_INTERVAL_MS = 250;

export interface StallWatch extends Disposable {
  /** Aborted on timeout, with the consumer's error as the reason. */
  readonly signal: AbortSignal;
  /** Call this whenever records arrive from any partition. */
  recordProgress(): void;
}

export function watchStalls(
  consumer: Pick<Consumer, 'status'>,
  timeoutMs: number,
  note: (text: string) => void,
): StallWatch {
  const timedOut = new AbortController();
  let lastHealthyAt = performance.now();
  let lastRecordsAt = lastHealthyAt;
  let reported = false;
  const timer = setInterval(() => {
    const { status } = consumer;
    const now = performance.now();
    // A stall without an error is normal, such as waiting for a transaction to end.
    if (status.state !== 'stalled' || status.error === undefined) {
      lastHealthyAt = now;
      reported = false;
    } else if (now - Math.max(lastHealthyAt, lastRecordsAt) >= timeoutMs) timedOut.abort(status.error);
    else if (!reported && now - lastHealthyAt >= GRACE_PERIOD_MS) {
      reported = true;
      note(`Retrying, press Ctrl-C to stop: ${status.reason}`);
    }
  }, STALL_POLL_INTERVAL_MS);
  return {
    signal: timedOut.signal,
    recordProgress: () => void (lastRecordsAt = performance.now()),
    [Symbol.dispose]: () => clearInterval(timer),
  };
}
