// Chooses the listener to which the built-in console connects.
//
// Invariants:
// - If any listener authenticates clients, the console never uses an anonymous one, which would bypass that.
// - The console has no client certificate, so it cannot use a listener that requires one.

import type { ListenerConfig } from './listeners.ts';

/** Returns undefined if the console can use no listener. */
export function chooseConsoleListener({
  listeners,
  peerListener,
}: {
  readonly listeners: readonly ListenerConfig[];
  readonly peerListener: ListenerConfig;
}): ListenerConfig | undefined {
  const withSasl = listeners.filter(({ sasl }) => sasl !== undefined);
  if (withSasl.length > 0) return withSasl.find(({ tls }) => tls?.clientAuth !== 'required');
  if (listeners.some(({ tls }) => tls !== undefined && tls.clientAuth !== 'none')) return undefined;
  // The inter-broker listener is the one whose addresses are certain to work from a broker's host.
  return peerListener;
}
