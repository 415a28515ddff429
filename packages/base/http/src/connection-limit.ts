// Limits the number of connections to an HTTP server without letting idle or slow clients lock out the
// others.
//
// Node's `server.maxConnections` rejects new connections at the limit, so a client that uses up the limit and
// sends nothing denies service to everyone. This module instead accepts the new connection and closes a
// waiting one. Among the client addresses that have a waiting connection, it picks the one with the most
// connections, and closes that address's oldest waiting connection. A connection counts as waiting unless the
// server is processing a fully received request on it.
//
// Invariants:
// - At most `maxConnections` connections are open.
// - A request that has fully arrived gets its response, unless `isWaiting` exempts it.

import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

interface Connection {
  readonly socket: Socket;
  /** The response that is being sent. Those of pipelined requests wait behind it. */
  response?: ServerResponse | undefined;
}

/** @param isWaiting returns true for a fully received request whose connection may be closed anyway */
export function limitConnections(
  server: Server,
  maxConnections: number,
  isWaiting: (request: IncomingMessage) => boolean = () => false,
): void {
  // Connections are keyed by remote address and port, not by socket. An HTTPS request has a TLS socket on top
  // of the accepted socket, but both have the same remote address and port.
  const byAddress = new Map<string, Map<number, Connection>>();
  let count = 0;

  const remove = (address: string, port: number, socket: Socket): void => {
    const connections = byAddress.get(address);
    if (connections?.get(port)?.socket !== socket) return;
    connections.delete(port);
    if (connections.size === 0) byAddress.delete(address);
    count--;
  };

  const isBusy = (response: ServerResponse | undefined): boolean =>
    response !== undefined && response.req.complete && !response.writableEnded && !isWaiting(response.req);

  const evict = (): void => {
    let victim: { address: string; port: number; socket: Socket; connectionCount: number } | undefined;
    for (const [address, connections] of byAddress) {
      if (victim !== undefined && connections.size <= victim.connectionCount) continue;
      const waiting = connections.entries().find(([, { response }]) => !isBusy(response));
      if (waiting !== undefined)
        victim = { address, port: waiting[0], socket: waiting[1].socket, connectionCount: connections.size };
    }
    // The connection that was just accepted counts as waiting, so there is always a connection to close.
    remove(victim!.address, victim!.port, victim!.socket);
    victim!.socket.destroy();
  };

  server.on('connection', (socket: Socket) => {
    const { remoteAddress: address, remotePort: port } = socket;
    if (address === undefined || port === undefined) {
      socket.destroy();
      return;
    }
    const previous = byAddress.get(address)?.get(port)?.socket;
    if (previous !== undefined) remove(address, port, previous.destroy());
    byAddress.set(address, (byAddress.get(address) ?? new Map<number, Connection>()).set(port, { socket }));
    socket.once('close', () => remove(address, port, socket));
    if (++count > maxConnections) evict();
  });

  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    const { remoteAddress = '', remotePort = 0 } = request.socket;
    const connection = byAddress.get(remoteAddress)?.get(remotePort);
    if (connection === undefined) return;
    const start = (): void => void (connection.response = response);
    if (response.socket === null) response.once('socket', start);
    else start();
    response.once('finish', () => {
      if (connection.response === response) connection.response = undefined;
    });
  });
}
