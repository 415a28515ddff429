// A network for one client, whose connections a test can all break. The outcome of in-flight requests is then
// unknown.

import type { Connection, ConnectionHandler, Network } from '@moldau/runtime';
import { NodeNetwork } from '@moldau/runtime/node';

export class DisconnectingNetwork implements Network {
  readonly #inner: Network = new NodeNetwork();
  readonly #open = new Set<Connection>();
  /** The number of connections that were broken. */
  disconnects = 0;

  listen(...args: Parameters<Network['listen']>): ReturnType<Network['listen']> {
    return this.#inner.listen(...args);
  }

  async connect(
    address: { readonly host: string; readonly port: number },
    open: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection> {
    return this.#inner.connect(address, (connection) => {
      const handler = open(connection);
      this.#open.add(connection);
      return {
        data: (bytes) => handler.data(bytes),
        drain: () => handler.drain(),
        closed: (error) => {
          this.#open.delete(connection);
          handler.closed(error);
        },
      };
    });
  }

  disconnectAll(): void {
    for (const connection of this.#open) {
      this.disconnects++;
      connection.destroy(new Error('disconnected by the test'));
    }
  }
}
