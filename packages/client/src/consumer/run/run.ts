// The result of `consumer.run()`, `shareConsumer.run()` and `exactlyOnce()`.
//
// Invariants:
// - `close()` has the same effect as aborting the run's `signal`.
// - Only the promise reports a failure. If the application does not handle it, it ends the process.

import type { Service } from '../../diagnostics/service.ts';
import { failedStatus, type Status } from '../../diagnostics/status.ts';

/**
 * A loop that calls a handler. It is a promise that resolves when the loop has stopped, and rejects with the
 * error that has stopped it. It is also a `Service`, whose `stopped` is this promise.
 *
 *     const run = consumer.run({ handler });
 *     process.once('SIGTERM', () => void run.close());
 *     await run;
 */
export interface Run extends Promise<void>, Service {}

export interface RunHost {
  /** The `signal` option of the run. */
  readonly signal: AbortSignal | undefined;
  /** Returns the status of the consumer. */
  status(): Status;
  /** Returns whether the caller is one of the run's handlers, for which `close()` must not wait. */
  isInHandler(): boolean;
}

/** @param loop runs until its signal is aborted */
export function startRun(host: RunHost, loop: (signal: AbortSignal) => Promise<void>): Run {
  const closing = new AbortController();
  const signal = host.signal === undefined ? closing.signal : AbortSignal.any([host.signal, closing.signal]);
  let outcome: Status | undefined;
  const ended = loop(signal).then(
    () => (outcome = { state: 'closed' }),
    (error: unknown) => (outcome = failedStatus(error)),
  );
  const stopped = ended.then(({ state, error }: Status) => {
    if (state === 'failed') throw error;
  });
  const close = async (): Promise<void> => {
    closing.abort();
    if (!host.isInHandler()) await ended;
  };
  const getStatus = (): Status => {
    if (outcome !== undefined) return outcome;
    const status = host.status();
    return signal.aborted || status.state === 'closed' ? { state: 'closing' } : status;
  };
  return Object.defineProperties(stopped, {
    status: { get: getStatus },
    stopped: { value: stopped },
    close: { value: close },
    [Symbol.asyncDispose]: { value: close },
  }) as Run;
}
