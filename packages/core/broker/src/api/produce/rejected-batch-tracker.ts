// If a batch from an idempotent producer fails with a retriable error, this module makes the batches
// pipelined after it fail with the same error.
//
// Suppose a client sends the batches R1, R2 and R3. The broker rejects R1 because the broker is not the
// leader yet, and becomes the leader before R2 arrives. In Kafka, one of two things happens:
// - R2 is rejected with OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then bumps its epoch for all partitions,
//   which duplicates batches that were stored but not yet acknowledged (librdkafka issue 4953).
// - If the partition has no state for the producer yet, R2 is accepted and R1 is lost.
// Repeating R1's error makes every client resend all three batches in order.
// Invariants:
// - Only retriable errors are repeated.
// - An error is repeated for at most IN_FLIGHT_WINDOW_MS, and never for the retry of the failed batch itself.
import { isRetriable, type ErrorCode } from '@moldau/protocol';
import {
  RECORD_BATCH_OVERHEAD,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
} from '@moldau/protocol/records';
import { NUM_BATCHES_TO_RETAIN } from '../../partition/producer-validation.ts';

/**
 * How long an error is repeated. The window covers the batches already in flight, and ends before a client
 * could try another leader and come back to this broker.
 */
const IN_FLIGHT_WINDOW_MS = 500;
/**
 * The maximum number of partitions tracked per connection. Beyond this, the oldest entry is evicted and its
 * error is no longer repeated.
 */
const MAX_PARTITIONS = 1000;
/**
 * The maximum length of a tracked `topic/partition` name. Longer names are invalid. They are not tracked,
 * because `MAX_PARTITIONS` of them could take megabytes.
 */
const MAX_NAME_LENGTH = 300;
const SEQUENCE_MODULUS = 0x8000_0000;

/** Identifies a batch from an idempotent producer. */
export interface BatchIdentity {
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
}

interface RejectedBatch extends BatchIdentity {
  readonly error: ErrorCode;
  readonly untilMs: number;
  /**
   * How many more batches may fail with this error. Starts at the number of batches that a producer can have
   * in flight after the rejected one.
   */
  remaining: number;
}

export class RejectedBatchTracker {
  readonly #byConnection = new WeakMap<object, Map<string, RejectedBatch>>();

  /**
   * Remembers that `batch` failed with `error`, if the error is retriable. If the rejection of an earlier
   * batch from the same producer epoch is already remembered for the partition, keeps that rejection instead.
   */
  record(connection: object, partition: string, batch: BatchIdentity, error: ErrorCode, nowMs: number): void {
    if (!isRetriable(error) || partition.length > MAX_NAME_LENGTH) return;
    let byPartition = this.#byConnection.get(connection);
    if (byPartition === undefined) this.#byConnection.set(connection, (byPartition = new Map()));
    const earlier = byPartition.get(partition);
    if (earlier !== undefined && isLaterSequence(batch, earlier)) return;
    byPartition.delete(partition);
    if (byPartition.size >= MAX_PARTITIONS) byPartition.delete(byPartition.keys().next().value as string);
    byPartition.set(partition, {
      ...batch,
      error,
      untilMs: nowMs + IN_FLIGHT_WINDOW_MS,
      remaining: NUM_BATCHES_TO_RETAIN - 1,
    });
  }

  /**
   * Returns the error to repeat for this batch, and counts the repetition. If the batch may be appended,
   * forgets the earlier error and returns undefined.
   */
  takeErrorToRepeat(
    connection: object,
    partition: string,
    batch: BatchIdentity,
    nowMs: number,
  ): ErrorCode | undefined {
    const byPartition = this.#byConnection.get(connection);
    const earlier = byPartition?.get(partition);
    if (byPartition === undefined || earlier === undefined) return undefined;
    if (isLaterSequence(batch, earlier) && earlier.remaining > 0 && nowMs < earlier.untilMs) {
      earlier.remaining -= 1;
      return earlier.error;
    }
    byPartition.delete(partition);
    if (byPartition.size === 0) this.#byConnection.delete(connection);
    return undefined;
  }
}

/**
 * Identifies the first batch in `records`. Returns undefined if the batch header is truncated or has no
 * producer ID.
 */
export function readBatchIdentity(records: Uint8Array): BatchIdentity | undefined {
  if (records.length < RECORD_BATCH_OVERHEAD) return undefined;
  const producerId = batchProducerId(records, 0);
  if (producerId < 0) return undefined;
  return { producerId, epoch: batchProducerEpoch(records, 0), sequence: batchBaseSequence(records, 0) };
}

/**
 * Returns true if `batch` follows `earlier` in the same producer epoch. Sequence numbers wrap from 2^31 - 1
 * to 0.
 */
function isLaterSequence(batch: BatchIdentity, earlier: BatchIdentity): boolean {
  if (batch.producerId !== earlier.producerId || batch.epoch !== earlier.epoch) return false;
  const distance = (batch.sequence - earlier.sequence + SEQUENCE_MODULUS) % SEQUENCE_MODULUS;
  return distance > 0 && distance < SEQUENCE_MODULUS / 2;
}
