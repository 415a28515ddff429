// Aborts a pending connection attempt. Otherwise the operating system keeps retrying for minutes, which keeps
// the process alive.

import type net from 'node:net';

/** Destroys the socket if `signal` is aborted before the socket closes or the returned function is called. */
export function destroyOnAbort(socket: net.Socket, signal: AbortSignal | undefined): () => void {
  if (signal === undefined) {
    return () => {};
  }
  const onAbort = (): void => {
    socket.destroy(new Error('the connection attempt was aborted'));
  };
  const removeListener = (): void => signal.removeEventListener('abort', onAbort);
  if (signal.aborted) {
    onAbort();
  } else {
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('close', removeListener);
  }
  return removeListener;
}
