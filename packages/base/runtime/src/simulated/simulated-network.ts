// An in-memory Network between named hosts. All timing is derived from a seed.
//
// Fault model:
// - Each chunk has its own latency, but bytes stay in order. Writes are split and coalesced at arbitrary
//   boundaries (simulated-connection.ts).
// - `partition(a, b)` blocks traffic between two hosts. As with TCP, the data arrives after `heal` unless one
//   end closes first. New connections fail with ETIMEDOUT.
// - `resetConnections(a, b)` breaks the connections between two hosts and drops in-flight data. Each end sees
//   ECONNRESET after a latency.
// - `crash(host)` removes the listeners and connections of a host. Its handlers are no longer called, and its
//   peers see ECONNRESET.
// - `destroy` reaches the peer as either a graceful close or ECONNRESET, depending on the seed.
// - `slowDown(factor)` multiplies all latencies.
//
// As in NodeNetwork, there are no half-open connections. One end closes as soon as it learns that its peer
// has closed.

import type { Address, Connection, ConnectionHandler, Listener, Network } from '../network.ts';
import type { SeededRandom } from './seeded-random.ts';
import { SimulatedConnection, type SimulatedWire } from './simulated-connection.ts';
import type { Latency, SimulatedScheduler } from './simulated-scheduler.ts';

const DEFAULT_LATENCY: Latency = { minMs: 0.02, maxMs: 0.5 };

/** The time after which a connection attempt across a network partition fails. */
const CONNECT_TIMEOUT_MS = 10_000;

const FIRST_FREE_PORT = 32_768;

/** The source host of connections opened with `SimulatedNetwork.connect`. */
const DEFAULT_HOST = '127.0.0.1';

export interface SimulatedNetworkOptions {
  readonly scheduler: SimulatedScheduler;
  /** The source of randomness. Defaults to a fork of `scheduler.random`. */
  readonly random?: SeededRandom;
  /** The one-way latency of each chunk of data. Defaults to the range from 0.02 to 0.5 ms. */
  readonly latency?: Latency;
}

type Accept = (connection: Connection) => ConnectionHandler | undefined;

interface Link {
  readonly ends: readonly [SimulatedConnection, SimulatedConnection];
  readonly hosts: readonly [string, string];
}

export class SimulatedNetwork implements Network {
  readonly #scheduler: SimulatedScheduler;
  readonly #random: SeededRandom;
  readonly #listeners = new Map<string, Accept>();
  readonly #links = new Set<Link>();
  readonly #partitionedPairs = new Set<string>();
  /** The number of crashes of each host. */
  readonly #crashes = new Map<string, number>();
  readonly #wire: SimulatedWire;
  #latency: Latency;
  #latencyFactor = 1;
  #nextPort = FIRST_FREE_PORT;

  constructor(options: SimulatedNetworkOptions) {
    this.#scheduler = options.scheduler;
    this.#random = options.random ?? options.scheduler.random.fork();
    this.#latency = options.latency ?? DEFAULT_LATENCY;
    this.#wire = {
      random: this.#random,
      travel: (arrive) => this.#travel(arrive),
      soon: (task) => {
        this.#scheduler.clock.setTimer(0, task);
      },
      onClosed: () => {
        for (const link of this.#links) {
          if (link.ends.every((end) => end.isClosed)) {
            this.#links.delete(link);
          }
        }
      },
    };
  }

  /** Returns a view of the network whose connections originate from the named host. */
  host(name: string): Network {
    return {
      listen: (address, accept) => this.listen(address, accept),
      connect: (address, open) => this.#connect(name, address, open),
    };
  }

  listen(address: Address, accept: Accept): Promise<Listener> {
    const port = address.port === 0 ? this.#nextPort++ : address.port;
    const key = `${address.host}:${port}`;
    if (this.#listeners.has(key)) {
      return Promise.reject(networkError('EADDRINUSE', `listen EADDRINUSE: address already in use ${key}`));
    }
    this.#listeners.set(key, accept);
    return Promise.resolve({
      address: { host: address.host, port },
      close: () => {
        if (this.#listeners.get(key) === accept) {
          this.#listeners.delete(key);
        }
        return Promise.resolve();
      },
    });
  }

  connect(address: Address, open: (connection: Connection) => ConnectionHandler): Promise<Connection> {
    return this.#connect(DEFAULT_HOST, address, open);
  }

  /** Returns the number of connections whose end on this host is open. */
  countConnections(host: string): number {
    return [...this.#links].filter(({ ends, hosts }) =>
      ends.some((end, i) => hosts[i] === host && !end.isClosed),
    ).length;
  }

  setLatency(latency: Latency): void {
    this.#latency = latency;
  }

  /** Multiplies all latencies by `factor`. A factor of 1 restores normal speed. */
  slowDown(factor: number): void {
    this.#latencyFactor = factor;
  }

  /** Blocks all traffic between two hosts until `heal` is called. */
  partition(a: string, b: string): void {
    this.#partitionedPairs.add(pairKey(a, b));
    this.#setBlockedBetween(a, b, true);
  }

  heal(a: string, b: string): void {
    this.#partitionedPairs.delete(pairKey(a, b));
    this.#setBlockedBetween(a, b, false);
  }

  /** Breaks the connections between two hosts, or those of them that `selects` chooses. */
  resetConnections(a: string, b: string, selects = (): boolean => true): void {
    for (const { ends } of this.#linksBetween(a, b)) {
      if (!selects()) continue;
      for (const end of ends) {
        end.setBlocked(true);
        this.#travel(() => end.reset());
      }
    }
  }

  /**
   * Simulates a crash of the process on this host. The process receives no further callbacks, and its peers
   * see ECONNRESET.
   */
  crash(host: string): void {
    this.#crashes.set(host, (this.#crashes.get(host) ?? 0) + 1);
    for (const key of this.#listeners.keys()) {
      if (key.slice(0, key.lastIndexOf(':')) === host) {
        this.#listeners.delete(key);
      }
    }
    for (const { ends, hosts } of this.#links) {
      ends.forEach((end, index) => {
        if (hosts[index] === host) {
          end.crash();
        }
      });
    }
  }

  #connect(
    from: string,
    to: Address,
    open: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection> {
    const target = `${to.host}:${to.port}`;
    // Remember the crash count. A process that crashes while it is connecting must never receive the
    // connection.
    const crashes = this.#crashes.get(from);
    return new Promise((resolve, reject) => {
      if (this.#partitionedPairs.has(pairKey(from, to.host))) {
        this.#scheduler.clock.setTimer(CONNECT_TIMEOUT_MS, () => {
          reject(networkError('ETIMEDOUT', `connect ETIMEDOUT ${target}`));
        });
        return;
      }
      this.#travel(() => {
        const accept = this.#listeners.get(target);
        if (this.#crashes.get(from) !== crashes) {
          return;
        }
        if (accept === undefined) {
          this.#travel(() => reject(networkError('ECONNREFUSED', `connect ECONNREFUSED ${target}`)));
          return;
        }
        const [client, server] = SimulatedConnection.pair(
          this.#wire,
          { host: from, port: this.#nextPort++ },
          to,
        );
        this.#links.add({ ends: [client, server], hosts: [from, to.host] });
        const handler = accept(server);
        if (handler === undefined) {
          server.destroy();
        } else {
          server.open(handler);
        }
        this.#travel(() => {
          if (this.#crashes.get(from) === crashes) {
            client.open(open(client));
            resolve(client);
          }
        });
      });
    });
  }

  #travel(arrive: () => void): void {
    const latency = {
      minMs: this.#latency.minMs * this.#latencyFactor,
      maxMs: this.#latency.maxMs * this.#latencyFactor,
    };
    this.#scheduler.schedule(latency, this.#random, arrive);
  }

  #setBlockedBetween(a: string, b: string, blocked: boolean): void {
    for (const { ends } of this.#linksBetween(a, b)) {
      for (const end of ends) {
        end.setBlocked(blocked);
      }
    }
  }

  #linksBetween(a: string, b: string): Link[] {
    return [...this.#links].filter(({ hosts }) => pairKey(hosts[0], hosts[1]) === pairKey(a, b));
  }
}

function pairKey(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`;
}

function networkError(code: string, message: string): Error {
  return Object.assign(new Error(`${message} (simulated)`), { code });
}
