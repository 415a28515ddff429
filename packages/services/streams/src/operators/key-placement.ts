// Checks that the keys of an input topic are in the partitions where repartitions and queries expect them.
//
// Invariant: a record whose key belongs to another partition never reaches a store or a join.

import { SerdeNotReadyError } from '@moldau/client';
import { AFTER_ALL, decodeKey } from '@moldau/store-format/encoding';
import type { Store } from '../state/store.ts';
import { shapeOf } from '../state/value-format.ts';
import { StreamsError } from '../streams-error.ts';
import type { Forward, Node, TaskContext } from '../topology/node.ts';

/** Another partitioner or spelling misplaces at least every second key. */
const SAMPLED_KEYS = 64;
/** The shapes of the keys that `checkSimilarKeys()` has accepted. */
const CHECKED_SHAPES = new WeakMap<Store, Set<string>>();
const MAX_CHECKED_SHAPES = 100;

/** The returned function throws MisplacedKey. */
export function checkPlacement(context: TaskContext, topic: string, forward: Forward): Forward {
  let canSerialize = true;
  const onLoadFailure = (error: { readonly retriable?: boolean }): void => {
    if (error.retriable === true) throw error as Error;
    // A registry serde needs neither a schema nor the permission to register one if it only reads.
    canSerialize = false;
  };
  return (key, value, timestamp) => {
    try {
      if (key !== null && canSerialize && isMisplaced(context, topic, key)) throw new MisplacedKey();
    } catch (error) {
      if (!(error instanceof SerdeNotReadyError)) throw error;
      throw new SerdeNotReadyError(error.resource, () => error.load().catch(onLoadFailure));
    }
    forward(key, value, timestamp);
  };
}

/**
 * Samples a store that an earlier version has filled without `checkPlacement()`.
 *
 * @param layouts by the prefix of some entries, returns the encoded key from the rest of an entry's key
 */
export function checkStoredKeys(
  context: TaskContext,
  store: Store,
  parent: Node,
  layouts: Readonly<Record<string, (rest: string) => string>> = { '': (id) => id },
): void {
  if (store.arrayOrder !== 'text') return;
  const topic = firstInputOf(parent);
  try {
    for (const [prefix, toId] of Object.entries(layouts))
      for (const [text] of store.scan(prefix, prefix + AFTER_ALL, SAMPLED_KEYS))
        if (isMisplaced(context, topic, decodeKey(toId(text.slice(prefix.length)))))
          throw misplacedKeyError(`a key of the store ${store.id}`, topic);
  } catch (error) {
    // A task cannot wait for a schema here. It still checks each new record.
    if (!(error instanceof SerdeNotReadyError)) throw error;
  }
}

/**
 * Samples the keys of a processor's older store that have the properties of `key`. A processor chooses its
 * keys, so only a lookup shows which of them should be in the partition of their record.
 *
 * @throws StreamsError INCOMPATIBLE_CHANGE if the lookup of `key` can miss its entry
 */
export function checkSimilarKeys(store: Store, key: unknown, isLocal: (stored: unknown) => boolean): void {
  if (store.arrayOrder !== 'text' || typeof key !== 'object') return;
  const shape = shapeOf(key);
  const checked = CHECKED_SHAPES.get(store) ?? new Set();
  if (checked.has(shape)) return;
  // The text of an object key starts with `o`.
  const keys = store.scan('o', 'p', SAMPLED_KEYS, 'committed').map(([text]) => decodeKey(text));
  if (keys.some((stored) => shapeOf(stored) === shape && !isLocal(stored)))
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `the store ${store.id} has keys of the shape ${shape} that belong to another partition, so a lookup ` +
        'would miss them. A key serde now receives the properties in alphabetical order. To keep the state, ' +
        'give the input a key serde that writes them in the previous order. If they are not the keys of ' +
        "the processor's records, query them with range().",
    );
  if (keys.length > 0 && checked.size < MAX_CHECKED_SHAPES) CHECKED_SHAPES.set(store, checked.add(shape));
}

/** Returns the topic from which the first parents of `node` receive their records. */
export function firstInputOf(node: Node): string {
  let first = node;
  while (first.source === undefined) first = first.parents[0]!;
  return first.source.topic;
}

export function isMisplaced(context: TaskContext, topic: string, key: unknown): boolean {
  try {
    return context.partitionFor(topic, key) !== context.partition;
  } catch (error) {
    if (error instanceof SerdeNotReadyError) throw error;
    // The serde can only read. A repartition or a query that needs this partition reports that itself.
    return false;
  }
}

/** Stops the application, whatever `onFailure` is, because most keys are then affected. */
export class MisplacedKey extends Error {}

export function misplacedKeyError(subject: string, topic: string): StreamsError {
  return new StreamsError(
    'INVALID_TOPICS',
    `${subject} belongs to another partition, so joins and queries would miss it. A producer does not ` +
      "use Java's partitioner (murmur2), or writes other bytes than the key serde, or partitions were " +
      'added. A key serde receives the properties in alphabetical order. To keep the state, use one that ' +
      `writes the bytes of the producers. Or read ${topic} with \`repartition: true\`, and reset the application.`,
  );
}
