// A simulated administrator that moves partition leadership between brokers. It includes the internal topics,
// so coordinators move too.
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from '@moldau/protocol/messages/alter-partition-reassignments';
import { electLeadersRequest, electLeadersResponse } from '@moldau/protocol/messages/elect-leaders';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { sendRequest } from '../requests/send-request.ts';
import { NoResponseError, type BrokerConnections } from './broker-connections.ts';
import type { SimulatedRun } from './run-state.ts';

const MAX_PAUSE_MS = 500;
const TIMEOUT_MS = 1000;
const PREFERRED = 0;

export interface MovablePartition {
  readonly topic: string;
  readonly partition: number;
}

export class LeaderMoves {
  readonly #state: SimulatedRun;
  readonly #connections: BrokerConnections;
  readonly #partitions: readonly MovablePartition[];
  readonly #brokerIds: readonly number[];
  readonly #random: SeededRandom;
  moves = 0;

  constructor(
    state: SimulatedRun,
    connections: BrokerConnections,
    partitions: readonly MovablePartition[],
    brokerIds: readonly number[],
  ) {
    this.#state = state;
    this.#connections = connections;
    this.#partitions = partitions;
    this.#brokerIds = brokerIds;
    this.#random = state.cluster.random.fork();
  }

  /** Moves leaders until the run starts draining. */
  async run(): Promise<void> {
    while (!this.#state.draining) {
      await this.#state.cluster.sleep(this.#random.integer(MAX_PAUSE_MS));
      try {
        await this.#move();
      } catch (error) {
        if (!(error instanceof NoResponseError)) throw error;
      }
    }
  }

  async #move(): Promise<void> {
    const { topic, partition } = this.#partitions[this.#random.integer(this.#partitions.length)]!;
    const first = this.#random.integer(this.#brokerIds.length);
    const replicas = [...this.#brokerIds.slice(first), ...this.#brokerIds.slice(0, first)];
    const reassignment = {
      timeoutMs: TIMEOUT_MS,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }],
    };
    const broker = this.#random.integer(this.#brokerIds.length);
    await this.#connections.use(broker, (client) =>
      sendRequest(
        client,
        alterPartitionReassignmentsRequest,
        alterPartitionReassignmentsResponse,
        reassignment,
      ),
    );
    const election = {
      electionType: PREFERRED,
      topicPartitions: [{ topic, partitions: [partition] }],
      timeoutMs: TIMEOUT_MS,
    };
    await this.#connections.use(broker, (client) =>
      sendRequest(client, electLeadersRequest, electLeadersResponse, election),
    );
    this.moves += 1;
  }
}
