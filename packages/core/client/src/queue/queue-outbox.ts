// Adds and cancels jobs within the application's PostgreSQL transaction, through the outbox.
//
// Invariants:
// - One statement writes the command that registers an id, and then its job.
// - A call succeeds while the brokers are down. Only the first ones wait for them, for SETUP_WAIT_MS.

import { waitAtMost } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { checkOptions } from '../errors/check-options.ts';
import { KafkaError } from '../errors/kafka-error.ts';
import { formatOutboxMessage } from '../outbox/outbox-message.ts';
import {
  type OutboxConnection,
  type OutboxOptions,
  toOutboxMessage,
  writeToOutbox,
} from '../outbox/send-to-outbox.ts';
import type { Topic } from '../topic.ts';
import type { JobIds } from './job-ids.ts';
import {
  checkJobId,
  commandRecord,
  type JobOptions,
  jobRecord,
  newJob,
  type Priority,
  withToken,
} from './job-record.ts';
import type { QueueTopics } from './queue-topics.ts';

const SETUP_WAIT_MS = 2000;

/** The calls take effect in order if the transaction commits. They throw as `sendToOutbox()` does. */
export interface OutboxJobs<V> {
  /** Adds a job, unless its id makes it a duplicate. A `delay` counts from when the source publishes it. */
  add(value: V, options?: JobOptions): Promise<void>;
  /** Cancels the job with this id, if it is waiting or delayed when the source publishes the transaction. */
  cancel(id: string): Promise<void>;
}

interface QueueParts<V> {
  readonly cluster: Cluster;
  readonly name: string;
  readonly setup: QueueTopics;
  readonly ids: JobIds;
  topic(priority?: Priority): Topic<string, Uint8Array | null, V>;
}

export class QueueOutbox<V> {
  readonly #queue: QueueParts<V>;
  /** True from a wait that has timed out, until the brokers have responded. */
  #isUnreachable = false;

  constructor(queue: QueueParts<V>) {
    this.#queue = queue;
  }

  bind(connection: OutboxConnection, outbox: OutboxOptions): OutboxJobs<V> {
    checkOptions('outbox()', outbox, { table: true });
    const { name, ids } = this.#queue;
    return {
      add: async (value, options = {}) => {
        const messages = await this.#toMessages(value, options);
        await this.#prepare(options);
        await writeToOutbox(connection, name, messages, outbox);
      },
      cancel: async (id) => {
        const message = this.#toCommand({ type: 'cancel', id: checkJobId(id), token: ids.newToken() });
        await this.#prepare({ id });
        await writeToOutbox(connection, name, [message], outbox);
      },
    };
  }

  async #toMessages(value: V, options: JobOptions): Promise<string[]> {
    const record = jobRecord(value, options);
    const topic = this.#queue.topic(options.priority);
    if (options.id === undefined) return [await toOutboxMessage(topic, record)];
    const job = newJob(this.#queue.name, options.id, options, this.#queue.ids.newToken());
    return [
      this.#toCommand({ type: 'add', ...job }),
      await toOutboxMessage(topic, withToken(record, job.token)),
    ];
  }

  /** The broker reads only the first partition, but the source can have created the topic with several. */
  #toCommand(operation: Parameters<typeof commandRecord>[0]): string {
    const { key, value } = commandRecord(operation);
    const topic = this.#queue.setup.ids;
    return formatOutboxMessage({
      topic,
      partition: 0,
      key: Buffer.from(key),
      value: Buffer.from(value),
      headers: [],
    });
  }

  /** If the source creates the topics instead, a later call or a worker completes their configs. */
  async #prepare(options: JobOptions): Promise<void> {
    const { cluster, setup } = this.#queue;
    const prepared = setup.prepareFor(options).then(
      () => void (this.#isUnreachable = false),
      (error: unknown) => {
        this.#isUnreachable = error instanceof KafkaError && error.retriable;
        if (!this.#isUnreachable) throw error;
      },
    );
    // The next call reports a failure for which this one does not wait.
    prepared.catch(() => {});
    if (this.#isUnreachable) return;
    const waited = waitAtMost(cluster.clock, SETUP_WAIT_MS, prepared, () => (this.#isUnreachable = true));
    await Promise.race([prepared, waited]);
  }
}
