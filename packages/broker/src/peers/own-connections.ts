// Tracks the connections between brokers of this process, so that the accepting broker can trust them without
// authentication. A pair of addresses identifies at most one TCP connection.
//
// Invariant: both endpoints are compared. Another process on the machine can use the same local port to reach
// a different address.
import type { Address, Connection } from '@moldau/runtime';

type Endpoints = Pick<Connection, 'local' | 'remote'>;

export class InProcessConnections {
  readonly #keys = new Set<string>();

  add({ local, remote }: Endpoints): void {
    this.#keys.add(connectionKey(local, remote));
  }

  remove({ local, remote }: Endpoints): void {
    this.#keys.delete(connectionKey(local, remote));
  }

  /** Whether an accepted connection was opened by a broker of this process. */
  has({ local, remote }: Endpoints): boolean {
    return this.#keys.size > 0 && this.#keys.has(connectionKey(remote, local));
  }
}

const connectionKey = (from: Address, to: Address): string => `${from.host} ${from.port} ${to.host} ${to.port}`;
