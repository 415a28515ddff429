// The error that `close()` throws for undelivered records, so that callers that ignore `send()` promises
// still find out.

import { KafkaError } from '../errors/kafka-error.ts';
import { withoutHint } from '../connection/connect-error.ts';

export interface UnacknowledgedTopic {
  readonly topic: string;
  readonly records: number;
  /** How many of these records were sent without a response, and may therefore be stored. */
  readonly perhapsStored: number;
}

/** Thrown by `close()` if records were still unacknowledged at the timeout. Its code is TIMED_OUT. */
export class UnacknowledgedRecords extends KafkaError {
  override readonly name = 'UnacknowledgedRecords';
  readonly topics: readonly UnacknowledgedTopic[];

  /** @param unreachable the connection error, if any */
  constructor(topics: readonly UnacknowledgedTopic[], timeout: number, unreachable: KafkaError | undefined) {
    const count = topics.reduce((sum, { records }) => sum + records, 0);
    const each = topics
      .map(({ topic, records, perhapsStored }) =>
        perhapsStored === 0
          ? `${records} of ${topic}`
          : `${records} of ${topic} (${perhapsStored} may be stored)`,
      )
      .join(', ');
    const why = unreachable === undefined ? '' : `; ${withoutHint(unreachable)}`;
    super('TIMED_OUT', {
      message: `the producer was closed with ${count} ${count === 1 ? 'record' : 'records'} not acknowledged within ${Math.round(timeout)} ms: ${each}${why}`,
      retriable: false,
      hint: unreachable?.hint,
      cause: unreachable,
    });
    this.topics = topics;
  }
}

/** Counts unacknowledged records by topic. */
export class UnacknowledgedCount {
  readonly #topics = new Map<string, { topic: string; records: number; perhapsStored: number }>();

  add(topic: string, records: number, perhapsStored: boolean): void {
    let known = this.#topics.get(topic);
    if (known === undefined) this.#topics.set(topic, (known = { topic, records: 0, perhapsStored: 0 }));
    known.records += records;
    if (perhapsStored) known.perhapsStored += records;
  }

  get topics(): readonly UnacknowledgedTopic[] {
    return [...this.#topics.values()];
  }
}
