// A consumer's subscriptions and the start position of each topic.

import { KafkaJSNonRetriableError } from './errors.ts';
import type { ConsumerSubscribeTopic, ConsumerSubscribeTopics } from './consumer-api.ts';

export class Subscriptions {
  readonly #subscribed: { readonly topic: string | RegExp; readonly fromBeginning: boolean }[] = [];

  /** Adds a subscription and returns its literal topic names. @throws KafkaJSNonRetriableError */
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
    const wrong = added.find((one) => (typeof one !== 'string' || one === '') && !(one instanceof RegExp));
    if (wrong !== undefined)
      throw new KafkaJSNonRetriableError(
        `Invalid topic ${String(wrong)} (${typeof wrong}), the topic name has to be a String or a RegExp`,
      );
    for (const one of added) this.#subscribed.push({ topic: one, fromBeginning });
    return added.filter((one) => typeof one === 'string');
  }

  get topics(): (string | RegExp)[] {
    return this.#subscribed.map(({ topic }) => topic);
  }

  /** Undefined if the subscriptions differ in `fromBeginning`. */
  get fromBeginning(): boolean | undefined {
    const first = this.#subscribed[0]?.fromBeginning ?? false;
    return this.#subscribed.every(({ fromBeginning }) => fromBeginning === first) ? first : undefined;
  }

  /** Returns `fromBeginning` of the latest subscription that matches the topic. */
  startsAtBeginning(name: string): boolean {
    const last = this.#subscribed.findLast(({ topic }) =>
      typeof topic === 'string'
        ? topic === name
        : new RegExp(topic.source, topic.flags.replace(/[gy]/g, '')).test(name),
    );
    return last?.fromBeginning ?? false;
  }
}
