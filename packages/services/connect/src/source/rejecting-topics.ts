// Remembers the topics that have recently rejected a record with a `fallback`. It does no I/O.
//
// A rejected batch aborts its transaction. In the next attempt, the records for its topic are sent one at a
// time, so that each rejected one can be replaced within the transaction.
//
// Invariant: a topic is forgotten only after a commit, so repeated attempts always make progress.

import { KafkaError } from '@moldau/client';
import { MissingTopicError } from './missing-topics.ts';
import { classifyRecordError } from './source-record.ts';

/** After this many accepted records in a row, a topic gets batches again. */
const ACCEPTED_RECORDS = 1000;
const MAX_TOPICS = 10_000;

export class RejectingTopics {
  /** The number of accepted records since the last rejected one, by topic. */
  readonly #accepted = new Map<string, number>();

  get size(): number {
    return this.#accepted.size;
  }

  has(topic: string): boolean {
    return this.#accepted.has(topic);
  }

  onRejected(topic: string): void {
    this.#accepted.set(topic, 0);
  }

  onAccepted(topic: string): void {
    this.#accepted.set(topic, (this.#accepted.get(topic) ?? 0) + 1);
  }

  onCommitted(): void {
    for (const [topic, accepted] of this.#accepted)
      if (accepted >= ACCEPTED_RECORDS || this.#accepted.size > MAX_TOPICS) this.#accepted.delete(topic);
  }
}

/** Returns whether the error is about a record or its topic, so that other records can still be written. */
export function allowsFallback(error: unknown): error is Error {
  const isDenied = error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED';
  return isDenied || error instanceof MissingTopicError || classifyRecordError(error) !== undefined;
}
