// Helpers that validate and group the arguments of admin calls.

import { inspect } from 'node:util';
import { uuidFromString } from '@moldau/protocol';
import { clientError } from '../../errors/kafka-error.ts';
import type { AnyTopic } from '../../topic.ts';

/** A topic name, or the topic object that producers and consumers use. */
export type TopicName = string | AnyTopic;

/**
 * Returns the name of the topic.
 *
 * @throws KafkaError INVALID_ARGUMENT if the name is missing or empty
 */
export function topicName(topic: TopicName): string {
  return requireNonEmpty(typeof topic === 'string' ? topic : topic?.name, 'a topic name');
}

export function requireNonEmpty(text: unknown, label: string): string {
  if (typeof text === 'string' && text !== '') return text;
  throw clientError('INVALID_ARGUMENT', `expected ${label}, got ${JSON.stringify(text) ?? 'undefined'}`);
}

export function requireInteger(value: unknown, min: number, label: string): number {
  if (Number.isSafeInteger(value) && (value as number) >= min) return value as number;
  throw clientError(
    'INVALID_ARGUMENT',
    `${label} must be an integer of at least ${min}, not ${inspect(value)}`,
  );
}

/** @throws KafkaError INVALID_ARGUMENT if the text is not a Kafka UUID */
export function requireUuid(text: string, label: string): Uint8Array {
  try {
    return uuidFromString(text);
  } catch (cause) {
    throw clientError(
      'INVALID_ARGUMENT',
      `${label} must be a UUID of 22 characters, not ${JSON.stringify(text)}`,
      {
        cause,
      },
    );
  }
}

export function requireOneOf<T extends string>(value: string, allowed: readonly T[], label: string): T {
  const found = allowed.find((candidate) => candidate === value);
  if (found !== undefined) return found;
  throw clientError(
    'INVALID_ARGUMENT',
    `${label} must be one of ${allowed.join(', ')}, not ${JSON.stringify(value)}`,
  );
}

/** Groups items by key. Keys are in order of first appearance. */
export function groupBy<Key, Item>(items: Iterable<Item>, getKey: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = getKey(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}
