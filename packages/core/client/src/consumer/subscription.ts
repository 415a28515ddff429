// The topics and patterns that a consumer subscribes to, with the serdes of each topic.
//
// An explicitly listed topic uses its own serdes even if a pattern also matches it. A topic that only matches
// a pattern yields raw bytes. A record of the group's retry topic uses the serdes of its original topic.

import { ErrorCode } from '@moldau/protocol';
import { SCHEDULE_TOPIC_PREFIX } from '@moldau/protocol/records/schedule';
import { brokerError, clientError, type KafkaError } from '../errors/kafka-error.ts';
import { bytes } from '../serde/primitives.ts';
import { nullable, type Serde } from '../serde/serde.ts';
import type { AnyTopic } from '../topic.ts';
import type { Subscribable } from './consumer-options.ts';
import type { RecordSerdes } from './fetch/partition-buffer.ts';
import { RETRY_TOPIC_HEADER, RETRY_TOPIC_PREFIX } from './retry-topic.ts';

const RAW_SERDES: RecordSerdes = { key: nullable(bytes()), value: nullable(bytes()) };

/** These topics hold records that are not due, or that are meant for one group. */
const PRIVATE_PREFIXES = [SCHEDULE_TOPIC_PREFIX, RETRY_TOPIC_PREFIX];

export class Subscription {
  /** The explicitly listed topics, and the retry topic once it was added. */
  readonly names: string[];
  retryTopic: string | undefined;
  readonly patterns: readonly RegExp[];
  readonly #serdes = new Map<string, RecordSerdes>();

  /** @throws KafkaError INVALID_ARGUMENT if an entry is invalid */
  constructor(subscribed: readonly (Subscribable | AnyTopic)[]) {
    // A plain string would be iterated as one topic per character.
    if (!Array.isArray(subscribed))
      throw clientError('INVALID_ARGUMENT', '`topics` must be an array', {
        hint: "For example, `topics: ['orders']`.",
      });
    const names = new Set<string>();
    const patterns: RegExp[] = [];
    for (const item of subscribed) {
      if (item instanceof RegExp) {
        // Drop the `g` and `y` flags, which make a RegExp stateful.
        patterns.push(new RegExp(item.source, item.flags.replace(/[gy]/g, '')));
        continue;
      }
      const name: unknown = typeof item === 'string' ? item : (item as AnyTopic | undefined)?.name;
      if (typeof name !== 'string' || name === '')
        throw clientError('INVALID_ARGUMENT', 'each topic name in `topics` must be a non-empty string');
      names.add(name);
      if (typeof item !== 'string') this.#serdes.set(name, { key: item.key, value: item.value });
    }
    this.names = [...names];
    this.patterns = patterns;
  }

  /** Also subscribes to the group's retry topic. */
  addRetryTopic(name: string): void {
    if (this.retryTopic !== undefined) return;
    this.retryTopic = name;
    if (!this.names.includes(name)) this.names.push(name);
    const ofOrigin = (part: 'key' | 'value'): Serde<unknown> => ({
      name: `the ${part} of the original topic`,
      serialize: () => null,
      deserialize: (data, _topic, _part, headers) => {
        const origin = Buffer.from(headers?.get(RETRY_TOPIC_HEADER) ?? []).toString();
        // The retry topic's probes have no origin, and never reach a handler.
        if (origin === '') return null;
        if (!this.reads(origin)) throw new Error(`the consumer does not read ${origin}`);
        return this.getSerdes(origin)[part].deserialize(data, origin, part, headers);
      },
    });
    this.#serdes.set(name, { key: ofOrigin('key'), value: ofOrigin('value') });
  }

  /** Returns whether a retry can have this topic as its origin. */
  reads(topic: string): boolean {
    return topic !== this.retryTopic && (this.names.includes(topic) || this.#matches(topic));
  }

  #matches(topic: string): boolean {
    const prefix = PRIVATE_PREFIXES.find((each) => topic.startsWith(each))?.slice(0, -1) ?? '';
    return this.patterns.some((pattern) => pattern.source.includes(prefix) && pattern.test(topic));
  }

  getSerdes(topic: string): RecordSerdes {
    return this.#serdes.get(topic) ?? RAW_SERDES;
  }

  /**
   * Returns the sorted topics to consume. Patterns never match internal topics. They match a schedule topic
   * or a retry topic only if they contain its prefix.
   */
  resolve(existing: readonly { readonly name: string; readonly internal: boolean }[]): string[] {
    const matching = existing
      .filter(({ name, internal }) => !internal && this.#matches(name))
      .map(({ name }) => name);
    return [...new Set([...this.names, ...matching])].toSorted();
  }
}

/** Creates the error that a consumer's status reports while a subscribed topic does not exist. */
export function missingTopicError(topic: string): KafkaError {
  return brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
    topic,
    message: 'the topic does not exist',
    hint: 'Check the name. The consumer starts reading as soon as the topic is created.',
  });
}

/** Creates the error for a subscription whose patterns match no topic. */
export function noMatchingTopicError(): KafkaError {
  return brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
    message: 'no topic matches the patterns',
    hint: 'Check the patterns. The consumer starts reading as soon as a matching topic is created.',
  });
}
