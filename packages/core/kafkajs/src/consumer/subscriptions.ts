// A consumer's subscriptions and the start position of each topic.

import { KafkaJSNonRetriableError } from '../errors.ts';
import type { ConsumerSubscribeTopic, ConsumerSubscribeTopics } from './api.ts';

export class Subscriptions {
  readonly #subscribed: { readonly topic: string | RegExp; readonly fromBeginning: boolean }[] = [];

  /**
   * Adds a subscription, and returns the topics that it names literally. Regular expressions are not
   * returned.
   *
   * @throws KafkaJSNonRetriableError if the subscription is invalid
   */
  add(subscription: ConsumerSubscribeTopics | ConsumerSubscribeTopic): string[] {
    const {
      topic,
      topics,
      fromBeginning = false,
    } = subscription as Partial<ConsumerSubscribeTopics & ConsumerSubscribeTopic>;
    if (topic === undefined && topics === undefined)
      throw new KafkaJSNonRetriableError('Missing required argument "topics"');
    if (topics !== undefined && !Array.isArray(topics))
      throw new KafkaJSNonRetriableError('Argument "topics" must be an array');
    const added = topics ?? [topic!];
    const invalid = added.find(
      (entry) => (typeof entry !== 'string' || entry === '') && !(entry instanceof RegExp),
    );
    if (invalid !== undefined)
      throw new KafkaJSNonRetriableError(
        `Invalid topic ${String(invalid)} (${typeof invalid}), the topic name has to be a String or a RegExp`,
      );
    for (const entry of added) this.#subscribed.push({ topic: entry, fromBeginning });
    return added.filter((entry) => typeof entry === 'string');
  }

  get topics(): (string | RegExp)[] {
    return this.#subscribed.map(({ topic }) => topic);
  }

  /** The `fromBeginning` value that all subscriptions share, or undefined if they differ. */
  get fromBeginning(): boolean | undefined {
    const first = this.#subscribed[0]?.fromBeginning ?? false;
    return this.#subscribed.every(({ fromBeginning }) => fromBeginning === first) ? first : undefined;
  }

  /** Returns the `fromBeginning` value of the most recent subscription that matches the topic. */
  startsAtBeginning(name: string): boolean {
    const last = this.#subscribed.findLast(({ topic }) =>
      typeof topic === 'string'
        ? topic === name
        : new RegExp(topic.source, topic.flags.replace(/[gy]/g, '')).test(name),
    );
    return last?.fromBeginning ?? false;
  }
}
