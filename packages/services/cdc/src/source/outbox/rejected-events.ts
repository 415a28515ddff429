// Sets aside the outbox events and logical messages that cannot reach their topics. It does no I/O. They go
// to the topic PREFIX.rejected, in the transaction that would have published them.
//
// The records bypass the transforms and the converters, which can be what has rejected the event.
//
// Invariants:
// - The content is in parts that fit into a topic with the default limit.
// - No value is written that a transform would have masked or removed, or that a rule would have encrypted.
//   Only `skip` drops such values.

import type { Logger } from '@moldau/client';
import {
  asSentence,
  ConnectorFailure,
  RetriableError,
  type SourceRecord,
  type SourceTransactions,
} from '@moldau/connect/toolkit';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { CaptureConfig } from '../capture-config.ts';
import type { RepairReport } from '../repair/repair-report.ts';
import { formatLsn } from '../server/pgoutput.ts';

const PART_BYTES = 512 * 1024;
const MAX_HEADER_CHARS = 1000;
const HIDDEN = 'A transform hides fields of the event, so its values are not kept. The log has the cause.';

export interface RawEvent {
  readonly lsn: number;
  /** The prefix of a logical message, or the qualified name of a table. */
  readonly origin: string;
  readonly content: Uint8Array;
  /** True if the event's schema has an encryption rule, so that no topic may get its content. */
  readonly isSecret?: boolean | undefined;
  /** True if its writer needed no grant. Such an event never fails the task. */
  readonly isUnauthorized?: true;
}

export class RejectedEvents {
  readonly #config: CaptureConfig;
  readonly #report: Pick<RepairReport, 'onRejectedEvent'>;
  readonly #logger: Logger;
  readonly #hidesEventFields: boolean;

  constructor(
    config: CaptureConfig,
    report: Pick<RepairReport, 'onRejectedEvent'>,
    logger: Logger,
    { hidesEventFields }: Pick<SourceTransactions, 'hidesEventFields'>,
  ) {
    this.#config = config;
    this.#report = report;
    this.#logger = logger;
    this.#hidesEventFields = hidesEventFields;
  }

  /**
   * Reports the event, and returns the records that take its place.
   *
   * @param published replaces `cause` in the topic
   * @throws ConnectorFailure if the config asks for a failure instead
   */
  setAside(event: RawEvent, cause: string, published?: string): SourceRecord[] {
    const { lsn, origin, isSecret = false } = event;
    const { rejectedTopic: topic, configs } = this.#config;
    if (isSecret && configs['event.processing.failure.handling.mode'] !== 'skip')
      throw new ConnectorFailure(
        `${describeRejection(event, cause)} ${topic} would reveal it too. To drop such events, set ` +
          '"event.processing.failure.handling.mode" to skip.',
      );
    const content = isSecret ? new Uint8Array() : event.content;
    if (configs['event.processing.failure.handling.mode'] === 'fail' && event.isUnauthorized !== true)
      throw new ConnectorFailure(
        `${describeRejection(event, cause)} To set it aside, remove "event.processing.failure.handling.mode".`,
      );
    const reason = cause.slice(0, MAX_HEADER_CHARS).toWellFormed();
    this.#logger.warn(
      { event: 'postgres.outbox_rejected', topic, lsn: formatLsn(lsn), reason },
      'an event was set aside',
    );
    this.#report.onRejectedEvent();
    const fallback = (error: Error): never => {
      const problem = `${describeRejection(event, cause)} It cannot be set aside either. ${asSentence(error.message)}`;
      if (error instanceof RetriableError) throw new RetriableError(problem, { cause: error });
      throw new ConnectorFailure(`${problem} Let the source write to ${topic}, and restart the task.`, {
        cause: error,
      });
    };
    const parts = Math.max(1, Math.ceil(content.length / PART_BYTES));
    return Array.from({ length: parts }, (_, index) => ({
      topic,
      partition: 0,
      value: content.subarray(index * PART_BYTES, (index + 1) * PART_BYTES),
      headers: {
        reason: published ?? reason,
        origin: origin.slice(0, MAX_HEADER_CHARS).toWellFormed(),
        lsn: formatLsn(lsn),
        part: `${index + 1}/${parts}`,
      },
      isSerialized: true,
      fallback,
    }));
  }

  /**
   * Like `setAside`, for an event that should have passed through the transforms.
   *
   * @param converted the record after the transforms and the converters, if they have accepted it
   * @throws ConnectorFailure also if the event could only be kept with values that a transform hides
   */
  setUntransformedAside(event: RawEvent, cause: string, converted?: SourceRecord): SourceRecord[] {
    if (!this.#hidesEventFields) return this.setAside(event, cause);
    if (converted === undefined) return this.#dropValues(event, cause);
    const { topic, key, value, headers = [] } = converted;
    return this.setAside(
      { ...event, content: Buffer.from(stringifyJson({ topic, key, value, headers })) },
      cause,
    );
  }

  #dropValues(event: RawEvent, cause: string): SourceRecord[] {
    const { rejectedTopic, configs } = this.#config;
    if (configs['event.processing.failure.handling.mode'] !== 'skip')
      throw new ConnectorFailure(
        `${describeRejection(event, cause)} ${rejectedTopic} would reveal the fields that MaskField or ` +
          'ReplaceField hides. Correct the config, or set "event.processing.failure.handling.mode" to skip, ' +
          'which drops such events.',
      );
    // The cause can quote a value.
    return this.setAside({ ...event, content: new Uint8Array() }, cause, HIDDEN);
  }
}

function describeRejection({ lsn, origin }: RawEvent, cause: string): string {
  const subject = `The event of ${origin.slice(0, MAX_HEADER_CHARS)} at LSN ${formatLsn(lsn)}`;
  return `${subject} cannot be published. ${asSentence(cause.slice(0, MAX_HEADER_CHARS))}`;
}
