// Applies errors.tolerance to rejected records: fails the task, skips the record, or stores it in the
// dead-letter queue.
//
// A dead letter has the key, value and headers of the original record, byte for byte, plus Kafka Connect's
// `__connect.errors.*` headers (KIP-298). If the dead-letter topic rejects a dead letter because of its
// content, the dead letter is altered and resent: it is truncated, loses its timestamp, or gets a key. The
// header `__connect.errors.truncated` lists the changes.
//
// Invariant: a rejected record is considered handled only after its dead letter has been acknowledged.

import { type Kafka, KafkaError, type Producer } from '@moldau/client';
import type { RawRecord } from '@moldau/client/service';
import { ConnectorFailure, RetriableError } from '../connector.ts';
import { isRetriableKafkaError, errorMessage, type RetryOptions, asSentence, retry } from './retry.ts';
import type { SinkConfig } from './sink-config.ts';
import type { ConnectorLogger } from '../connector-log.ts';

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
  readonly logger: ConnectorLogger;
}

type Header = readonly [string, Uint8Array | string | null];

/** The changes that are made to a dead letter after the dead-letter topic has rejected an earlier attempt. */
interface Alterations {
  /**
   * The size limit, in bytes. It applies separately to the key, the value, the original headers as a whole,
   * the error message and the stack trace.
   */
  readonly maxBytes: number;
  readonly dropTimestamp: boolean;
  readonly addKey: boolean;
}

const UNCHANGED: Alterations = { maxBytes: Infinity, dropTimestamp: false, addKey: false };
const TOO_LARGE: ReadonlySet<string> = new Set([
  'RECORD_TOO_LARGE',
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
]);
/**
 * The maximum length of an error message. Messages often quote the record, which can already be at the
 * topic's size limit.
 */
const MAX_MESSAGE_LENGTH = 2000;
const MAX_STACK_LENGTH = 4000;
/**
 * The maximum number of original headers that a dead letter can keep. If a record has more, all are dropped.
 * The client and the broker allow 65,536 headers, and the `__connect.errors.*` headers need some of those.
 */
const MAX_HEADERS = 65_500;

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
      await kafka.admin.topics.create({
        topic,
        partitions: 1,
        ...(replicationFactor > 0 ? { replicationFactor } : {}),
      });
    } catch (error) {
      // A principal without permission to create the topic might still have permission to write to it.
      if (!(error instanceof KafkaError && /^TOPIC_ALREADY_EXISTS$|_AUTHORIZATION_FAILED$/.test(error.code)))
        throw error;
    }
    this.#topicChecked = true;
  }

  async #send(topic: string, rejected: RejectedRecord): Promise<void> {
    for (let alterations = UNCHANGED; ;) {
      try {
        await this.#producer.send(topic, this.#buildDeadLetter(rejected, alterations));
        return;
      } catch (error) {
        const next = nextAlterations(alterations, rejected.record, error);
        if (next === undefined) throw toSendError(topic, rejected, error);
        alterations = next;
      }
    }
  }

  #buildDeadLetter(
    { record, reason, stage }: RejectedRecord,
    { maxBytes, dropTimestamp, addKey }: Alterations,
  ) {
    const { name, task, config, maskValues } = this.#options;
    const changes: string[] = [];
    const truncate = (part: 'key' | 'value'): Uint8Array | null => {
      const bytes = record[part];
      if (bytes === null || bytes.length <= maxBytes) return bytes;
      changes.push(`${part}: kept ${maxBytes} of ${bytes.length} bytes`);
      return bytes.subarray(0, maxBytes);
    };
    const key = addKey
      ? Buffer.from(`${record.topic}+${record.partition}+${record.offset}`)
      : truncate('key');
    if (addKey) changes.push('key: was null');
    const value = truncate('value');
    if (dropTimestamp) changes.push(`timestamp: was ${record.timestamp}`);
    const original = copyableHeaders(record);
    let headerBytes = 0;
    const headers = original.filter((header) => (headerBytes += headerSize(header)) <= maxBytes);
    if (headers.length < record.headers.size)
      changes.push(`headers: kept ${headers.length} of ${record.headers.size}`);
    if (config['errors.deadletterqueue.context.headers.enable']) {
      const stack = maskValues(reason instanceof Error ? (reason.stack ?? '') : '');
      const context = {
        topic: record.topic,
        partition: String(record.partition),
        offset: String(record.offset),
        'connector.name': name,
        'task.id': String(task),
        stage,
        'class.name': config['connector.class'],
        'exception.class.name': reason instanceof Error ? reason.name : typeof reason,
        'exception.message': maskValues(errorMessage(reason)).slice(
          0,
          Math.min(maxBytes, MAX_MESSAGE_LENGTH),
        ),
        'exception.stacktrace': stack.slice(0, Math.min(maxBytes, MAX_STACK_LENGTH)),
      };
      for (const [header, text] of Object.entries(context))
        headers.push([`__connect.errors.${header}`, text]);
    }
    if (changes.length > 0) headers.push(['__connect.errors.truncated', changes.join('; ')]);
    return { key, value, headers, ...(dropTimestamp ? {} : { timestamp: Math.max(0, record.timestamp) }) };
  }
}

/**
 * Returns the changes to make to the dead letter for the next attempt. Returns undefined if no further change
 * can fix the error.
 */
function nextAlterations(current: Alterations, record: RawRecord, error: unknown): Alterations | undefined {
  if (!(error instanceof KafkaError)) return undefined;
  const { code } = error;
  if (code === 'INVALID_TIMESTAMP' || code === 'INVALID_ARGUMENT')
    return current.dropTimestamp ? undefined : { ...current, dropTimestamp: true };
  // INVALID_RECORD can mean that a compacted topic requires a key, so add a key first. It can also mean too
  // many headers, which the truncation below fixes.
  if (code === 'INVALID_RECORD' && record.key === null && !current.addKey)
    return { ...current, addKey: true };
  if ((!TOO_LARGE.has(code) && code !== 'INVALID_RECORD') || current.maxBytes === 0) return undefined;
  const headerBytes = copyableHeaders(record).reduce((sum, header) => sum + headerSize(header), 0);
  const largest = Math.max(record.key?.length ?? 0, record.value?.length ?? 0, headerBytes, MAX_STACK_LENGTH);
  return { ...current, maxBytes: Math.floor(Math.min(current.maxBytes, largest) / 2) };
}

function copyableHeaders({ headers }: RawRecord): Header[] {
  return headers.size > MAX_HEADERS ? [] : [...headers];
}

function headerSize([name, value]: Header): number {
  return 2 + name.length + (value?.length ?? 0);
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
