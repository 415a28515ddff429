// Partition selection for records that do not specify a partition: the public types, key hashing and the
// sticky partitioner.

/** The argument of a custom partitioner. */
export interface PartitionerContext {
  readonly topic: string;
  /** The key as passed to `send()`, before serialization. */
  readonly key: unknown;
  readonly keyBytes: Uint8Array | null;
  readonly value: unknown;
  readonly valueBytes: Uint8Array | null;
  /** The topic's partition count. */
  readonly partitions: number;
  /** The partitions that currently have a leader, in ascending order. */
  readonly available: readonly number[];
}

/** A custom partitioner. It is called for every record and returns an integer from 0 to `partitions - 1`. */
export type PartitionerFunction = (context: PartitionerContext) => number;

/**
 * How the producer chooses partitions. `default` hashes the key with murmur2 like the Java producer, and is
 * sticky for records without a key. `sticky` fills a batch for one partition and then switches (KIP-794).
 * `round-robin` switches for every record. The last two ignore keys and prefer partitions that have a leader.
 */
export type Partitioner = 'default' | 'sticky' | 'round-robin' | PartitionerFunction;
