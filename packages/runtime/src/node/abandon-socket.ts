// Aborts a pending connection attempt. Otherwise the operating system keeps retrying for minutes, which keeps
// the process alive.

import type net from 'node:net';

/** Destroys the socket if `signal` is aborted before the socket closes or the returned function is called. */
export function abandonWith(socket: net.Socket, signal: AbortSignal | undefined): () => void {
  if (signal === undefined) {
    return () => {};
  }
  const abandon = (): void => {
    socket.destroy(new Error('the connection attempt was aborted'));
  };
  const settled = (): void => signal.removeEventListener('abort', abandon);
  if (signal.aborted) {
    abandon();
  } else {
    signal.addEventListener('abort', abandon, { once: true });
    socket.once('close', settled);
  }
  return settled;
}
