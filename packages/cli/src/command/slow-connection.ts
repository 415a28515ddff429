// Reports connection failures early. The client retries a failed connection until its timeout, so the user
// would otherwise wait 30 s or more to learn that the broker is down or advertises an unreachable address.
//
//   per address:   retriable failure ──> (after 1 s) ──> one note     connected ──> no note
//
// Invariants:
// - Only addresses that were never reached are reported, each at most once.
// - At most MAX_NOTES addresses are reported.

import { connectionChannel, type ConnectionMessage } from '@moldau/client/diagnostics/channels.ts';
import { explain, isRetriable } from './command-failure.ts';

/** Grace period for brokers that start at the same time as the command, in ms. */
export const QUIET_MS = 1000;

/** Further brokers are probably unreachable for the same reason. */
const MOST_NOTES = 3;

/** @returns a function that stops watching */
export function watchFirstConnections(
  note: (text: string) => void,
  settings: { readonly brokers: readonly string[]; readonly timeout: number },
  now: () => number = () => performance.now(),
): () => void {
  const started = now();
  const settled = new Set<string>();
  let notes = 0;
  const onMessage = (given: unknown): void => {
    const { event, host, port, error } = given as ConnectionMessage;
    const address = host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
    if (event === 'closed' || settled.has(address)) return;
    if (event === 'failed' && (now() - started < QUIET_MS || !isRetriable(error))) return;
    settled.add(address);
    if (event === 'connected' || notes === MOST_NOTES) return;
    notes++;
    const why = explain(error).message.replace(/^[A-Z_]+: /, '');
    note(
      settings.brokers.includes(address)
        ? `${why}; retrying for ${settings.timeout / 1000} s, press Ctrl-C to stop`
        : `${why}. The broker advertises this address to clients (advertised.listeners). Run "moldau ` + 'doctor" for details.',
    );
  };
  connectionChannel.subscribe(onMessage);
  return () => {
    connectionChannel.unsubscribe(onMessage);
  };
}
