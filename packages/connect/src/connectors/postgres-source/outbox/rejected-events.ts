// Sets aside the outbox events and logical messages that cannot reach their topics. It does no I/O. They go
// to the topic PREFIX.rejected, in the transaction that would have published them.
//
// Invariants:
// - The records bypass the transforms and the converters, which can be what has rejected the event.
// - The content is complete, in parts that fit into a topic with the default limit.
// - Each event is logged, and the status has a warning.

import type { Logger } from '@moldau/client';
import { ConnectorFailure } from '../../../connector.ts';
import { asSentence } from '../../../sink/retry.ts';
import type { SourceRecord } from '../../../source/source-api.ts';
import type { CaptureConfig } from '../capture-config.ts';
import type { Repairs } from '../repair/repairs.ts';
import { formatLsn } from '../server/pgoutput.ts';

const PART_BYTES = 512 * 1024;
const MAX_HEADER_CHARS = 1000;

export interface RawEvent {
  readonly lsn: number;
  /** The prefix of a logical message, or the qualified name of a table. */
  readonly origin: string;
  readonly content: Uint8Array;
}

export class RejectedEvents {
  readonly #config: CaptureConfig;
  readonly #repairs: Pick<Repairs, 'onRejectedEvent'>;
  readonly #logger: Logger;

  constructor(config: CaptureConfig, repairs: Pick<Repairs, 'onRejectedEvent'>, logger: Logger) {
    this.#config = config;
    this.#repairs = repairs;
    this.#logger = logger;
  }

  /**
   * Reports the event, and returns the records that take its place.
   *
   * @throws ConnectorFailure if the config asks for a failure instead
   */
  setAside({ lsn, origin, content }: RawEvent, cause: string): SourceRecord[] {
    const { rejectedTopic: topic, configs } = this.#config;
    if (configs['event.processing.failure.handling.mode'] === 'fail')
      throw new ConnectorFailure(
        `The event at LSN ${formatLsn(lsn)} cannot be published. ${asSentence(cause)} ` +
          'To set it aside, remove "event.processing.failure.handling.mode".',
      );
    const reason = cause.slice(0, MAX_HEADER_CHARS).toWellFormed();
    this.#logger.warn(
      { event: 'postgres.outbox_rejected', topic, lsn: formatLsn(lsn), reason },
      'an event was set aside',
    );
    this.#repairs.onRejectedEvent();
    const parts = Math.max(1, Math.ceil(content.length / PART_BYTES));
    return Array.from({ length: parts }, (_, index) => ({
      topic,
      partition: 0,
      value: content.subarray(index * PART_BYTES, (index + 1) * PART_BYTES),
      headers: {
        reason,
        origin: origin.slice(0, MAX_HEADER_CHARS).toWellFormed(),
        lsn: formatLsn(lsn),
        part: `${index + 1}/${parts}`,
      },
      isSerialized: true,
    }));
  }
}
