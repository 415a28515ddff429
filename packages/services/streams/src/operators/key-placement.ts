// Checks that the keys of an input topic are in the partitions where repartitions and queries expect them.
//
// Invariant: a record whose key belongs to another partition never reaches a store or a join.

import { SerdeNotReadyError } from '@moldau/client';
import { StreamsError } from '../streams-error.ts';
import type { Forward, TaskContext } from '../topology/node.ts';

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

function isMisplaced(context: TaskContext, topic: string, key: unknown): boolean {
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
