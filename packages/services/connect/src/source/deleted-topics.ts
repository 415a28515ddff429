// Fails the sends to a topic that has been deleted. The producer would retry them until its delivery timeout,
// and a collector's requests would wait for as long.
//
// Invariants:
// - Only a send that began before the deletion was found reaches the producer. It can still be stored.
// - Each topic has at most one lookup in flight.

import type { Kafka } from '@moldau/client';
import { RetriableError } from '../api/connector.ts';

/** Leaves time to create the topic, or to create it again. */
const CHECK_AFTER_MS = 2000;
const MAX_TOPICS = 10_000;

export class DeletedTopics {
  readonly #cluster: Kafka['cluster'];
  readonly #deleted = new Set<string>();
  readonly #lookups = new Map<string, Promise<void>>();

  constructor(cluster: Kafka['cluster']) {
    this.#cluster = cluster;
  }

  /** @throws RetriableError if one of the topics does not exist, or the error of `send` */
  async watch<T>(topics: readonly string[], send: () => Promise<T>): Promise<T> {
    if (topics.some((topic) => this.#deleted.has(topic))) await this.#check(topics);
    const { clock } = this.#cluster;
    const result = Promise.withResolvers<T>();
    send().then(result.resolve, result.reject);
    const check = (): void => {
      this.#check(topics).catch(result.reject);
      timer = clock.setTimer(CHECK_AFTER_MS, check);
    };
    let timer = clock.setTimer(CHECK_AFTER_MS, check);
    try {
      return await result.promise;
    } finally {
      timer.cancel();
    }
  }

  async #check(topics: readonly string[]): Promise<void> {
    for (const topic of new Set(topics)) {
      if (!this.#lookups.has(topic))
        this.#lookups.set(
          topic,
          this.#lookUp(topic).finally(() => this.#lookups.delete(topic)),
        );
      await this.#lookups.get(topic);
      if (this.#deleted.has(topic))
        throw new RetriableError(`The topic ${topic} does not exist. Undelete it, or create it.`);
    }
  }

  /** The producer refreshes the cached metadata after a failed batch. */
  async #lookUp(topic: string): Promise<void> {
    const options = { allowMissing: true, timeout: CHECK_AFTER_MS };
    // An unreachable broker says nothing about the topic.
    const found = await this.#cluster.topics([topic], options).catch(() => undefined);
    if (found === undefined) return;
    if (this.#deleted.size === MAX_TOPICS) this.#deleted.clear();
    if (found.has(topic)) this.#deleted.delete(topic);
    else this.#deleted.add(topic);
  }
}
