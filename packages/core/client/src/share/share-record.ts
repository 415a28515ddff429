// A record acquired by a share consumer, with its acknowledgement methods.
//
//   acquired ──accept───> processed for the whole group
//      │  ^  ──release──> redelivered, possibly to another member
//      │  │  ──reject───> never redelivered
//      └──┘ renew: extends the lock (KIP-1222)
//
// An unacknowledged record is redelivered with a higher delivery count when its lock expires.

import { clientError } from '../errors/kafka-error.ts';
import type { ConsumerRecord, Headers } from '../record.ts';
import type { AcknowledgeType } from './acknowledgements.ts';

/** The callback through which a record acknowledges itself. */
export type Acknowledge = (record: AcquiredRecord, acknowledgement: AcknowledgeType) => void;

export interface ShareRecord<Name extends string = string, K = unknown, V = unknown> extends ConsumerRecord<
  Name,
  K,
  V
> {
  /** How many times the record has been delivered, starting at 1. */
  readonly deliveryCount: number;
  /**
   * Acknowledges the record as processed.
   *
   * @throws KafkaError INVALID_STATE if it was already accepted, released or rejected
   */
  accept(): void;
  /**
   * Releases the record for redelivery. The broker delivers a record at most
   * `group.share.delivery.count.limit` times.
   *
   * @throws KafkaError INVALID_STATE if it was already accepted, released or rejected
   */
  release(): void;
  /**
   * Rejects the record as unprocessable. It is not redelivered.
   *
   * @throws KafkaError INVALID_STATE if it was already accepted, released or rejected
   */
  reject(): void;
  /**
   * Extends the acquisition lock (KIP-1222). The record must still be acknowledged later. Brokers before
   * Kafka 4.2 cannot renew locks, in which case `onAcknowledged` receives an UNSUPPORTED_BY_BROKER error.
   *
   * @throws KafkaError INVALID_STATE if it was already accepted, released or rejected
   */
  renew(): void;
}

interface RecordFields {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: unknown;
  readonly value: unknown;
  readonly headers: Headers;
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
}

export class AcquiredRecord implements ShareRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: unknown;
  readonly value: unknown;
  readonly headers: Headers;
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
  readonly #acknowledge: Acknowledge;
  #acknowledged = false;

  constructor(fields: RecordFields, acknowledge: Acknowledge) {
    this.topic = fields.topic;
    this.partition = fields.partition;
    this.offset = fields.offset;
    this.timestamp = fields.timestamp;
    this.key = fields.key;
    this.value = fields.value;
    this.headers = fields.headers;
    this.leaderEpoch = fields.leaderEpoch;
    this.deliveryCount = fields.deliveryCount;
    this.#acknowledge = acknowledge;
  }

  /** Whether the record was accepted, released or rejected. */
  get acknowledged(): boolean {
    return this.#acknowledged;
  }

  accept(): void {
    this.#complete('accept');
  }

  release(): void {
    this.#complete('release');
  }

  reject(): void {
    this.#complete('reject');
  }

  renew(): void {
    this.#throwIfAcknowledged();
    this.#acknowledge(this, 'renew');
  }

  #complete(acknowledgement: AcknowledgeType): void {
    this.#throwIfAcknowledged();
    this.#acknowledge(this, acknowledgement);
    this.#acknowledged = true;
  }

  #throwIfAcknowledged(): void {
    if (!this.#acknowledged) return;
    throw clientError('INVALID_STATE', 'the record was already accepted, released or rejected', {
      topic: this.topic,
      partition: this.partition,
      offset: this.offset,
    });
  }
}
