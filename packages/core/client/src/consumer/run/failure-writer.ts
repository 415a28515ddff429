// Writes a failed record to where it waits: the group's retry topic, through the scheduler, or a dead-letter
// topic. Both `consumer.run()` and `shareConsumer.run()` use it.
//
// Invariants:
// - A method returns true only after the broker has acknowledged the record.
// - Transient errors are retried for as long as the record belongs to this member.

import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { RawRecord } from '../record-source.ts';
import type { retryHeaders } from '../retry-topic.ts';
import {
  type DeadLetter,
  type DeadLetterProducer,
  draftDeadLetter,
  type ProcessingFailure,
  sendDeadLetter,
} from './dead-letter.ts';
import type { RetryPolicy } from './retry-policy.ts';

/** A dead letter or a retry is larger than its record, which can itself be as large as a topic allows. */
export const MAX_FAILED_RECORD_BYTES = 16 * 1024 * 1024;
/** The configs of the topics that the client creates. */
export const FAILURE_TOPIC_CONFIGS = { 'max.message.bytes': String(MAX_FAILED_RECORD_BYTES) };
export const CREATE_TOPIC_TIMEOUT_MS = 60_000;
/** The errors with which one record cannot be scheduled. It goes to `onFailure` instead. */
const RECORD_ERRORS: ReadonlySet<string> = new Set([
  'INVALID_ARGUMENT',
  'INVALID_RECORD',
  'MESSAGE_TOO_LARGE',
  'RECORD_TOO_LARGE',
]);

/** The retry topic of a run with scheduled retries. */
export interface RetryTarget {
  readonly topic: string;
  /** Returns whether this member subscribes to a topic. */
  readonly reads: (topic: string) => boolean;
  /** Creates the topic if it does not exist. */
  create(): Promise<void>;
  /** Resolves once the group is certain to read every record that is sent to the topic from now on. */
  prepare(): Promise<void>;
}

/** The task or job on whose behalf a record is written. */
export interface WriteOwner {
  /** Returns true once the record is no longer this member's to process. */
  isObsolete(): boolean;
  /** Called with the reason for each failed attempt, and with undefined at the end. */
  onStall(reason: string | undefined): void;
}

export interface FailureWriterContext {
  readonly clock: Clock;
  /** Returns the client's own producer. Called when the first record is written. */
  readonly deadLetters?: () => DeadLetterProducer;
  readonly retries?: RetryTarget | undefined;
}

export class FailureWriter {
  readonly #context: FailureWriterContext;
  readonly #policy: RetryPolicy;

  constructor(context: FailureWriterContext, policy: RetryPolicy) {
    this.#context = context;
    this.#policy = policy;
  }

  /**
   * Creates the retry topic, if the run has one, so that a missing permission shows before the first failure.
   *
   * @throws KafkaError for an error that is not transient
   */
  async createRetryTopic(stopping: AbortSignal): Promise<void> {
    const { retries } = this.#context;
    const owner = { isObsolete: () => stopping.aborted, onStall: () => {} };
    if (retries !== undefined) await this.#persist(() => retries.create(), '', owner);
  }

  /**
   * Returns `obsolete` if the owner has lost the record, and `rejected` if this record cannot be scheduled.
   *
   * @param added the headers that follow the record's own
   * @throws KafkaError if no retry can be scheduled
   */
  async scheduleRetry(
    raw: RawRecord,
    added: ReturnType<typeof retryHeaders>,
    delay: number,
    owner: WriteOwner,
  ): Promise<'stored' | 'obsolete' | 'rejected'> {
    const retries = this.#context.retries!;
    const send = async (): Promise<void> => {
      const headers = [...raw.headers, ...added];
      await retries.prepare();
      await this.#getProducer().send(retries.topic, { key: raw.key, value: raw.value, headers, delay });
    };
    const subject = `a retry of ${describeRecord(raw)} cannot be scheduled in ${retries.topic}`;
    try {
      return (await this.#persist(send, subject, owner)) ? 'stored' : 'obsolete';
    } catch (cause) {
      if (cause instanceof KafkaError && RECORD_ERRORS.has(cause.code)) return 'rejected';
      throw stoppedError(`its retry cannot be scheduled in ${retries.topic}`, raw, cause);
    }
  }

  /**
   * Returns false if the owner has lost the record.
   *
   * @throws KafkaError if sending the dead letter fails with an error that is not transient
   */
  async sendDeadLetter(
    policy: DeadLetter,
    raw: RawRecord,
    failure: ProcessingFailure,
    owner: WriteOwner,
  ): Promise<boolean> {
    const { topic, draft } = draftDeadLetter(policy, raw, failure);
    const send = (): Promise<void> => sendDeadLetter(policy.producer ?? this.#getProducer(), topic, draft);
    try {
      return await this.#persist(
        send,
        `a dead letter for ${describeRecord(raw)} cannot be sent to ${topic}`,
        owner,
      );
    } catch (cause) {
      throw stoppedError(`its dead letter cannot be sent to ${topic}`, raw, cause);
    }
  }

  async #persist(send: () => Promise<unknown>, subject: string, owner: WriteOwner): Promise<boolean> {
    try {
      for (let failures = 1; ; failures++) {
        try {
          await send();
          return true;
        } catch (cause) {
          if (owner.isObsolete()) return false;
          if (!(cause instanceof KafkaError && cause.retriable && !cause.fatal)) throw cause;
          owner.onStall(`${subject}: ${cause.message}`);
        }
        await sleep(this.#context.clock, this.#policy.backoffMs(failures));
        if (owner.isObsolete()) return false;
      }
    } finally {
      owner.onStall(undefined);
    }
  }

  #getProducer(): DeadLetterProducer {
    const producer = this.#context.deadLetters?.();
    if (producer !== undefined) return producer;
    throw clientError(
      'INVALID_ARGUMENT',
      'this consumer has no producer for dead letters; pass `producer` to deadLetter()',
    );
  }
}

function describeRecord(raw: RawRecord): string {
  return `${raw.topic}-${raw.partition} offset ${raw.offset}`;
}

function stoppedError(what: string, raw: RawRecord, cause: unknown): KafkaError {
  const code = cause instanceof KafkaError ? cause.code : 'INVALID_STATE';
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new KafkaError(code, {
    message: `the run stopped at this record because ${what}: ${reason}`,
    topic: raw.topic,
    partition: raw.partition,
    offset: raw.offset,
    cause,
  });
}
