// When a batch from an idempotent producer fails with a retriable error, fails the batches pipelined after it
// with the same error.
//
// Suppose a client sends R1, R2 and R3. The broker rejects R1 because it is not the leader yet, and then
// becomes the leader. Kafka would reject R2 with OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka reacts by bumping
// its epoch for all partitions, which duplicates batches that were stored but not yet acknowledged
// (librdkafka issue 4953). If the partition does not know the producer yet, R2 would be accepted and R1 lost.
// Repeating R1's error makes every client resend all three in order.
//
// Invariants:
// - Only retriable errors are repeated.
// - A batch sent after the client received R1's error is delayed only briefly.
import { isRetriable, type ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  RECORD_BATCH_OVERHEAD,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
} from '@moldau/protocol/records/batch-header.ts';
import { PRODUCER_WINDOW } from '../partition/producer-state.ts';

/**
 * Long enough to cover batches already in flight, and shorter than a client takes to try another leader and
 * return.
 */
const ON_ITS_WAY_MS = 500;
/** Per connection. Beyond this the oldest entry is evicted, and its partition behaves as in Kafka. */
const MAX_PARTITIONS = 1000;
/** For `topic/partition`. No valid name is longer, and a thousand invalid ones could take megabytes. */
const MAX_NAME_LENGTH = 300;
const SEQUENCES = 0x8000_0000;

/** Identifies a batch from an idempotent producer. */
export interface SentBatch {
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
}

interface Refused extends SentBatch {
  readonly error: ErrorCode;
  readonly untilMs: number;
  /** How many more batches may be in flight after this one. */
  left: number;
}

/** Identifies the first batch in `records`. Returns undefined if it is truncated or has no producer ID. */
export function sentBatch(records: Uint8Array): SentBatch | undefined {
  if (records.length < RECORD_BATCH_OVERHEAD) return undefined;
  const producerId = batchProducerId(records, 0);
  if (producerId < 0) return undefined;
  return { producerId, epoch: batchProducerEpoch(records, 0), sequence: batchBaseSequence(records, 0) };
}

export class RefusedAhead {
  readonly #byConnection = new WeakMap<object, Map<string, Refused>>();

  /** Records that `batch` failed with `error`. */
  note(connection: object, partition: string, batch: SentBatch, error: ErrorCode, nowMs: number): void {
    if (!isRetriable(error) || partition.length > MAX_NAME_LENGTH) return;
    let refused = this.#byConnection.get(connection);
    if (refused === undefined) this.#byConnection.set(connection, (refused = new Map()));
    const known = refused.get(partition);
    if (known !== undefined && isBehind(batch, known)) return;
    refused.delete(partition);
    if (refused.size >= MAX_PARTITIONS) refused.delete(refused.keys().next().value as string);
    refused.set(partition, { ...batch, error, untilMs: nowMs + ON_ITS_WAY_MS, left: PRODUCER_WINDOW - 1 });
  }

  /** Returns the error to repeat for this batch, or undefined if the batch may be appended. */
  reason(connection: object, partition: string, batch: SentBatch, nowMs: number): ErrorCode | undefined {
    const refused = this.#byConnection.get(connection);
    const ahead = refused?.get(partition);
    if (refused === undefined || ahead === undefined) return undefined;
    if (isBehind(batch, ahead) && ahead.left > 0 && nowMs < ahead.untilMs) {
      ahead.left -= 1;
      return ahead.error;
    }
    refused.delete(partition);
    if (refused.size === 0) this.#byConnection.delete(connection);
    return undefined;
  }
}

/** Sequence numbers wrap from 2^31 - 1 to 0. */
function isBehind(batch: SentBatch, before: SentBatch): boolean {
  if (batch.producerId !== before.producerId || batch.epoch !== before.epoch) return false;
  const distance = (batch.sequence - before.sequence + SEQUENCES) % SEQUENCES;
  return distance > 0 && distance < SEQUENCES / 2;
}
