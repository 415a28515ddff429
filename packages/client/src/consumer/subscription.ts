// The topics and patterns that a consumer subscribes to, with the serdes of each topic.
//
// An explicitly listed topic uses its own serdes even if a pattern also matches it. A topic that only matches
// a pattern yields raw bytes.

import { ErrorCode } from '@moldau/protocol';
import { brokerError, clientError, type KafkaError } from '../errors/kafka-error.ts';
import { bytes } from '../serde/primitives.ts';
import { nullable } from '../serde/serde.ts';
import type { AnyTopic } from '../topic.ts';
import type { Subscribable } from './consumer-options.ts';
import type { RecordSerdes } from './fetch/partition-buffer.ts';

const RAW_SERDES: RecordSerdes = { key: nullable(bytes()), value: nullable(bytes()) };

export class Subscription {
  /** The explicitly listed topics. */
  readonly names: readonly string[];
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

  getSerdes(topic: string): RecordSerdes {
    return this.#serdes.get(topic) ?? RAW_SERDES;
  }

  /** Returns the sorted topics to consume. Patterns never match internal topics. */
  resolve(existing: readonly { readonly name: string; readonly internal: boolean }[]): string[] {
    const matching = existing
      .filter(({ name, internal }) => !internal && this.patterns.some((pattern) => pattern.test(name)))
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
