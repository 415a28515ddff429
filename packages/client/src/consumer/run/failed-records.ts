// Applies the `onFailure` policy to a record that has exhausted its attempts: dead-letter it, skip it or stop
// the run.

import { processingChannel, type ProcessingMessage } from '../../diagnostics/channels.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import type { RawRecord, RecordSource } from '../record-source.ts';
import { deadLetterRecord, type DeadLetter, type DeadLetterProducer } from './dead-letter.ts';
import type { RetryPolicy } from './retry-policy.ts';
import type { RunContext } from './run-options.ts';
import { recordOf, UndecodableRecord, type RunRecord } from './run-record.ts';
import type { Work } from './work.ts';

export class FailedRecords<R extends ConsumerRecord> {
  readonly #source: RecordSource<R>;
  readonly #otherwise: DeadLetter | 'skip' | 'stop';
  readonly #policy: RetryPolicy;
  readonly #context: RunContext;
  #producer: DeadLetterProducer | undefined;

  constructor(
    source: RecordSource<R>,
    otherwise: DeadLetter | 'skip' | 'stop',
    policy: RetryPolicy,
    context: RunContext,
  ) {
    this.#source = source;
    this.#otherwise = otherwise;
    this.#policy = policy;
    this.#context = context;
  }

  /**
   * Returns true if the record now counts as processed. Returns false if the run must stop at it, or if the
   * task is obsolete.
   *
   * @throws KafkaError if the dead letter fails with a non-retriable error
   */
  async settle(
    work: Work<RunRecord<R>>,
    record: RunRecord<R>,
    error: unknown,
    attempts: number,
  ): Promise<boolean> {
    if (this.#otherwise === 'stop') {
      this.tell('stopped', record, attempts, { error });
      return false;
    }
    if (this.#otherwise !== 'skip' && !(await this.#send(this.#otherwise, work, record, error, attempts)))
      return false;
    this.tell(this.#otherwise === 'skip' ? 'skipped' : 'dead-lettered', record, attempts, { error });
    return true;
  }

  /** Publishes an event on the `moldau.processing` channel. */
  tell(
    event: ProcessingMessage['event'],
    record: RunRecord<R>,
    attempts: number,
    more: { readonly delay?: number; readonly error?: unknown },
  ): void {
    if (!processingChannel.hasSubscribers) return;
    const { topic, partition, offset, key } = recordOf(record);
    const { clientId, group } = this.#context;
    processingChannel.publish({ clientId, group, event, topic, partition, offset, key, attempts, ...more });
  }

  /**
   * Sends the dead letter, retrying retriable errors indefinitely. Returns false if the task becomes
   * obsolete.
   */
  async #send(
    letter: DeadLetter,
    work: Work<RunRecord<R>>,
    record: RunRecord<R>,
    error: unknown,
    attempts: number,
  ): Promise<boolean> {
    const raw = record instanceof UndecodableRecord ? record.raw : this.#source.raw(record);
    const topic = typeof letter.topic === 'string' ? letter.topic : letter.topic(raw);
    const message = deadLetterRecord(letter, raw, { error, attempts, group: this.#context.group });
    for (let failures = 1; ; failures++) {
      try {
        await this.#sender(letter).send(topic, message);
        this.#context.stalled.goesOn(work);
        return true;
      } catch (cause) {
        if (isOver(work)) return false;
        if (!(cause instanceof KafkaError && cause.retriable && !cause.fatal))
          throw undeliverable(topic, raw, cause);
        this.#context.stalled.stalls(
          work,
          `a dead letter for ${place(raw)} cannot be sent to ${topic}: ${cause.message}`,
        );
        await this.#pause(this.#policy.wait(failures));
        if (isOver(work)) return false;
      }
    }
  }

  #sender(letter: DeadLetter): DeadLetterProducer {
    this.#producer ??= letter.producer ?? this.#context.deadLetters?.();
    if (this.#producer === undefined)
      throw clientError(
        'INVALID_ARGUMENT',
        'this consumer has no producer for dead letters; pass `producer` to deadLetter()',
      );
    return this.#producer;
  }

  #pause(delay: number): Promise<void> {
    return new Promise((resolve) => {
      this.#context.clock.setTimer(delay, resolve);
    });
  }
}

/** Whether the task has ended or its partition's position has changed. */
function isOver({ state, lane }: Work<unknown>): boolean {
  return state === 'over' || lane.partition.moved;
}

function place(raw: RawRecord): string {
  return `${raw.topic}-${raw.partition} offset ${raw.offset}`;
}

function undeliverable(topic: string, raw: RawRecord, cause: unknown): KafkaError {
  const code = cause instanceof KafkaError ? cause.code : 'INVALID_STATE';
  const why = cause instanceof Error ? cause.message : String(cause);
  return new KafkaError(code, {
    message: `the run stopped at this record because its dead letter cannot be sent to ${topic}: ${why}`,
    topic: raw.topic,
    partition: raw.partition,
    offset: raw.offset,
    cause,
  });
}
