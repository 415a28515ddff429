// Stopping a consumer waits for its handlers, so a handler that stops its own consumer needs special
// treatment:
//
// - `void consumer.disconnect().then(exit)` works as in KafkaJS. The handler returns, everything is
//   committed, and then the promise resolves.
// - `await consumer.disconnect()` would deadlock, as it does in KafkaJS. Here the promise resolves after a
//   grace period, and the consumer stops once the handler has returned.
//
// The two cases differ only in whether the handler is still running after the grace period.

import { setTimeout as sleep } from 'node:timers/promises';

import { isInHandler, runOutsideHandlers } from '@moldau/client/consumer/processing-flow.ts';

/** A handler that is still running after this long is assumed to be awaiting the shutdown. */
const HANDLER_GRACE_MS = 1_000;

/** Starts `stop` for the consumer `owner`, without deadlocking if one of its handlers is the caller. */
export function stopWithoutDeadlock(owner: object, stop: () => Promise<void>): Promise<void> {
  const stopping = runOutsideHandlers(stop);
  return isInHandler(owner) ? Promise.race([stopping, sleep(HANDLER_GRACE_MS, undefined, { ref: false })]) : stopping;
}
