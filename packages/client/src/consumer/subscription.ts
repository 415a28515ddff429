// The topics and patterns that a consumer subscribes to, with the serdes of each topic.
//
// An explicitly listed topic uses its own serdes even if a pattern also matches it. A topic that only matches
// a pattern yields raw bytes.

import { clientError } from '../errors/kafka-error.ts';
import { bytes } from '../serde/bytes.ts';
import { nullable } from '../serde/nullable.ts';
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
      throw clientError('INVALID_ARGUMENT', '`topics` must be an array', { hint: 'For example, `topics: [\'orders\']`.' });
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
