// Finds the topics that neither the source nor the brokers create. The producer would wait for such a topic
// until its transaction fails, so that the records for the other topics never commit.
//
// Invariant: only a topic's first check waits, so repeated attempts always make progress.

import { type Kafka, KafkaError } from '@moldau/client';
import { RetriableError } from '../api/connector.ts';

/** Apache Kafka reports a topic as unknown while it creates it. */
const CREATION_MS = 10_000;
const RECHECK_MS = 1000;
const MAX_TOPICS = 10_000;

export class MissingTopics {
  readonly #cluster: Kafka['cluster'];
  /** The monotonic time at which each topic was last found missing. */
  readonly #checkedAtMs = new Map<string, number>();

  constructor(cluster: Kafka['cluster']) {
    this.#cluster = cluster;
  }

  /** @throws MissingTopicError or KafkaError */
  async check(topic: string): Promise<void> {
    const { clock } = this.#cluster;
    const checkedAtMs = this.#checkedAtMs.get(topic);
    if (clock.monotonic() - (checkedAtMs ?? -Infinity) < RECHECK_MS) throw new MissingTopicError(topic);
    try {
      const options = { autoCreate: true, timeout: CREATION_MS, allowMissing: checkedAtMs !== undefined };
      if ((await this.#cluster.topics([topic], options)).has(topic))
        return void this.#checkedAtMs.delete(topic);
    } catch (error) {
      if (!(error instanceof KafkaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION')) throw error;
    }
    if (this.#checkedAtMs.size === MAX_TOPICS) this.#checkedAtMs.clear();
    this.#checkedAtMs.set(topic, clock.monotonic());
    throw new MissingTopicError(topic);
  }
}

export class MissingTopicError extends RetriableError {
  static {
    this.brand('MissingTopicError');
  }

  readonly topic: string;

  constructor(topic: string) {
    super(`The topic ${topic} does not exist. Create it, or set "topic.creation.default.partitions".`);
    this.topic = topic;
  }
}
