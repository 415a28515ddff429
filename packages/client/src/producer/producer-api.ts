// The public producer interface.

import type { CloseOptions } from '../cluster/close-options.ts';
import type { PartitionInfo } from '../cluster/cluster.ts';
import type { RecordFor, StoredRecord } from '../record.ts';
import type { AnyTopic } from '../topic.ts';
import type { SendManyResult } from './batch/record-group.ts';
import type { ProducerStatus } from './producer-status.ts';
import type { UntypedRecord } from './record-bytes.ts';

export interface SendOptions {
  /** Rejects the call with ABORTED. A record that is already in a batch is still sent. */
  readonly signal?: AbortSignal | undefined;
}

/** The record type that `send()` accepts for a typed topic or a topic name. */
export type Sendable<T extends AnyTopic | string> = T extends AnyTopic ? RecordFor<T> : UntypedRecord;

export interface Producer extends AsyncDisposable {
  /**
   * Sends one record. Resolves with its partition and offset once it is acknowledged according to `acks`.
   * Records of a partition are stored in call order, so there is no need to await one before sending the
   * next.
   *
   * @throws KafkaError SERIALIZATION_FAILED, RECORD_TOO_LARGE, BUFFER_FULL, TIMED_OUT, ABORTED, CLOSED or the
   *   broker's error
   */
  send<T extends AnyTopic | string>(
    topic: T,
    record: Sendable<T>,
    options?: SendOptions,
  ): Promise<StoredRecord>;
  /**
   * Sends all records of an iterable with backpressure, and resolves with a summary of where they were
   * stored. It stops at the first failure and throws that error. Earlier records may have been stored.
   */
  sendMany<T extends AnyTopic | string>(
    topic: T,
    records: Iterable<Sendable<T>> | AsyncIterable<Sendable<T>>,
    options?: SendOptions,
  ): Promise<SendManyResult>;
  /**
   * Returns a stream that sends records, for `readable.pipeTo()` or `pipeline()` from node:stream. Closing it
   * waits until all records are acknowledged.
   */
  writable<T extends AnyTopic | string>(topic: T): WritableStream<Sendable<T>>;
  /**
   * Sends all buffered records without lingering. Resolves when they are acknowledged, or rejects with the
   * first failure once all have completed.
   */
  flush(options?: SendOptions): Promise<void>;
  /** Returns the partitions of a topic with their leaders and replicas. */
  partitionsFor(topic: AnyTopic | string, options?: SendOptions): Promise<readonly PartitionInfo[]>;
  readonly status: ProducerStatus;
  /**
   * Stops accepting records and waits for pending ones, for at most `timeout` ms or the producer's
   * `closeTimeout`, whichever is shorter. Safe to call more than once.
   *
   * @throws UnacknowledgedRecords (code TIMED_OUT) with per-topic counts if records are still pending. Their
   *   `send()` calls reject with CLOSED, and the producer is closed regardless.
   */
  close(options?: CloseOptions): Promise<void>;
}
