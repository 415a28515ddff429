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
import { aborted, clientError } from '../errors/kafka-error.ts';
import type { RecordInBytes } from './accumulator.ts';
import type { ProducerTopic } from './producer-topic.ts';

/** A record that is waiting for metadata or memory. */
export interface Waiting {
  readonly topic: ProducerTopic;
  readonly record: RecordInBytes;
  /** Monotonic time at which it fails with BUFFER_FULL. */
  readonly deadline: number;
  /** Called with the batch to which the record was just appended. */
  taken(batch: ProducerBatch): void;
  refused(error: KafkaError): void;
  /** Callbacks of pending flushes. */
  watchers: ((error: KafkaError | undefined) => void)[];
  over: boolean;
  /** Removes the listener from the caller's signal, which may be long-lived. */
  forget?: () => void;
}

/** The array is compacted after this many entries have been consumed. */
const COMPACT_AFTER = 1024;

export class WaitingLine {
  readonly #clock: Clock;
  /**
   * Appends a record to a batch. Returns undefined if no memory is available, and throws to reject the
   * record.
   */
  readonly #append: (topic: ProducerTopic, record: RecordInBytes) => ProducerBatch | undefined;
  #entries: Waiting[] = [];
  #head = 0;
  #timer: Timer | undefined;

  constructor(
    clock: Clock,
    append: (topic: ProducerTopic, record: RecordInBytes) => ProducerBatch | undefined,
  ) {
    this.#clock = clock;
    this.#append = append;
  }

  get length(): number {
    return this.#entries.length - this.#head;
  }

  [Symbol.iterator](): Iterator<Waiting> {
    return this.#entries.slice(this.#head).values();
  }

  add(entry: Waiting): void {
    this.#entries.push(entry);
    this.#arm();
  }

  /** Appends queued records while memory is available. */
  advance(): void {
    while (this.#head < this.#entries.length) {
      const entry = this.#entries[this.#head]!;
      if (!entry.over) {
        let batch: ProducerBatch | undefined;
        try {
          batch = this.#append(entry.topic, entry.record);
        } catch (error) {
          refuse(entry, error as KafkaError);
        }
        if (batch === undefined && !entry.over) break;
        if (batch !== undefined) take(entry, batch);
      }
      this.#head++;
    }
    this.#compact();
  }

  /** Rejects all queued records. */
  clear(error: KafkaError): void {
    const left = this.#entries.slice(this.#head);
    this.#entries = [];
    this.#head = 0;
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const entry of left) refuse(entry, error);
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
        refuse(this.#entries[this.#head++]!, bufferFull(this.#entries[this.#head - 1]!.topic.name));
      }
      this.#compact();
      this.#arm();
    });
  }
}

/** Rejects the record when `signal` is aborted. */
export function endWith(entry: Waiting, signal: AbortSignal): void {
  const end = (): void => refuse(entry, aborted(signal, 'send'));
  signal.addEventListener('abort', end, { once: true });
  entry.forget = () => signal.removeEventListener('abort', end);
}

export function take(entry: Waiting, batch: ProducerBatch): void {
  entry.over = true;
  entry.forget?.();
  entry.taken(batch);
  for (const watcher of entry.watchers) batch.whenSettled(watcher);
}

export function refuse(entry: Waiting, error: KafkaError): void {
  if (entry.over) return;
  entry.over = true;
  entry.forget?.();
  entry.refused(error);
  for (const watcher of entry.watchers) watcher(error);
}

function bufferFull(topic: string): KafkaError {
  return clientError('BUFFER_FULL', 'no buffer memory became available within maxBlock', {
    topic,
    retriable: true,
    hint: 'Records are produced faster than the brokers accept them. Await `send()`, use `sendMany()` or ' + 'raise bufferMemory.',
  });
}
