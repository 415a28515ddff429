// Supports KafkaJS's `socketFactory` option, which lets applications use a proxy or set socket options.
// Invariants:
// - The client gets a connection only after the factory has called `onConnect`.
// - A socket that has failed or been abandoned is destroyed.

import type net from 'node:net';
import type tls from 'node:tls';
import type { Address, Connection, ConnectionHandler, Dialer } from '@moldau/runtime';
import { destroyOnAbort, NodeConnection } from '@moldau/runtime/node';

export interface ISocketFactoryArgs {
  host: string;
  port: number;
  /** The configured `ssl` option. The factory must set up TLS itself. */
  ssl: tls.ConnectionOptions;
  /** Call this once the socket is connected and any TLS handshake is complete. */
  onConnect: () => void;
}

export type ISocketFactory = (args: ISocketFactoryArgs) => net.Socket;

export class SocketFactoryNetwork implements Dialer {
  readonly #factory: ISocketFactory;
  readonly #ssl: tls.ConnectionOptions | boolean | undefined;

  constructor(factory: ISocketFactory, ssl: tls.ConnectionOptions | boolean | undefined) {
    this.#factory = factory;
    this.#ssl = ssl;
  }

  async connect(
    { host, port }: Address,
    open: (connection: Connection) => ConnectionHandler,
    signal?: AbortSignal,
  ): Promise<Connection> {
    const connected = Promise.withResolvers<void>();
    // KafkaJS passes `ssl` through even if it is a boolean or undefined, although its types declare an
    // object.
    const ssl = this.#ssl as tls.ConnectionOptions;
    const socket = this.#factory({ host, port, ssl, onConnect: connected.resolve });
    const stopWatchingAbort = destroyOnAbort(socket, signal);
    socket.once('error', connected.reject);
    socket.once('close', () => connected.reject(new Error('the socket was closed before it was connected')));
    try {
      await connected.promise;
    } catch (error) {
      // Some sockets emit an error but stay open.
      socket.on('error', () => {});
      socket.destroy();
      throw error;
    }
    stopWatchingAbort();
    const connection = new NodeConnection();
    connection.attach(socket);
    socket.off('error', connected.reject);
    connection.handler = open(connection);
    socket.on('data', (bytes: Uint8Array) => connection.received(bytes));
    return connection;
  }
}
