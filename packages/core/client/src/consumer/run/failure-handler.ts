// Decides what happens to a record that this process does not retry: a scheduled retry if the policy allows
// one, and otherwise `onFailure`, which dead-letters it, skips it or stops the run.

import { isSerdeLoadError } from '../../cluster/load-serde.ts';
import type { ProcessingMessage } from '../../diagnostics/channels.ts';
import type { Logger } from '../../diagnostics/logger.ts';
import { reportProcessing } from '../../diagnostics/processing-events.ts';
import type { Headers } from '../../record.ts';
import type { RawRecord } from '../record-source.ts';
import { restoreRetry, type RetriedRecord, RETRY_FORWARDS_HEADER, retryHeaders } from '../retry-topic.ts';
import { describeError } from './dead-letter.ts';
import { FailureWriter, type FailureWriterContext, type WriteOwner } from './failure-writer.ts';
import type { OnFailure } from './on-failure.ts';
import type { RetryOptions, RetryPolicy } from './retry-policy.ts';

const MAX_FORWARDS = 100;
const FORWARD_DELAY_MS = 1000;

export interface FailureContext extends FailureWriterContext {
  readonly clientId: string;
  readonly group: string | undefined;
  readonly logger: Logger;
  readonly hooks?: FailureHooks | undefined;
}

/** What a queue adds to the handling of failures. */
export interface FailureHooks {
  /** Returns the retry options of one record, if it has its own. */
  retryOf(headers: Headers): RetryOptions | undefined;
  /** Awaited before the record counts as processed. Without a `delay`, there is no retry. */
  afterFailure(
    record: RawRecord,
    failure: { attempts: number; error: unknown; delay?: number },
  ): Promise<void>;
}

/** The fields of a record that `moldau.processing` events contain. */
type EventRecord = Pick<ProcessingMessage, 'topic' | 'partition' | 'offset' | 'key'>;

export interface FailedRecord extends WriteOwner {
  readonly record: EventRecord;
  /** Returns the record's bytes. Called only if they are needed. */
  raw(): RawRecord;
  readonly error: unknown;
  /** The number of handler calls in this process. It is 0 if deserialization failed. */
  readonly attempts: number;
}

type Outcome = 'retry' | 'dead-lettered' | 'skipped' | 'stopped' | 'obsolete';

/** A failed record as it was first read, with the attempts of all its retries. */
interface OriginalRecord {
  readonly record: EventRecord;
  raw(): RawRecord;
  readonly attempts: number;
}

export class FailureHandler {
  readonly writer: FailureWriter;
  readonly #onFailure: OnFailure;
  readonly #retryPolicy: RetryPolicy;
  readonly #context: FailureContext;

  constructor(onFailure: OnFailure, policy: RetryPolicy, context: FailureContext) {
    this.writer = new FailureWriter(context, policy);
    this.#onFailure = onFailure;
    this.#retryPolicy = policy;
    this.#context = context;
  }

  /**
   * Returns what became of the record. After `stopped` and `obsolete`, it does not count as processed.
   *
   * @throws KafkaError if writing the retry or the dead letter fails with an error that is not transient
   */
  async recover(failed: FailedRecord): Promise<Outcome> {
    const { retries } = this.#context;
    if (retries === undefined || failed.record.topic !== retries.topic)
      return await this.#decide(failed, failed);
    const retried = restoreRetry(failed.raw());
    if (retries.reads(retried.record.topic)) return await this.#decide(failed, toOriginal(failed, retried));
    if (retried.record.topic !== retries.topic) {
      const forwarded = await this.#forward(failed);
      if (forwarded !== 'rejected') return forwarded === 'stored' ? 'retry' : forwarded;
    }
    return await this.#decide(failed, failed);
  }

  /**
   * Schedules a record again with the attempts that it had. Returns false if that is impossible.
   *
   * @throws as `recover()` does
   */
  async postpone(failed: FailedRecord, delay: number): Promise<boolean> {
    const { retries } = this.#context;
    if (retries === undefined) return false;
    const raw = failed.raw();
    const headers = raw.topic === retries.topic ? [] : retryHeaders(raw, 0, undefined);
    return (await this.writer.scheduleRetry(raw, headers, delay, failed)) !== 'rejected';
  }

  /** Schedules a retry if the policy allows one, and otherwise applies `onFailure`. Publishes the outcome. */
  async #decide(failed: FailedRecord, original: OriginalRecord): Promise<Outcome> {
    const { error } = failed;
    const { record, attempts } = original;
    const { hooks } = this.#context;
    const delay =
      this.#context.retries === undefined || isSerdeLoadError(error) || failed.attempts === 0
        ? undefined
        : this.#retryPolicy.with(hooks?.retryOf(original.raw().headers)).scheduledDelay(error, attempts);
    if (delay !== undefined) {
      const headers = retryHeaders(original.raw(), attempts, describeError(error).message);
      const scheduled = await this.writer.scheduleRetry(original.raw(), headers, delay, failed);
      if (scheduled === 'obsolete') return scheduled;
      if (scheduled === 'stored') {
        await hooks?.afterFailure(original.raw(), { attempts, error, delay });
        this.publish('retry', record, attempts, { error, delay });
        return 'retry';
      }
    }
    const outcome = await this.#applyOnFailure(failed, original);
    if (outcome === 'dead-lettered' || outcome === 'skipped')
      await hooks?.afterFailure(original.raw(), { attempts, error });
    if (outcome !== 'obsolete') this.publish(outcome, record, attempts, { error });
    return outcome;
  }

  async #applyOnFailure(failed: FailedRecord, original: OriginalRecord): Promise<Exclude<Outcome, 'retry'>> {
    const { error } = failed;
    if (this.#onFailure === 'stop' || isSerdeLoadError(error)) return 'stopped';
    if (this.#onFailure === 'skip') return 'skipped';
    const failure = { error, attempts: original.attempts, group: this.#context.group };
    const isSent = await this.writer.sendDeadLetter(this.#onFailure, original.raw(), failure, failed);
    return isSent ? 'dead-lettered' : 'obsolete';
  }

  /**
   * Passes on the retry of a topic that only other members read. If none takes it, its origin may be forged,
   * so it fails as a record of the retry topic.
   */
  async #forward(failed: FailedRecord): ReturnType<FailureWriter['scheduleRetry']> {
    const raw = failed.raw();
    const forwards = Number(raw.headers.text(RETRY_FORWARDS_HEADER) ?? 0);
    if (!(forwards >= 0 && forwards < MAX_FORWARDS)) return 'rejected';
    return await this.writer.scheduleRetry(
      raw,
      [[RETRY_FORWARDS_HEADER, String(forwards + 1)]],
      FORWARD_DELAY_MS,
      failed,
    );
  }

  /** Publishes an event on the `moldau.processing` channel, and logs it. */
  publish(
    event: ProcessingMessage['event'],
    { topic, partition, offset, key }: EventRecord,
    attempts: number,
    details: { readonly delay?: number; readonly error?: unknown },
  ): void {
    const { clientId, group, logger } = this.#context;
    reportProcessing(logger, { clientId, group, event, topic, partition, offset, key, attempts, ...details });
  }
}

function toOriginal(failed: FailedRecord, { record, attempts }: RetriedRecord<RawRecord>): OriginalRecord {
  // Events have the deserialized key.
  return {
    record: { ...record, key: failed.record.key },
    raw: () => record,
    attempts: attempts + failed.attempts,
  };
}
