// The public producer interface.

import type { OptionRules } from '@moldau/primitives';
import type { CloseOptions } from '../cluster/close-options.ts';
import type { PartitionInfo } from '../cluster/cluster.ts';
import { messageWithoutHint } from '../connection/connection-errors.ts';
import type { Status } from '../diagnostics/status.ts';
import { KafkaError } from '../errors/kafka-error.ts';
import type { RecordFor, StoredRecord } from '../record.ts';
import type { AnyTopic } from '../topic.ts';
import type { SendManyResult } from './batch/record-group.ts';
import type { UntypedRecord } from './record-serialization.ts';

/** How long a producer must have had work without progress before its state is `stalled`, in ms. */
export const STALL_MS = 10_000;

/** Why a producer makes no progress. */
export interface ProducerStall {
  readonly reason: string;
  readonly error: KafkaError | undefined;
}

/**
 * A snapshot of a producer's state and counters, for dashboards and troubleshooting. `stalled` means that
 * records or a transaction have waited for 10 s. The producer keeps retrying.
 */
export type ProducerStatus = Status & ProducerCounters;

interface ProducerCounters {
  /** Bytes of `bufferMemory` that unacknowledged batches use. */
  readonly bufferedBytes: number;
  readonly bufferMemory: number;
  /** Number of records waiting for buffer memory. */
  readonly waitingRecords: number;
  readonly requestsInFlight: number;
  /** Total number of Produce requests sent. */
  readonly requests: number;
  /** Total number of acknowledged batches. */
  readonly batches: number;
  /** Total number of acknowledged records. */
  readonly records: number;
  /** Total compressed size of the acknowledged batches, in bytes. */
  readonly bytes: number;
  /** Total number of batch retries. */
  readonly retries: number;
  /** Total number of batches that were split because they were too large. */
  readonly splits: number;
  readonly failedRecords: number;
}

export interface SendOptions {
  /** A signal that makes the call reject with ABORTED. A record that is already in a batch is still sent. */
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
   * With `deliverAt` or `delay`, it resolves once the schedule is stored. The result is then the position in
   * the schedule topic.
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
   * Cancels the pending schedule with this id. Has no effect if there is none, or if its delivery has begun.
   *
   * @throws KafkaError as `send()` does
   */
  cancelSchedule(topic: AnyTopic | string, scheduleId: string, options?: SendOptions): Promise<void>;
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

export interface UnacknowledgedTopic {
  readonly topic: string;
  readonly records: number;
  /** How many of these records were sent but got no response, and might therefore have been stored. */
  readonly possiblyStored: number;
}

export const SEND_RULES: OptionRules<SendOptions> = { signal: true };

/**
 * Thrown by `close()` if records were still unacknowledged at the timeout. Its code is TIMED_OUT.
 *
 * Callers that ignore the promises from `send()` learn about such records through this error.
 */
export class UnacknowledgedRecords extends KafkaError {
  override readonly name = 'UnacknowledgedRecords';
  readonly topics: readonly UnacknowledgedTopic[];

  /** @param connectionError why no broker could be reached, if that was the case */
  constructor(
    topics: readonly UnacknowledgedTopic[],
    timeout: number,
    connectionError: KafkaError | undefined,
  ) {
    const count = topics.reduce((sum, { records }) => sum + records, 0);
    const summary = topics
      .map(({ topic, records, possiblyStored }) =>
        possiblyStored === 0
          ? `${records} for topic ${topic}`
          : `${records} for topic ${topic} (${possiblyStored} may be stored)`,
      )
      .join(', ');
    const reason = connectionError === undefined ? '' : `; ${messageWithoutHint(connectionError)}`;
    super('TIMED_OUT', {
      message: `the producer was closed with ${count} ${count === 1 ? 'record' : 'records'} not acknowledged within ${Math.round(timeout)} ms: ${summary}${reason}`,
      retriable: false,
      hint: connectionError?.hint,
      cause: connectionError,
    });
    this.topics = topics;
  }
}

/** Counts unacknowledged records by topic. */
export class UnacknowledgedCount {
  readonly #topics = new Map<string, { topic: string; records: number; possiblyStored: number }>();

  add(topic: string, records: number, possiblyStored: boolean): void {
    let entry = this.#topics.get(topic);
    if (entry === undefined) this.#topics.set(topic, (entry = { topic, records: 0, possiblyStored: 0 }));
    entry.records += records;
    if (possiblyStored) entry.possiblyStored += records;
  }

  get topics(): readonly UnacknowledgedTopic[] {
    return [...this.#topics.values()];
  }
}
