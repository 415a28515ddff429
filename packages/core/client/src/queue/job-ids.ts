// Sends the operations on a queue's job ids to the leader of `Q.ids`. Concurrent operations share a request.
//
// Invariants:
// - One request is in flight, and a lookup follows every change that was requested before it.
// - This process keeps no state of any job.

import { sleep } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  isJobLookup,
  type JobOperation,
  type JobResult,
  MAX_JOB_OPERATIONS,
  MAX_JOB_OPERATIONS_BYTES,
} from '@moldau/protocol/records/job';
import type { Cluster } from '../cluster/cluster.ts';
import { acquireConnectionKey } from '../cluster/connection-keys.ts';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import { StateTopic } from '../service/state-topic.ts';
import { type QueueTopics, UPDATE_JOBS } from './queue-topics.ts';

/** The producer's default delivery timeout. */
const TIMEOUT_MS = 120_000;
const BUSY_BACKOFF_MS = 20;
const decoder = new TextDecoder();

interface Pending extends PromiseWithResolvers<JobResult> {
  readonly json: Uint8Array;
  readonly isLookup: boolean;
  readonly deadline: number;
}

export class JobIds {
  readonly #cluster: Cluster;
  readonly #topics: QueueTopics;
  readonly #pending: Pending[] = [];
  #sending: Promise<void> | undefined;

  constructor(cluster: Cluster, topics: QueueTopics) {
    this.#cluster = cluster;
    this.#topics = topics;
  }

  newToken(): string {
    return Buffer.from(this.#cluster.random.bytes(12)).toString('base64url');
  }

  /**
   * Resolves when the operation's effect is durable. The outcome is neither `busy` nor `full`.
   *
   * @throws KafkaError, with code TOO_MANY_JOB_IDS if the broker has no memory for the operation
   */
  async apply(operation: JobOperation, timeoutMs = TIMEOUT_MS): Promise<JobResult> {
    const { clock, closed } = this.#cluster;
    let json = Buffer.from(JSON.stringify(operation));
    for (;;) {
      const deadline = clock.monotonic() + timeoutMs;
      const pending = {
        json,
        deadline,
        isLookup: isJobLookup(operation),
        ...Promise.withResolvers<JobResult>(),
      };
      this.#pending.push(pending);
      this.#sending ??= this.#sendAll();
      const result = await pending.promise;
      if (result.outcome === 'full')
        throw clientError('TOO_MANY_JOB_IDS', 'the broker has no memory for more job ids', {
          topic: this.#topics.ids,
          hint: 'Let jobs finish, use a shorter `deduplicateFor`, or give the broker a larger heap.',
        });
      if (result.outcome !== 'busy') return result;
      json = Buffer.from(JSON.stringify({ ...operation, commandOffset: result.commandOffset }));
      await sleep(clock, BUSY_BACKOFF_MS, closed);
    }
  }

  /** Cancels every job with an id that is not running, and with `force` also the others. */
  async purge(force: boolean): Promise<void> {
    if (await this.#topics.hasIds()) await this.apply({ type: 'purge', token: this.newToken(), force });
  }

  /** Waits for the pending operations, because `add()` does not wait for its confirmation. */
  async close(): Promise<void> {
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    while (this.#pending.length > 0) {
      // The callers that the last response has woken join this request.
      await new Promise<void>((resolve) => this.#cluster.clock.defer(resolve));
      const batch = this.#takeBatch();
      try {
        const results = await this.#send(batch);
        for (const [index, { resolve }] of batch.entries()) resolve(results[index]!);
      } catch (error) {
        this.#topics.forget();
        for (const { reject } of batch) reject(error);
      }
    }
    this.#sending = undefined;
  }

  /** Lookups need another permission than changes, so a request has only one kind. */
  #takeBatch(): Pending[] {
    const { isLookup } = this.#pending[0]!;
    let bytes = 0;
    const fitting = this.#pending
      .slice(0, MAX_JOB_OPERATIONS)
      .filter(({ json }) => (bytes += json.length) <= MAX_JOB_OPERATIONS_BYTES);
    this.#pending.splice(0, fitting.length, ...fitting.filter((each) => each.isLookup !== isLookup));
    return fitting.filter((each) => each.isLookup === isLookup);
  }

  #send(operations: Pending[]): Promise<JobResult[]> {
    const cluster = this.#cluster;
    const { isLookup, deadline } = operations[0]!;
    const topic = new StateTopic(cluster, this.#topics.ids, { signal: cluster.closed });
    const send = async (): Promise<JobResult[]> => {
      const exists = await this.#topics.hasIds();
      if (!exists && isLookup) return operations.map(() => ({ outcome: 'ignored' }));
      // The topic can have been deleted since it was prepared.
      if (!exists) this.#topics.forget();
      if (!isLookup) await this.#topics.prepareIds();
      return await this.#request(operations);
    };
    return topic.retry(deadline, () =>
      send().catch(async (error: unknown) => {
        if (!(error instanceof KafkaError && error.code === 'INVALID_CONFIG')) throw error;
        // The outbox's source has created the topic. Other lookups need no permission for its configs.
        this.#topics.forget();
        await this.#topics.prepareIds();
        return await this.#request(operations);
      }),
    );
  }

  async #request(operations: Pending[]): Promise<JobResult[]> {
    const cluster = this.#cluster;
    const topic = this.#topics.ids;
    const { isLookup, deadline } = operations[0]!;
    const leader = (
      await new StateTopic(cluster, topic, { signal: cluster.closed }).findLeaders([0], deadline)
    )[0]!;
    // The broker serves a connection's requests in order, and this one waits for a disk.
    const lease = acquireConnectionKey(cluster, 'state');
    const options = {
      timeout: leader.options.timeout,
      connectionKey: lease.key,
      disconnectOnTimeout: true,
    };
    const { message } = await cluster
      .request(leader.id, UPDATE_JOBS, { topic, isLookup, operations }, options)
      .finally(() => lease.release());
    if (message.errorCode !== ErrorCode.NONE)
      throw brokerError(message.errorCode, { message: message.errorMessage, topic });
    if (message.results.length !== operations.length)
      throw clientError('PROTOCOL_ERROR', 'the response lacks the result of an operation', { topic });
    return message.results.map(({ json }) => JSON.parse(decoder.decode(json)) as JobResult);
  }
}
