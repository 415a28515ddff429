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

export interface LetterToSend {
  readonly topic: string;
  readonly message: RecordToSend<Uint8Array | null, Uint8Array | null>;
}

export class LastWord {
  readonly #otherwise: DeadLetter | 'skip' | 'stop';
  readonly #consumer: Pick<ExactlyOnceConsumer<ConsumerRecord>, 'groupMetadata'>;
  readonly #context: ExactlyOnceContext;

  /** @throws KafkaError INVALID_ARGUMENT if the dead-letter policy has its own producer */
  constructor(
    otherwise: DeadLetter | 'skip' | 'stop',
    consumer: Pick<ExactlyOnceConsumer<ConsumerRecord>, 'groupMetadata'>,
    context: ExactlyOnceContext,
  ) {
    if (typeof otherwise === 'object' && otherwise.producer !== undefined)
      throw clientError(
        'INVALID_ARGUMENT',
        'exactlyOnce sends dead letters in its transaction; remove `producer` from deadLetter()',
      );
    this.#otherwise = otherwise;
    this.#consumer = consumer;
    this.#context = context;
  }

  /** Whether the policy is `stop`. */
  get stops(): boolean {
    return this.#otherwise === 'stop';
  }

  /** Builds the record's dead letter, or returns undefined if the policy sends none. */
  letterFor({ raw, error, attempts }: FailedRecord): LetterToSend | undefined {
    const letter = this.#otherwise;
    if (typeof letter === 'string') return undefined;
    const topic = typeof letter.topic === 'string' ? letter.topic : letter.topic(raw);
    const group = this.#consumer.groupMetadata?.groupId;
    return { topic, message: deadLetterRecord(letter, raw, { error, attempts, group }) };
  }

  settled({ raw, error, attempts }: FailedRecord): void {
    this.tell(this.#otherwise === 'skip' ? 'skipped' : 'dead-lettered', raw, attempts, error);
  }

  /** Publishes an event on the `moldau.processing` channel. */
  // oxlint-disable-next-line eslint/max-params -- the fields of one event
  tell(
    event: ProcessingMessage['event'],
    { topic, partition, offset, key }: RawRecord | ConsumerRecord,
    attempts: number,
    error: unknown,
    delay?: number,
  ): void {
    if (!processingChannel.hasSubscribers) return;
    const { clientId = '' } = this.#context;
    const group = this.#consumer.groupMetadata?.groupId;
    const more = delay === undefined ? {} : { delay };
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
      ...more,
    });
  }
}

export function undeliverable(topic: string, raw: RawRecord, cause: unknown): KafkaError {
  const code = cause instanceof KafkaError ? cause.code : 'INVALID_STATE';
  const why = cause instanceof Error ? cause.message : String(cause);
  return new KafkaError(code, {
    message: `exactlyOnce stopped at this record because its dead letter cannot be sent to ${topic}: ${why}`,
    topic: raw.topic,
    partition: raw.partition,
    offset: raw.offset,
    cause,
  });
}
