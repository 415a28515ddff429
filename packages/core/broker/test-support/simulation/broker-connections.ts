// A simulated actor's connections to the brokers, with reconnection, request timeouts, and leader and
// coordinator lookup.
//
// Invariants: requests from a failed connection never arrive after those from its replacement. A new
// connection is therefore used only after a delay.
import type { Codec } from '@moldau/protocol';
import { findCoordinatorRequest, findCoordinatorResponse } from '@moldau/protocol/messages/find-coordinator';
import { sendRequest } from '../requests/send-request.ts';
import { describeTopic } from '../requests/topics.ts';
import { findCoordinator } from '../requests/groups.ts';
import { DisconnectedError, type SimulatedClient } from './simulated-client.ts';
import type { SimulatedBrokers } from './run-state.ts';

/** Longer than any network delay. */
const RECONNECT_DELAY_MS = 40;
const REQUEST_TIMEOUT_MS = 5000;
/** The FindCoordinator key type for transactional IDs. */
const TRANSACTION_KEY_TYPE = 1;

export class BrokerConnections {
  readonly #cluster: SimulatedBrokers;
  readonly #host: string;
  readonly #clients = new Map<number, Promise<SimulatedClient>>();
  readonly #leaders = new Map<string, number>();
  /** The highest leader epoch seen per partition. Metadata with an older epoch is ignored (KIP-320). */
  readonly #epochs = new Map<string, number>();
  readonly #brokers: number;

  constructor(cluster: SimulatedBrokers, host: string, brokers: number) {
    this.#cluster = cluster;
    this.#host = host;
    this.#brokers = brokers;
  }

  /** @throws NoResponseError */
  async request<Request, Response>(
    broker: number,
    request: Codec<Request>,
    response: Codec<Response>,
    message: Request,
    version: number,
    timeoutMs = REQUEST_TIMEOUT_MS,
  ): Promise<Response> {
    return this.use(broker, (client) => client.request(request, response, message, version), timeoutMs);
  }

  /**
   * Runs `action` with the connection to a broker, within a timeout.
   *
   * @throws NoResponseError
   */
  async use<Result>(
    broker: number,
    action: (client: SimulatedClient) => Promise<Result>,
    timeoutMs = REQUEST_TIMEOUT_MS,
  ): Promise<Result> {
    const connecting = this.#client(broker);
    let client: SimulatedClient | undefined;
    try {
      client = await connecting;
      return await this.#withTimeout(action(client), timeoutMs);
    } catch (error) {
      if (!(error instanceof DisconnectedError)) throw error;
      client?.disconnect();
      if (this.#clients.get(broker) === connecting) this.#clients.delete(broker);
      this.#leaders.clear();
      throw new NoResponseError(error.message, { cause: error });
    }
  }

  /**
   * Returns the index of the partition's leader.
   *
   * @throws NoResponseError
   */
  async leader(topic: string, partition: number): Promise<number> {
    const key = `${topic}/${partition}`;
    const known = this.#leaders.get(key);
    if (known !== undefined) return known;
    const described = await this.use(this.#randomBroker(), (client) => describeTopic(client, topic));
    for (const { partitionIndex, leaderId, leaderEpoch } of described.partitions) {
      const name = `${topic}/${partitionIndex}`;
      if (leaderEpoch < (this.#epochs.get(name) ?? 0)) continue;
      this.#epochs.set(name, leaderEpoch);
      this.#leaders.set(name, this.#brokerIndex(leaderId));
    }
    return this.#leaders.get(key) ?? this.#randomBroker();
  }

  /** Returns the epoch of the cached leader, or -1 if there is none. */
  leaderEpoch(topic: string, partition: number): number {
    return this.#epochs.get(`${topic}/${partition}`) ?? -1;
  }

  /** @throws NoResponseError */
  async coordinator(group: string): Promise<number> {
    const { nodeId } = await this.use(this.#randomBroker(), (client) => findCoordinator(client, group));
    return this.#brokerIndex(nodeId);
  }

  /** @throws NoResponseError */
  async transactionCoordinator(transactionalId: string): Promise<number> {
    const { coordinators } = await this.use(this.#randomBroker(), (client) =>
      sendRequest(client, findCoordinatorRequest, findCoordinatorResponse, {
        keyType: TRANSACTION_KEY_TYPE,
        coordinatorKeys: [transactionalId],
      }),
    );
    return this.#brokerIndex(coordinators[0]?.nodeId ?? -1);
  }

  /** Clears the leader cache. */
  invalidateLeaders(): void {
    this.#leaders.clear();
  }

  #randomBroker(): number {
    return this.#cluster.random.integer(this.#brokers);
  }

  /** Brokers are indexed in ID order, and their IDs do not change across restarts. */
  #brokerIndex(brokerId: number): number {
    return this.#cluster.alive ? Math.max(0, this.#cluster.indexOf(brokerId)) : this.#randomBroker();
  }

  #client(broker: number): Promise<SimulatedClient> {
    let client = this.#clients.get(broker);
    if (client === undefined) {
      client = this.#connect(broker);
      this.#clients.set(broker, client);
    }
    return client;
  }

  async #connect(broker: number): Promise<SimulatedClient> {
    const client = await this.#cluster.connect(broker, this.#host);
    await this.#cluster.sleep(RECONNECT_DELAY_MS);
    return client;
  }

  #withTimeout<Result>(work: Promise<Result>, timeoutMs: number): Promise<Result> {
    return new Promise((resolve, reject) => {
      const timer = this.#cluster.scheduler.clock.setTimer(timeoutMs, () =>
        reject(new DisconnectedError('request timed out')),
      );
      work.finally(() => timer.cancel()).then(resolve, reject);
    });
  }
}

/** No response arrived. The request may or may not have taken effect. */
export class NoResponseError extends Error {
  override readonly name = 'NoResponseError';
}

/**
 * Retries `attempt` with a short backoff until it returns a value or `ended` returns true. NoResponseError
 * causes a retry.
 */
export async function retryUntilResponse<Result>(
  cluster: SimulatedBrokers,
  ended: () => boolean,
  attempt: () => Promise<Result | undefined>,
): Promise<Result | undefined> {
  while (!ended()) {
    try {
      const result = await attempt();
      if (result !== undefined) return result;
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
    }
    await cluster.sleep(5 + cluster.random.integer(50));
  }
  return undefined;
}
