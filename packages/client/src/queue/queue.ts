// A job queue as one typed object. It composes a producer, `shareConsumer.run()` and the scheduler.
// job-record.ts lists the topics and headers.
//
// Invariant: a job is sent only after its topic exists with configs under which the job cannot expire.

import { inspect } from 'node:util';
import { ensureTopic } from '../cluster/ensure-topic.ts';
import { CREATE_TOPIC_TIMEOUT_MS } from '../consumer/run/failure-writer.ts';
import { type Run, startRun } from '../consumer/run/run.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { Kafka } from '../kafka.ts';
import type { Producer } from '../producer/producer.ts';
import { json } from '../serde/json.ts';
import type { Serde } from '../serde/serde.ts';
import type { ShareRunOptions } from '../share/run/share-run-options.ts';
import type { ShareRecord } from '../share/share-record.ts';
import { type Topic, topic } from '../topic.ts';
import { type JobOptions, jobRecord, jobTopic, PRIORITIES, type Priority } from './job-record.ts';

export interface QueueOptions<V> {
  /** The serde of the jobs. Default: `json()`. */
  readonly value?: Serde<V>;
}

type JobTopic<V> = Topic<string, Uint8Array | null, V>;

/**
 * Defines a job queue. Its topics are created when they are first needed.
 *
 *     const mails = queue(kafka, 'mails', { value: json<Mail>() });
 *     await mails.add(mail, { id: `welcome-${user}`, priority: 'high' });
 *     await mails.work((job) => send(job.value), { concurrency: 8 });
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function queue<V = unknown>(kafka: Kafka, name: string, options: QueueOptions<V> = {}): Queue<V> {
  checkOptions('queue()', options, { value: 'opaque' });
  if (typeof name !== 'string' || !/^[\w.-]{1,200}$/.test(name) || /\.(high|low|ids)$/.test(name))
    throw clientError(
      'INVALID_ARGUMENT',
      `a queue's name must have 1 to 200 letters, digits, '.', '_' or '-', and must not end in .high, .low or .ids, got ${inspect(name)}`,
    );
  return new Queue(kafka, name, options);
}

/** A job queue. `kafka.close()` closes it. */
export class Queue<V = unknown> {
  /** The name of the queue, of its share group, and of the topic for the priority `normal`. */
  readonly name: string;
  readonly #kafka: Kafka;
  /** By name, from the highest priority to the lowest. */
  readonly #topics: ReadonlyMap<string, JobTopic<V>>;
  readonly #producer: Producer;
  #preparing: Promise<unknown> | undefined;

  constructor(kafka: Kafka, name: string, { value = json<V>() }: QueueOptions<V>) {
    this.name = name;
    this.#kafka = kafka;
    const names = PRIORITIES.map((priority) => jobTopic(name, priority));
    this.#topics = new Map(names.map((each) => [each, topic(each, { value })]));
    this.#producer = kafka.producer();
  }

  /** Returns the topic of a priority. A record that any producer sends to it is a job. */
  topic(priority?: Priority): JobTopic<V> {
    return this.#topics.get(jobTopic(this.name, priority))!;
  }

  /**
   * Adds a job, and resolves when it is durable.
   *
   * @throws KafkaError
   */
  async add(value: V, options: JobOptions = {}): Promise<void> {
    const record = jobRecord(value, options);
    await this.#prepare();
    await this.#producer.send(this.topic(options.priority), record);
  }

  /** Runs jobs until the run is stopped. Returning completes a job, and throwing retries it. */
  work(
    handler: ShareRunOptions<ShareRecord<string, Uint8Array | null, V>>['handler'],
    options: Omit<ShareRunOptions, 'handler'> = {},
  ): Run {
    const { cluster } = this.#kafka;
    const consumer = this.#kafka.shareConsumer({ group: this.name, topics: [...this.#topics.values()] });
    const host = { cluster, signal: options.signal, status: () => consumer.status, isInHandler: () => false };
    return startRun(host, async (signal) => {
      await this.#prepare();
      await consumer.run({ ...options, handler, signal });
    });
  }

  #prepare(): Promise<unknown> {
    const create = (name: string): Promise<void> =>
      ensureTopic(this.#kafka.cluster, name, { 'retention.ms': '-1' }, CREATE_TOPIC_TIMEOUT_MS);
    return (this.#preparing ??= Promise.all(this.#topics.keys().map(create)).catch((error: unknown) => {
      this.#preparing = undefined;
      throw error;
    }));
  }
}
