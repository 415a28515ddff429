// The error that `close()` throws for undelivered records, so that callers that ignore `send()` promises
// still find out.

import { KafkaError } from '../errors/kafka-error.ts';
import { withoutHint } from '../connection/connect-error.ts';

export interface UnacknowledgedTopic {
  readonly topic: string;
  readonly records: number;
  /** How many of these records were sent without a response, and may therefore be stored. */
  readonly possiblyStored: number;
}

/** Thrown by `close()` if records were still unacknowledged at the timeout. Its code is TIMED_OUT. */
export class UnacknowledgedRecords extends KafkaError {
  override readonly name = 'UnacknowledgedRecords';
  readonly topics: readonly UnacknowledgedTopic[];

  /** @param unreachable the connection error, if any */
  constructor(topics: readonly UnacknowledgedTopic[], timeout: number, unreachable: KafkaError | undefined) {
    const count = topics.reduce((sum, { records }) => sum + records, 0);
    const summary = topics
      .map(({ topic, records, possiblyStored }) =>
        possiblyStored === 0
          ? `${records} of ${topic}`
          : `${records} of ${topic} (${possiblyStored} may be stored)`,
      )
      .join(', ');
    const reason = unreachable === undefined ? '' : `; ${withoutHint(unreachable)}`;
    super('TIMED_OUT', {
      message: `the producer was closed with ${count} ${count === 1 ? 'record' : 'records'} not acknowledged within ${Math.round(timeout)} ms: ${summary}${reason}`,
      retriable: false,
      hint: unreachable?.hint,
      cause: unreachable,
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
