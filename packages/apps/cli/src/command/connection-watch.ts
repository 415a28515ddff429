// Reports connection failures early. The client retries a failed connection until its timeout, so the user
// would otherwise wait 30 s or more to learn that the broker is down or advertises an unreachable address.
//
// Each address gets one message, at its first retriable failure after `GRACE_PERIOD_MS`.
//
// Invariants:
// - Only addresses that were never reached are reported, each at most once.
// - At most MAX_NOTES addresses are reported.

import { connectionChannel, type ConnectionMessage } from '@moldau/client/diagnostics';
import { formatAddress } from '@moldau/runtime';
import { explainError, isRetriable } from './command-failure.ts';

/**
 * Connection failures are not reported during this many ms after the command starts, because the brokers
 * might still be starting.
 */
export const GRACE_PERIOD_MS = 1000;

/**
 * The maximum number of addresses to report. Further brokers are probably unreachable for the same reason.
 */
const MAX_NOTES = 3;

/**
 * Starts watching the client's connection attempts.
 * @param note prints a message to the user
 * @returns a function that stops watching
 */
export function watchFirstConnections(
  note: (text: string) => void,
  config: { readonly brokers: readonly string[]; readonly timeout: number },
  now: () => number = () => performance.now(),
): () => void {
  const started = now();
  const handled = new Set<string>();
  let notes = 0;
  const onMessage = (message: unknown): void => {
    const { event, host, port, error } = message as ConnectionMessage;
    const address = formatAddress({ host, port });
    if (event === 'closed' || handled.has(address)) return;
    if (event === 'failed' && (now() - started < GRACE_PERIOD_MS || !isRetriable(error))) return;
    handled.add(address);
    if (event === 'connected' || notes === MAX_NOTES) return;
    notes++;
    const reason = explainError(error).message.replace(/^[A-Z_]+: /, '');
    note(
      config.brokers.includes(address)
        ? `${reason}; retrying for ${config.timeout / 1000} s, press Ctrl-C to stop`
        : `${reason}. The broker advertises this address to clients (advertised.listeners). Run "moldau ` +
            'doctor" for details.',
    );
  };
  connectionChannel.subscribe(onMessage);
  return () => {
    connectionChannel.unsubscribe(onMessage);
  };
}
