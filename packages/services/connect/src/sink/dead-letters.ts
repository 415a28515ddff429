// Applies errors.tolerance to rejected records: fails the task, skips the record, or stores it in the
// dead-letter queue.
//
// A dead letter has Kafka Connect's `__connect.errors.*` headers (KIP-298), and the record's timestamp.
//
// Invariant: a rejected record is considered handled only after its dead letter has been acknowledged.

import { type Kafka, KafkaError, type Logger, type Producer } from '@moldau/client';
import type { RawRecord } from '@moldau/client/records';
import {
  createTopicIfMissing,
  DeadLetterDraft,
  type FailureDescription,
  sendDeadLetter,
} from '@moldau/client/service';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import {
  isRetriableKafkaError,
  errorMessage,
  type RetryOptions,
  asSentence,
  retry,
} from '../toolkit/retry.ts';
import type { SinkConfig } from './sink-config.ts';

/** The stage that rejected a record, with Kafka Connect's names. */
type Stage = 'KEY_CONVERTER' | 'VALUE_CONVERTER' | 'TRANSFORMATION' | 'TASK_PUT';

export interface RejectedRecord {
  readonly record: RawRecord;
  readonly reason: unknown;
  readonly stage: Stage;
}

export interface DeadLettersOptions {
  /** Name of the connector. */
  readonly name: string;
  readonly task: number;
  readonly config: SinkConfig;
  readonly kafka: Kafka;
  /** Hides the values of the config's placeholders in an error message. */
  readonly maskValues: (message: string) => string;
  readonly logger: Logger;
}

/**
 * The maximum length of an error message. Messages often quote the record, which can already be at the
 * topic's size limit.
 */
const MAX_MESSAGE_LENGTH = 2000;

export class DeadLetters {
  readonly #options: DeadLettersOptions;
  readonly #producer: Producer;
  #count = 0;
  #topicChecked = false;

  constructor(options: DeadLettersOptions) {
    this.#options = options;
    this.#producer = options.kafka.producer();
  }

  /** Number of skipped records. */
  get count(): number {
    return this.#count;
  }

  /** Number of skipped records that were written to the dead-letter topic. */
  get writtenCount(): number {
    return this.#options.config['errors.deadletterqueue.topic.name'] === undefined ? 0 : this.#count;
  }

  /** Whether errors.tolerance allows skipping rejected records. */
  get canSkip(): boolean {
    return this.#options.config['errors.tolerance'] === 'all';
  }

  /**
   * Applies errors.tolerance to rejected records. Resolves when it is safe to skip them. Retries while the
   * dead-letter topic is unavailable.
   *
   * @throws ConnectorFailure if errors.tolerance is `none`, or if the topic permanently rejects dead letters
   */
  async handle(
    rejected: readonly RejectedRecord[],
    retryOptions: RetryOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const [first] = rejected;
    if (first === undefined) return;
    const message = errorMessage(first.reason).slice(0, MAX_MESSAGE_LENGTH);
    if (!this.canSkip)
      throw new ConnectorFailure(
        `The record of ${location(first.record)} was rejected: ${asSentence(message)} To skip such records, ` +
          'set errors.tolerance=all. To store them, also set "errors.deadletterqueue.topic.name".',
        { cause: first.reason },
      );
    const topic = this.#options.config['errors.deadletterqueue.topic.name'];
    if (topic !== undefined) {
      const unsent = new Set(rejected);
      await retry(retryOptions, signal, async () => {
        if (!this.#topicChecked)
          await this.#createTopic(topic).catch((error: unknown) => {
            throw toSendError(topic, first, error);
          });
        const results = await Promise.allSettled(
          [...unsent].map((item) => this.#send(topic, item).then(() => unsent.delete(item))),
        );
        for (const result of results) if (result.status === 'rejected') throw result.reason;
      });
    }
    this.#count += rejected.length;
    const { topic: sourceTopic, partition, offset } = first.record;
    this.#options.logger.warn(
      {
        event: 'sink.records_skipped',
        topic: sourceTopic,
        partition,
        offset,
        count: rejected.length,
        reason: message,
      },
      'records skipped',
    );
  }

  close(): Promise<void> {
    return this.#producer.close();
  }

  /**
   * Creates the dead-letter topic with one partition, as Kafka Connect does, so that the sink does not depend
   * on automatic topic creation.
   */
  async #createTopic(topic: string): Promise<void> {
    const { kafka, config } = this.#options;
    const replicationFactor = config['errors.deadletterqueue.topic.replication.factor'];
    try {
      await createTopicIfMissing(kafka, {
        topic,
        partitions: 1,
        ...(replicationFactor > 0 ? { replicationFactor } : {}),
      });
    } catch (error) {
      // A principal without permission to create the topic might still have permission to write to it.
      if (!(error instanceof KafkaError && error.code.endsWith('_AUTHORIZATION_FAILED'))) throw error;
    }
    this.#topicChecked = true;
  }

  async #send(topic: string, rejected: RejectedRecord): Promise<void> {
    const { record } = rejected;
    const hasContext = this.#options.config['errors.deadletterqueue.context.headers.enable'];
    const failure = hasContext ? this.#describeFailure(rejected) : undefined;
    const draft = new DeadLetterDraft(record, failure, { timestamp: Math.max(0, record.timestamp) });
    await sendDeadLetter(this.#producer, topic, draft).catch((error: unknown) => {
      throw toSendError(topic, rejected, error);
    });
  }

  #describeFailure({ reason, stage }: RejectedRecord): FailureDescription {
    const { name, task, config, maskValues } = this.#options;
    const details = {
      'task.id': String(task),
      stage,
      'class.name': config['connector.class'],
      'exception.class.name': reason instanceof Error ? reason.name : typeof reason,
      'exception.stacktrace': maskValues(reason instanceof Error ? (reason.stack ?? '') : ''),
    };
    return { format: 'kafka-connect', consumer: name, reason: maskValues(errorMessage(reason)), details };
  }
}

function toSendError(topic: string, { record, reason }: RejectedRecord, error: unknown): Error {
  const message =
    `The record of ${location(record)} cannot be written to the dead-letter topic ${topic} ` +
    `("errors.deadletterqueue.topic.name"): ${asSentence(errorMessage(error))} The record was ` +
    `originally rejected with: ${asSentence(errorMessage(reason).slice(0, MAX_MESSAGE_LENGTH))}`;
  // Do not retry the send if the topic is missing, because the producer has already waited for the topic to
  // appear.
  const missing = error instanceof KafkaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION';
  return isRetriableKafkaError(error) && !missing
    ? new RetriableError(message, { cause: error })
    : new ConnectorFailure(message, { cause: error });
}

function location({ topic, partition, offset }: RawRecord): string {
  return `${topic}-${partition} at offset ${offset}`;
}
