// The result of `consumer.run()`, `shareConsumer.run()` and `exactlyOnce()`.
//
// Invariants:
// - `close()` has the same effect as aborting the run's `signal`.
// - Only the promise reports a failure. If the application does not handle it, it ends the process.
// - A closing run waits for brokers that are down no longer than the client's close timeout.

import { sleep } from '@moldau/primitives';
import { checkHealth } from '../../cluster/cluster-status.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import type { Service } from '../../diagnostics/service.ts';
import { failedStatus, type Status } from '../../diagnostics/status.ts';
import { clientError } from '../../errors/kafka-error.ts';

const PROBE_INTERVAL_MS = 500;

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
  readonly cluster: Cluster;
  /** The `drainTimeout` option. If it is set, handlers get that time even while the brokers are down. */
  readonly drainTimeout?: number | undefined;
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
  const outage = Promise.withResolvers<never>();
  const over = new AbortController();
  const ended = Promise.race([loop(signal), outage.promise]).then(
    () => (outcome = { state: 'closed' }),
    (error: unknown) => (outcome = failedStatus(error)),
  );
  const onClose = (): void => {
    void host.cluster.trackClose(ended);
    watchBrokers(host, over.signal).catch(outage.reject);
  };
  signal.addEventListener('abort', onClose);
  const stopped = ended.then(({ state, error }: Status) => {
    over.abort();
    signal.removeEventListener('abort', onClose);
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

/**
 * Probes the brokers until `signal` is aborted. A commit or a handler's send would wait for them for minutes.
 *
 * @throws KafkaError TIMED_OUT if no broker responds within the close timeout
 */
async function watchBrokers({ cluster, drainTimeout = 0 }: RunHost, signal: AbortSignal): Promise<void> {
  if (drainTimeout === Infinity) return;
  await sleep(cluster.clock, Math.max(drainTimeout, PROBE_INTERVAL_MS), signal, cluster.closed);
  while (!signal.aborted && !cluster.closed.aborted) {
    const timeout = Math.max(cluster.closeTimeout, PROBE_INTERVAL_MS);
    const { error } = await checkHealth(cluster, { signal, timeout });
    // If another broker has responded meanwhile, the close timeout is not used up.
    if (error?.code === 'TIMED_OUT' && cluster.closeTimeout <= PROBE_INTERVAL_MS)
      throw clientError(
        'TIMED_OUT',
        'the run has stopped without its last commit, because no broker responds',
        {
          retriable: true,
          cause: error,
          hint: 'Close the client. The uncommitted records will be delivered again.',
        },
      );
    await sleep(cluster.clock, PROBE_INTERVAL_MS, signal, cluster.closed);
  }
}
