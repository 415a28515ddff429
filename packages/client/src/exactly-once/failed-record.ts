// Applies the `onFailure` policy of `exactlyOnce()`.

import { deadLetterRecord, type DeadLetter } from '../consumer/run/dead-letter.ts';
import type { RawRecord } from '../consumer/record-source.ts';
import { processingChannel, type ProcessingMessage } from '../diagnostics/channels.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { ConsumerRecord, RecordToSend } from '../record.ts';
import type { ExactlyOnceConsumer, ExactlyOnceContext } from './exactly-once-options.ts';

/** A record that failed all attempts or could not be deserialized. */
export class FailedRecord {
  readonly raw: RawRecord;
  readonly error: unknown;
  /** Number of handler calls. It is 0 if deserialization failed. */
  readonly attempts: number;

  constructor(raw: RawRecord, error: unknown, attempts: number) {
    this.raw = raw;
    this.error = error;
    this.attempts = attempts;
  }
}

export interface DeadLetterToSend {
  readonly topic: string;
  readonly message: RecordToSend<Uint8Array | null, Uint8Array | null>;
}

export class FailurePolicy {
  readonly #onFailure: DeadLetter | 'skip' | 'stop';
  readonly #consumer: Pick<ExactlyOnceConsumer<ConsumerRecord>, 'groupMetadata'>;
  readonly #context: ExactlyOnceContext;

  /** @throws KafkaError INVALID_ARGUMENT if the dead-letter policy has its own producer */
  constructor(
    onFailure: DeadLetter | 'skip' | 'stop',
    consumer: Pick<ExactlyOnceConsumer<ConsumerRecord>, 'groupMetadata'>,
    context: ExactlyOnceContext,
  ) {
    if (typeof onFailure === 'object' && onFailure.producer !== undefined)
      throw clientError(
        'INVALID_ARGUMENT',
        'exactlyOnce sends dead letters in its transaction; remove `producer` from deadLetter()',
      );
    this.#onFailure = onFailure;
    this.#consumer = consumer;
    this.#context = context;
  }

  /** Whether the policy is `stop`. */
  get stops(): boolean {
    return this.#onFailure === 'stop';
  }

  /** Builds the record's dead letter, or returns undefined if the policy sends none. */
  buildDeadLetter({ raw, error, attempts }: FailedRecord): DeadLetterToSend | undefined {
    const policy = this.#onFailure;
    if (typeof policy === 'string') return undefined;
    const topic = typeof policy.topic === 'string' ? policy.topic : policy.topic(raw);
    const group = this.#consumer.groupMetadata?.groupId;
    return { topic, message: deadLetterRecord(policy, raw, { error, attempts, group }) };
  }

  publishRecovered({ raw, error, attempts }: FailedRecord): void {
    this.publish(this.#onFailure === 'skip' ? 'skipped' : 'dead-lettered', raw, attempts, error);
  }

  /** Publishes an event on the `moldau.processing` channel. */
  // oxlint-disable-next-line eslint/max-params -- the fields of one event
  publish(
    event: ProcessingMessage['event'],
    { topic, partition, offset, key }: RawRecord | ConsumerRecord,
    attempts: number,
    error: unknown,
    delay?: number,
  ): void {
    if (!processingChannel.hasSubscribers) return;
    const { clientId = '' } = this.#context;
    const group = this.#consumer.groupMetadata?.groupId;
    const details = delay === undefined ? {} : { delay };
    processingChannel.publish({
      clientId,
      group,
      event,
      topic,
      partition,
      offset,
      key,
      attempts,
      error,
      ...details,
    });
  }
}

export function deadLetterError(topic: string, raw: RawRecord, cause: unknown): KafkaError {
  const code = cause instanceof KafkaError ? cause.code : 'INVALID_STATE';
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new KafkaError(code, {
    message: `exactlyOnce stopped at this record because its dead letter cannot be sent to ${topic}: ${reason}`,
    topic: raw.topic,
    partition: raw.partition,
    offset: raw.offset,
    cause,
  });
}
