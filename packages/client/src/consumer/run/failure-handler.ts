// Applies the `onFailure` policy to a record that has exhausted its attempts: dead-letter it, skip it or stop
// the run.

import { sleep } from '@moldau/primitives';
import { isSerdeLoadError } from '../../cluster/load-serde.ts';
import { processingChannel, type ProcessingMessage } from '../../diagnostics/channels.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import type { RawRecord, RecordSource } from '../record-source.ts';
import { deadLetterRecord, type DeadLetter, type DeadLetterProducer } from './dead-letter.ts';
import type { RetryPolicy } from './retry-policy.ts';
import type { RunContext } from './run-options.ts';
import { diagnosticFields, UndecodableRecord, type RunRecord } from './run-record.ts';
import type { Task } from './task-scheduler.ts';

export class FailureHandler<R extends ConsumerRecord> {
  readonly #source: RecordSource<R>;
  readonly #onFailure: DeadLetter | 'skip' | 'stop';
  readonly #retryPolicy: RetryPolicy;
  readonly #context: RunContext;
  #producer: DeadLetterProducer | undefined;

  constructor(
    source: RecordSource<R>,
    onFailure: DeadLetter | 'skip' | 'stop',
    policy: RetryPolicy,
    context: RunContext,
  ) {
    this.#source = source;
    this.#onFailure = onFailure;
    this.#retryPolicy = policy;
    this.#context = context;
  }

  /**
   * Applies the policy to a record. Returns true if the record now counts as processed. Returns false if the
   * run must stop at the record, or if the task has ended or its partition's position has changed.
   *
   * @throws KafkaError if sending the dead letter fails with a non-retriable error
   */
  async recover(
    task: Task<RunRecord<R>>,
    record: RunRecord<R>,
    error: unknown,
    attempts: number,
  ): Promise<boolean> {
    if (this.#onFailure === 'stop' || isSerdeLoadError(error)) {
      this.publish('stopped', record, attempts, { error });
      return false;
    }
    if (this.#onFailure !== 'skip' && !(await this.#send(this.#onFailure, task, record, error, attempts)))
      return false;
    this.publish(this.#onFailure === 'skip' ? 'skipped' : 'dead-lettered', record, attempts, { error });
    return true;
  }

  /** Publishes an event on the `moldau.processing` channel. */
  publish(
    event: ProcessingMessage['event'],
    record: RunRecord<R>,
    attempts: number,
    details: { readonly delay?: number; readonly error?: unknown },
  ): void {
    if (!processingChannel.hasSubscribers) return;
    const { topic, partition, offset, key } = diagnosticFields(record);
    const { clientId, group } = this.#context;
    processingChannel.publish({
      clientId,
      group,
      event,
      topic,
      partition,
      offset,
      key,
      attempts,
      ...details,
    });
  }

  /**
   * Sends the dead letter, retrying retriable errors indefinitely. Returns false if the task ends or its
   * partition's position changes before the send succeeds.
   */
  async #send(
    policy: DeadLetter,
    task: Task<RunRecord<R>>,
    record: RunRecord<R>,
    error: unknown,
    attempts: number,
  ): Promise<boolean> {
    const raw = record instanceof UndecodableRecord ? record.raw : this.#source.raw(record);
    const topic = typeof policy.topic === 'string' ? policy.topic : policy.topic(raw);
    const message = deadLetterRecord(policy, raw, { error, attempts, group: this.#context.group });
    for (let failures = 1; ; failures++) {
      try {
        await this.#getProducer(policy).send(topic, message);
        this.#context.stallTracker.clear(task);
        return true;
      } catch (cause) {
        if (isObsolete(task)) return false;
        if (!(cause instanceof KafkaError && cause.retriable && !cause.fatal))
          throw deadLetterError(topic, raw, cause);
        this.#context.stallTracker.report(
          task,
          `a dead letter for ${describeRecord(raw)} cannot be sent to ${topic}: ${cause.message}`,
        );
        await sleep(this.#context.clock, this.#retryPolicy.backoffMs(failures));
        if (isObsolete(task)) return false;
      }
    }
  }

  #getProducer(deadLetter: DeadLetter): DeadLetterProducer {
    this.#producer ??= deadLetter.producer ?? this.#context.deadLetters?.();
    if (this.#producer === undefined)
      throw clientError(
        'INVALID_ARGUMENT',
        'this consumer has no producer for dead letters; pass `producer` to deadLetter()',
      );
    return this.#producer;
  }
}

/** Whether the task has ended or its partition's position has changed. */
function isObsolete({ state, queue }: Task<unknown>): boolean {
  return state === 'ended' || queue.partition.moved;
}

function describeRecord(raw: RawRecord): string {
  return `${raw.topic}-${raw.partition} offset ${raw.offset}`;
}

function deadLetterError(topic: string, raw: RawRecord, cause: unknown): KafkaError {
  const code = cause instanceof KafkaError ? cause.code : 'INVALID_STATE';
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new KafkaError(code, {
    message: `the run stopped at this record because its dead letter cannot be sent to ${topic}: ${reason}`,
    topic: raw.topic,
    partition: raw.partition,
    offset: raw.offset,
    cause,
  });
}
