// A FIFO queue of records that are waiting for buffer memory. It prevents starvation and preserves record
// order. Records of an unknown topic first wait in that topic's own list.
//
//   unknown topic ──> the topic's list ──metadata──> wait queue ──memory──> batch
//
// Invariants:
// - While the queue is not empty, every new record joins its end.
// - A record leaves exactly once: appended, timed out or aborted.

import type { Clock, Timer } from '@moldau/runtime';

import type { ProducerBatch } from './batch/producer-batch.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { abortedError, clientError } from '../errors/kafka-error.ts';
import type { SerializedRecord } from './accumulator.ts';
import type { ProducerTopic } from './producer-topic.ts';

/** A record that is waiting for metadata or memory. */
export interface WaitingRecord {
  readonly topic: ProducerTopic;
  readonly record: SerializedRecord;
  /** Monotonic time at which it fails with BUFFER_FULL. */
  readonly deadline: number;
  /** Called with the batch to which the record was just appended. */
  onAppended(batch: ProducerBatch): void;
  onRejected(error: KafkaError): void;
  /** Callbacks of pending flushes. */
  watchers: ((error: KafkaError | undefined) => void)[];
  finished: boolean;
  /** Removes the listener from the caller's signal, which may be long-lived. */
  removeAbortListener?: () => void;
}

/** The array is compacted after this many entries have been consumed. */
const COMPACT_AFTER = 1024;

export class WaitQueue {
  readonly #clock: Clock;
  /**
   * Appends a record to a batch. Returns undefined if no memory is available, and throws to reject the
   * record.
   */
  readonly #append: (topic: ProducerTopic, record: SerializedRecord) => ProducerBatch | undefined;
  #entries: WaitingRecord[] = [];
  #head = 0;
  #timer: Timer | undefined;

  constructor(
    clock: Clock,
    append: (topic: ProducerTopic, record: SerializedRecord) => ProducerBatch | undefined,
  ) {
    this.#clock = clock;
    this.#append = append;
  }

  get length(): number {
    return this.#entries.length - this.#head;
  }

  [Symbol.iterator](): Iterator<WaitingRecord> {
    return this.#entries.slice(this.#head).values();
  }

  add(entry: WaitingRecord): void {
    this.#entries.push(entry);
    this.#arm();
  }

  /** Appends queued records while memory is available. */
  advance(): void {
    while (this.#head < this.#entries.length) {
      const entry = this.#entries[this.#head]!;
      if (!entry.finished) {
        let batch: ProducerBatch | undefined;
        try {
          batch = this.#append(entry.topic, entry.record);
        } catch (error) {
          rejectRecord(entry, error as KafkaError);
        }
        if (batch === undefined && !entry.finished) break;
        if (batch !== undefined) markAppended(entry, batch);
      }
      this.#head++;
    }
    this.#compact();
  }

  /** Rejects all queued records. */
  clear(error: KafkaError): void {
    const remaining = this.#entries.slice(this.#head);
    this.#entries = [];
    this.#head = 0;
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const entry of remaining) rejectRecord(entry, error);
  }

  #compact(): void {
    if (this.#head === this.#entries.length) {
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head >= COMPACT_AFTER && this.#head * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Deadlines increase along the queue, so one timer for the head is enough. */
  #arm(): void {
    const first = this.#entries[this.#head];
    if (this.#timer !== undefined || first === undefined) return;
    this.#timer = this.#clock.setTimer(first.deadline - this.#clock.monotonic(), () => {
      this.#timer = undefined;
      const now = this.#clock.monotonic();
      while (this.#head < this.#entries.length && this.#entries[this.#head]!.deadline <= now) {
        rejectRecord(this.#entries[this.#head++]!, bufferFullError(this.#entries[this.#head - 1]!.topic.name));
      }
      this.#compact();
      this.#arm();
    });
  }
}

/** Rejects the record when `signal` is aborted. */
export function rejectOnAbort(entry: WaitingRecord, signal: AbortSignal): void {
  const onAbort = (): void => rejectRecord(entry, abortedError(signal, 'send'));
  signal.addEventListener('abort', onAbort, { once: true });
  entry.removeAbortListener = () => signal.removeEventListener('abort', onAbort);
}

export function markAppended(entry: WaitingRecord, batch: ProducerBatch): void {
  entry.finished = true;
  entry.removeAbortListener?.();
  entry.onAppended(batch);
  for (const watcher of entry.watchers) batch.whenSettled(watcher);
}

export function rejectRecord(entry: WaitingRecord, error: KafkaError): void {
  if (entry.finished) return;
  entry.finished = true;
  entry.removeAbortListener?.();
  entry.onRejected(error);
  for (const watcher of entry.watchers) watcher(error);
}

function bufferFullError(topic: string): KafkaError {
  return clientError('BUFFER_FULL', 'no buffer memory became available within maxBlock', {
    topic,
    retriable: true,
    hint: 'Records are produced faster than the brokers accept them. Await `send()`, use `sendMany()` or ' + 'raise bufferMemory.',
  });
}
