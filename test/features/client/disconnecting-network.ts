// A network for one client, whose connections a test can all break. The outcome of in-flight requests is then
// unknown.

import type { Address, Connection, ConnectionHandler, Dialer } from '@moldau/runtime';
import { NodeNetwork } from '@moldau/runtime/node';

export class DisconnectingNetwork implements Dialer {
  readonly #inner = new NodeNetwork();
  readonly #open = new Set<Connection>();
  /** The number of connections that were broken. */
  disconnects = 0;
  /** While true, new connections fail, and the others break when they receive data. */
  isDown = false;

  async connect(address: Address, open: (connection: Connection) => ConnectionHandler): Promise<Connection> {
    if (this.isDown) throw new Error('the test has taken the network down');
    return this.#inner.connect(address, (connection) => {
      const handler = open(connection);
      this.#open.add(connection);
      return {
        data: (bytes) => (this.isDown ? this.disconnectAll() : handler.data(bytes)),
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
