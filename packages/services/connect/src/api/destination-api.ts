// The interfaces through which a built-in sink keeps other clusters away from its destinations. They are not
// part of the connector SDK. sink/history/destination-guard.ts has the rules.

import type { TopicPartition } from '@moldau/client';

/** A place that belongs to one cluster, such as an index. Only `replaceOwner` and `onOwned` may change it. */
export interface Destination {
  /** A noun phrase, such as `the index clicks`. */
  readonly name: string;
  /** A sentence that says which config gives a cluster a destination of its own. */
  readonly remedy: string;
  readOwner(signal: AbortSignal): Promise<string | undefined>;
  /** Stores the text, unless another one has replaced `expected`. The caller then reads it again. */
  replaceOwner(expected: string | undefined, text: string, signal: AbortSignal): Promise<void>;
  readHistory(partition: number, signal: AbortSignal): Promise<string | undefined>;
  /** Provide it if the owner is stored apart from the data, and so outlasts its deletion. */
  exists?(signal: AbortSignal): Promise<boolean>;
  /** Called before the cluster writes a partition. */
  onOwned?(cluster: Claimant, signal: AbortSignal): Promise<void>;
}

/**
 * - `intact`: the log has every record that the destination has received.
 * - `changed`: the log is the same topic or a copy of it, but has lost or moved records.
 * - `unrelated`: the log is another topic.
 */
export type Relation = 'intact' | 'changed' | 'unrelated';

/** The cluster that wants to write to a destination. Its methods throw RetriableError or KafkaError. */
export interface Claimant {
  /** The owner epoch. Undefined for Apache Kafka. */
  readonly epoch: number | undefined;
  readId(): Promise<string>;
  /** A topic that does not exist has no id and no partitions. */
  describeTopic(topic: string): Promise<{ readonly id: string | undefined; readonly partitions: number }>;
  /** Whether a mirror still copies the topic from another cluster. */
  isMirrored(topic: string): Promise<boolean>;
  /** Resolves to undefined if the history has no record. */
  compare(partition: TopicPartition, history: string): Promise<Relation | undefined>;
}

export interface DestinationOwnership {
  /**
   * Makes the cluster the owner of a topic's destinations, if no other one is.
   *
   * @throws NotOwnerError
   */
  claim(topic: string, cluster: Claimant, signal: AbortSignal): Promise<void>;
  /** Describes the topic's destinations that belong to another cluster. It changes nothing. */
  findForeign(topic: string, cluster: Claimant, signal: AbortSignal): Promise<readonly ForeignDestination[]>;
  /** Makes the cluster their owner. */
  takeOver(topic: string, cluster: Claimant, signal: AbortSignal): Promise<void>;
}

export interface ForeignDestination {
  readonly name: string;
  /** Sentences that name the owner and the remedies. */
  readonly reason: string;
}
