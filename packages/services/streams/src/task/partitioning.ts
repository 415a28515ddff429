// Finds the partition of a key, as the Java producer does for the input topics of its co-partition set.
//
// Invariant: equal keys have the same partition, whatever the order of their properties.

import { partitionForKey } from '@moldau/client/records';
import { encodeKey, sortProperties } from '@moldau/store-format/encoding';
import type { Source } from '../topology/node.ts';
import type { PartitionCounts, Subtopology, Topology } from '../topology/topology.ts';

/** A buffer for each length of a short key. Allocating one would cost more than the hash. */
const SCRATCH = Array.from({ length: 128 }, (_, length) => new Uint8Array(length));

export class Partitioning {
  readonly #counts: PartitionCounts;
  readonly #leaders: ReadonlyMap<string, Source | undefined>;

  constructor(topology: Topology, counts: PartitionCounts) {
    this.#counts = counts;
    this.#leaders = new Map(topology.sources.map(({ topic }) => [topic, topology.leadingInput(topic)]));
  }

  count(topic: string): number {
    return this.#counts.get(topic)!;
  }

  countTasks({ sources }: Subtopology): number {
    return Math.max(...sources.map(({ topic }) => this.count(topic)));
  }

  /** @throws the error of the key serde */
  partitionOf(topic: string, key: unknown): number {
    const count = this.count(topic);
    if (count === 1) return 0;
    const input = this.#leaders.get(topic);
    const serde = input?.key.name ?? 'string';
    if (typeof key === 'string' && (serde === 'string' || serde === 'nullable string'))
      return partitionForKey(toUtf8(key), count);
    const bytes =
      input?.key.serialize(sortProperties(key), input.topic, 'key') ??
      Buffer.from(typeof key === 'string' ? key : encodeKey(key));
    return partitionForKey(bytes, count);
  }
}

/** The result is valid until the next call. */
function toUtf8(text: string): Uint8Array {
  const bytes = SCRATCH[text.length];
  if (bytes === undefined) return Buffer.from(text);
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit >= 0x80) return Buffer.from(text);
    bytes[at] = unit;
  }
  return bytes;
}
