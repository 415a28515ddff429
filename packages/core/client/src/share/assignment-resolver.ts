// Resolves the topic ids of a share group assignment to names.
//
// A worker also fetches the partitions that are not assigned to it. The coordinator gives each member only
// some partitions, so jobs in another partition would wait for a busy worker while this one is idle. A
// partition's leader serves every member of the group, in Kafka as in Moldau.
//
// Invariant: if a topic id cannot be resolved, for example because the topic is new or was recreated, the
// lookup is retried. The partition is never dropped. Only the latest assignment is used.

import { uuidToString } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../cluster/cluster.ts';
import { asKafkaError } from '../consumer/group/group-requests.ts';
import { missingTopicError } from '../consumer/subscription.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { alignedDelay } from './aligned-delay.ts';
import type { NamedPartition } from './partition-leaders.ts';
import { type SharePartition, sharePartitionKey } from './share-session.ts';

/** Retry interval while a topic is unknown. */
const RETRY_INTERVAL_MS = 2_000;
/** How often a worker looks for new partitions, which need not change its assignment. */
const REFRESH_INTERVAL_MS = 30_000;

interface AssignmentResolverEvents {
  /** Called with the assigned partitions whose topic names are known. */
  onResolved(partitions: readonly NamedPartition[]): void;
  failed(error: KafkaError): void;
}

export class AssignmentResolver {
  readonly #cluster: Cluster;
  readonly #topics: readonly string[];
  readonly #events: AssignmentResolverEvents;
  #assigned: readonly SharePartition[] | undefined;
  #includesAll = false;
  #lookupCount = 0;
  #closed = false;
  #timer: Timer | undefined;
  /** The missing-topic error or the last lookup error, if any. */
  lastError: KafkaError | undefined;

  constructor(cluster: Cluster, topics: readonly string[], events: AssignmentResolverEvents) {
    this.#cluster = cluster;
    this.#topics = topics;
    this.#events = events;
  }

  assigned(partitions: readonly SharePartition[]): void {
    this.#assigned = partitions;
    // Heartbeats continue while the consumer sends its last acknowledgements.
    if (!this.#closed) void this.#resolve(partitions);
  }

  /** Also resolves the partitions of the subscribed topics that are not assigned. */
  includeAll(): void {
    this.#includesAll = true;
    if (this.#assigned !== undefined) this.assigned(this.#assigned);
  }

  close(): void {
    this.#closed = true;
    this.#lookupCount++;
    this.#timer?.cancel();
  }

  async #resolve(partitions: readonly SharePartition[]): Promise<void> {
    const lookupId = ++this.#lookupCount;
    this.#timer?.cancel();
    let complete = false;
    try {
      // A new assignment often means that a topic was created or deleted, so the cache may be stale.
      if (lookupId > 1) await this.#cluster.refreshMetadata();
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
      const keys = new Set(partitions.map(sharePartitionKey));
      // A member without partitions has not joined, or the group has no state for its topics yet.
      const extra = [...(this.#includesAll && named.length > 0 ? known.values() : [])]
        .flatMap(({ id, name, partitions: all }) =>
          all.map(({ partition }) => ({ topic: name, partition: { topicId: id, partition }, isExtra: true })),
        )
        .filter(({ partition }) => !keys.has(sharePartitionKey(partition)));
      this.#events.onResolved([...named, ...extra]);
    } catch (error) {
      if (lookupId !== this.#lookupCount) return;
      this.lastError = asKafkaError(error);
      if (!this.lastError.retriable) return this.#events.failed(this.lastError);
    }
    if (lookupId !== this.#lookupCount || (complete && !this.#includesAll)) return;
    // The workers of a client then share one refresh.
    const delay = complete
      ? alignedDelay(this.#cluster.clock.monotonic(), REFRESH_INTERVAL_MS)
      : RETRY_INTERVAL_MS;
    this.#timer = this.#cluster.clock.setTimer(delay, () => void this.#resolve(partitions));
  }
}
