// Resolves the topic ids of a share group assignment to names, retrying until all are known.
//
// Invariants: a partition of a new or recreated topic is retried, never dropped. Only the latest assignment
// is used.

import { uuidToString } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster } from '../cluster/cluster.ts';
import { missingTopicError } from '../consumer/missing-topics.ts';
import { asKafkaError } from '../consumer/group/group-requests.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import type { NamedPartition } from './share-fetching.ts';
import type { SharePartition } from './share-session.ts';

export interface AssignmentResolverEvents {
  /** Called with the assigned partitions whose topic names are known. */
  onResolved(partitions: readonly NamedPartition[]): void;
  failed(error: KafkaError): void;
}

/** Retry interval while a topic is unknown. */
const RETRY_INTERVAL_MS = 2_000;

export class AssignmentResolver {
  readonly #cluster: Cluster;
  readonly #topics: readonly string[];
  readonly #events: AssignmentResolverEvents;
  #lookupCount = 0;
  #timer: Timer | undefined;
  /** The missing-topic error or the last lookup error, if any. */
  lastError: KafkaError | undefined;

  constructor(cluster: Cluster, topics: readonly string[], events: AssignmentResolverEvents) {
    this.#cluster = cluster;
    this.#topics = topics;
    this.#events = events;
  }

  assigned(partitions: readonly SharePartition[]): void {
    void this.#resolve(partitions);
  }

  close(): void {
    this.#lookupCount++;
    this.#timer?.cancel();
  }

  async #resolve(partitions: readonly SharePartition[]): Promise<void> {
    const lookupId = ++this.#lookupCount;
    this.#timer?.cancel();
    let complete = false;
    try {
      // A new assignment often means that a topic was created or deleted, so the cache may be stale.
      if (lookupId > 1) await this.#cluster.refreshMetadata('the share group assignment changed');
      const known = await this.#cluster.topics(this.#topics, { allowMissing: true });
      if (lookupId !== this.#lookupCount) return;
      const names = new Map([...known.values()].map(({ id, name }) => [uuidToString(id), name]));
      const named = partitions.flatMap((partition) => {
        const topic = names.get(uuidToString(partition.topicId));
        return topic === undefined ? [] : [{ topic, partition }];
      });
      const missing = this.#topics.find((topic) => !known.has(topic));
      this.lastError = missing === undefined ? undefined : missingTopicError(missing);
      complete = missing === undefined && named.length === partitions.length;
      this.#events.onResolved(named);
    } catch (error) {
      if (lookupId !== this.#lookupCount) return;
      this.lastError = asKafkaError(error);
      if (!this.lastError.retriable) return this.#events.failed(this.lastError);
    }
    if (!complete && lookupId === this.#lookupCount)
      this.#timer = this.#cluster.clock.setTimer(RETRY_INTERVAL_MS, () => void this.#resolve(partitions));
  }
}
