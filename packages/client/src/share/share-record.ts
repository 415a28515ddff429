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
import type { Acknowledgement } from './acknowledgements.ts';

/** The callback through which a record acknowledges itself. */
export type Acknowledge = (record: AcquiredRecord, acknowledgement: Acknowledgement) => void;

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
   * Releases the record for redelivery, up to `group.share.delivery.count.limit`.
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
   * Extends the acquisition lock (KIP-1222). The record must still be acknowledged later. Before Kafka 4.2
   * the renewal fails with UNSUPPORTED_BY_BROKER.
   *
   * @throws KafkaError INVALID_STATE if it was already accepted, released or rejected
   */
  renew(): void;
}

interface RecordParts {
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
  #settled = false;

  constructor(parts: RecordParts, acknowledge: Acknowledge) {
    this.topic = parts.topic;
    this.partition = parts.partition;
    this.offset = parts.offset;
    this.timestamp = parts.timestamp;
    this.key = parts.key;
    this.value = parts.value;
    this.headers = parts.headers;
    this.leaderEpoch = parts.leaderEpoch;
    this.deliveryCount = parts.deliveryCount;
    this.#acknowledge = acknowledge;
  }

  /** Whether the record was accepted, released or rejected. */
  get settled(): boolean {
    return this.#settled;
  }

  accept(): void {
    this.#settle('accept');
  }

  release(): void {
    this.#settle('release');
  }

  reject(): void {
    this.#settle('reject');
  }

  renew(): void {
    this.#refuseSettled();
    this.#acknowledge(this, 'renew');
  }

  #settle(acknowledgement: Acknowledgement): void {
    this.#refuseSettled();
    this.#acknowledge(this, acknowledgement);
    this.#settled = true;
  }

  #refuseSettled(): void {
    if (!this.#settled) return;
    throw clientError('INVALID_STATE', 'the record was already accepted, released or rejected', {
      topic: this.topic,
      partition: this.partition,
      offset: this.offset,
    });
  }
}
