// Typed topic definitions. Producers and consumers share one definition, so they agree on key and value
// types.

import { checkOptions } from './errors/check-options.ts';
import { clientError } from './errors/kafka-error.ts';
import { bytes } from './serde/primitives.ts';
import { nullable, type Serde } from './serde/serde.ts';

/** A topic name with the serdes for its keys and values. */
export interface Topic<Name extends string = string, K = unknown, V = unknown> {
  readonly name: Name;
  readonly key: Serde<K>;
  readonly value: Serde<V>;
}

/** A topic with any key and value types. */
// oxlint-disable-next-line typescript/no-explicit-any -- Serde is invariant, so only `any` matches every type.
export type AnyTopic = Topic<string, any, any>;

/** A topic whose keys and values are raw bytes. */
export type RawTopic<Name extends string = string> = Topic<Name, Uint8Array | null, Uint8Array | null>;

export interface TopicSerdes<K, V> {
  /** Serde for keys. Default: raw bytes, with null for a missing key. */
  readonly key?: Serde<K>;
  /** Serde for values. Default: raw bytes, with null for a tombstone. */
  readonly value?: Serde<V>;
}

/**
 * Defines a typed topic. It does not create the topic on the broker.
 *     const orders = topic('orders', { key: string(), value: json<Order>() });
 *
 * If you pass a `value` serde, set `tombstones: true` to allow null values. Otherwise, reading a null value
 * throws DESERIALIZATION_FAILED. For an optional key, use `nullable(string())`.
 */
export function topic<const Name extends string, K = Uint8Array | null, V = Uint8Array | null>(
  name: Name,
  serdes: TopicSerdes<K, V> & { readonly tombstones: true },
): Topic<Name, K, V | null>;
export function topic<const Name extends string, K = Uint8Array | null, V = Uint8Array | null>(
  name: Name,
  serdes?: TopicSerdes<K, V> & { readonly tombstones?: false },
): Topic<Name, K, V>;
export function topic(
  name: string,
  serdes: TopicSerdes<unknown, unknown> & { readonly tombstones?: boolean } = {},
): Topic {
  checkOptions('topic()', serdes, { key: 'opaque', value: 'opaque', tombstones: 'boolean' });
  for (const part of ['key', 'value'] as const)
    if (serdes[part] !== undefined && typeof serdes[part]?.deserialize !== 'function')
      throw clientError(
        'INVALID_ARGUMENT',
        `\`${part}\` of topic() must be a serde, such as the result of json()`,
      );
  const value = serdes.value ?? (nullable(bytes()) as Serde<unknown>);
  return {
    name,
    key: serdes.key ?? (nullable(bytes()) as Serde<unknown>),
    value: serdes.tombstones === true ? nullable(value) : value,
  };
}
