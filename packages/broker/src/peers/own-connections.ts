// Tracks the connections between brokers of this process, so that the accepting broker can trust them without
// authentication. A pair of addresses identifies at most one TCP connection.
//
// Invariant: both endpoints are compared. Another process on the machine can use the same local port to reach
// a different address.
import type { Address, Connection } from '@moldau/runtime';

type Ends = Pick<Connection, 'local' | 'remote'>;

export class OwnConnections {
  readonly #held = new Set<string>();

  opened({ local, remote }: Ends): void {
    this.#held.add(keyOf(local, remote));
  }

  closed({ local, remote }: Ends): void {
    this.#held.delete(keyOf(local, remote));
  }

  /** Whether an accepted connection was opened by a broker of this process. */
  has({ local, remote }: Ends): boolean {
    return this.#held.size > 0 && this.#held.has(keyOf(remote, local));
  }
}

const keyOf = (from: Address, to: Address): string => `${from.host} ${from.port} ${to.host} ${to.port}`;
