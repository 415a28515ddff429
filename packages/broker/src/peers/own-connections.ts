// The connections that brokers of this process have opened to each other, so that the broker at the other end knows whom it talks to without a
// password: between two addresses there is one connection at most.
//
// Must stay true: both ends count. Any program of the machine may get the same port of its own for a connection to another place.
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

  /** Whether an accepted connection is one of them. */
  has({ local, remote }: Ends): boolean {
    return this.#held.size > 0 && this.#held.has(keyOf(remote, local));
  }
}

const keyOf = (from: Address, to: Address): string => `${from.host} ${from.port} ${to.host} ${to.port}`;
