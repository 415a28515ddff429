// A simulated idempotent producer. Like Kafka's clients, it has up to five batches per partition in flight,
// and resends unacknowledged batches in order with the same sequences.
import { ErrorCode } from '@moldau/protocol';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { idempotentBatch } from '../batches.ts';
import { PRODUCE_BY_NAME, buildProduceRequest } from '../requests/topics.ts';
import { NoResponseError, retryUntilResponse, type BrokerConnections } from './broker-connections.ts';
import type { PartitionHistory } from './partition-history.ts';
import { randomBetween, checkRetriable, recordViolation, type ClusterRun } from './run-state.ts';

const MAX_IN_FLIGHT = 5;
const MAX_RECORDS = 3;
const MAX_PADDING = 2000;
const MAX_PAUSE_MS = 60;

interface PendingBatch {
  readonly sequence: number;
  readonly values: readonly string[];
  /** True once an attempt has ended without saying whether the batch is stored. */
  mayBeStored?: boolean;
}

/** The result of sending a batch: its offset, an error, or undefined if there was no response. */
type SendResult = { readonly baseOffset: number } | { readonly error: number } | undefined;

/**
 * A leader that is fenced during a commit does not know whether the batch is stored. If it leads again, it
 * can accept the next batch. An attempt without a response can also have stored a batch whose retry fails.
 * `PartitionHistory.finish` checks that this leaves no gap.
 */
const isUncertain = (result: SendResult): boolean =>
  result === undefined || ('error' in result && result.error === ErrorCode.NOT_LEADER_OR_FOLLOWER);

export class IdempotentProducer {
  readonly #state: ClusterRun;
  readonly #name: string;
  readonly #connections: BrokerConnections;
  readonly #random: SeededRandom;

  constructor(state: ClusterRun, name: string, connections: BrokerConnections) {
    this.#state = state;
    this.#name = name;
    this.#connections = connections;
    this.#random = state.cluster.random.fork();
  }

  /** Produces to every partition until the run starts draining. Resolves once everything is acknowledged. */
  async run(): Promise<void> {
    const { cluster } = this.#state;
    const message = newInitProducerIdRequest({ transactionalId: null, transactionTimeoutMs: 1000 });
    const id = await retryUntilResponse(
      cluster,
      () => this.#state.finished,
      async () => {
        const response = await this.#connections.request(
          0,
          initProducerIdRequest,
          initProducerIdResponse,
          message,
          5,
        );
        if (response.errorCode === ErrorCode.NONE) return response.producerId;
        checkRetriable(this.#state, 'InitProducerId', response.errorCode);
        return undefined;
      },
    );
    if (id === undefined) return;
    await Promise.all([...this.#state.partitions.values()].map((partition) => this.#write(partition, id)));
  }

  async #write(partition: PartitionHistory, producerId: number): Promise<void> {
    const state = this.#state;
    const pending: PendingBatch[] = [];
    let next = 0;
    let acknowledged = 0;
    while (!state.finished) {
      // Send the very first batch alone, because a broker accepts any sequence from an unknown producer.
      const maxInFlight = acknowledged === 0 ? 1 : randomBetween(this.#random, 1, MAX_IN_FLIGHT);
      while (!state.draining && pending.length < maxInFlight) {
        const values = this.#values(next);
        pending.push({ sequence: next, values });
        next += values.length;
      }
      if (pending.length === 0) return;
      const results = await this.#sendAll(partition, producerId, pending);
      const done = this.#checkResults(partition, pending, results);
      pending.splice(0, done);
      acknowledged += done;
      if (done < results.length) this.#connections.invalidateLeaders();
      await state.cluster.sleep(this.#random.integer(MAX_PAUSE_MS));
    }
    if (pending.length > 0)
      recordViolation(state, `${this.#name} could not write to ${partition.name} after all faults had ended`);
  }

  #values(first: number): string[] {
    return Array.from({ length: randomBetween(this.#random, 1, MAX_RECORDS) }, (_, i) => {
      const padding = this.#random.chance(0.02) ? 100_000 : this.#random.integer(MAX_PADDING);
      return `${this.#name}.${first + i}.`.padEnd(padding, 'x');
    });
  }

  /** Sends the batches on one connection, so that they arrive in order. */
  async #sendAll(
    partition: PartitionHistory,
    producerId: number,
    batches: readonly PendingBatch[],
  ): Promise<SendResult[]> {
    try {
      const leader = await this.#connections.leader(partition.topic, partition.index);
      return await Promise.all(batches.map((batch) => this.#send(leader, partition, producerId, batch)));
    } catch (error) {
      if (error instanceof NoResponseError) return batches.map(() => undefined);
      throw error;
    }
  }

  async #send(
    leader: number,
    partition: PartitionHistory,
    producerId: number,
    batch: PendingBatch,
  ): Promise<SendResult> {
    const message = buildProduceRequest(
      partition.topic,
      partition.index,
      idempotentBatch(batch.values, producerId, batch.sequence),
    );
    try {
      const response = await this.#connections.request(
        leader,
        produceRequest,
        produceResponse,
        message,
        PRODUCE_BY_NAME,
        // With a short timeout, the producer finds a new leader while the former one still serves.
        this.#state.draining ? undefined : this.#state.swarm.limit('produceTimeoutMs', undefined, 100),
      );
      const { errorCode, baseOffset } = response.responses[0]!.partitionResponses[0]!;
      return errorCode === ErrorCode.NONE ? { baseOffset } : { error: errorCode };
    } catch (error) {
      if (error instanceof NoResponseError) return undefined;
      throw error;
    }
  }

  /** Checks the results, and returns how many leading batches were acknowledged. */
  #checkResults(
    partition: PartitionHistory,
    batches: readonly PendingBatch[],
    results: readonly SendResult[],
  ): number {
    let done = 0;
    for (const [i, outcome] of results.entries()) {
      const description = `sequence ${batches[i]!.sequence} of ${this.#name} for ${partition.name}`;
      batches[i]!.mayBeStored ||= isUncertain(outcome);
      if (outcome === undefined) continue;
      if ('baseOffset' in outcome) {
        if (!batches.slice(done, i).every(({ mayBeStored }) => mayBeStored))
          recordViolation(this.#state, `${description} was acknowledged although an earlier batch was not`);
        for (const violation of partition.acknowledge(outcome.baseOffset, batches[i]!.values))
          recordViolation(this.#state, violation);
        done = i + 1;
      } else {
        checkRetriable(
          this.#state,
          description,
          outcome.error,
          i > done ? [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER] : [],
        );
      }
    }
    return done;
  }
}
