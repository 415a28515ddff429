// Resolves the topic ids of a share group assignment to names, retrying until all are known.
//
// Invariants: a partition of a new or recreated topic is retried, never dropped. Only the latest assignment
// is used.

import { uuidToString } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster } from '../cluster/cluster.ts';
import { noTopic } from '../consumer/missing-topics.ts';
import { asKafkaError } from '../consumer/group/group-requests.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import type { NamedPartition } from './share-fetching.ts';
import type { SharePartition } from './share-session.ts';

export interface AssignedTopicsEvents {
  /** Called with the assigned partitions whose topic names are known. */
  named(partitions: readonly NamedPartition[]): void;
  failed(error: KafkaError): void;
}

/** Retry interval while a topic is unknown. */
const LOOK_AGAIN = 2_000;

export class AssignedTopics {
  readonly #cluster: Cluster;
  readonly #topics: readonly string[];
  readonly #events: AssignedTopicsEvents;
  #looks = 0;
  #timer: Timer | undefined;
  /** The missing-topic error or the last lookup error, if any. */
  trouble: KafkaError | undefined;

  constructor(cluster: Cluster, topics: readonly string[], events: AssignedTopicsEvents) {
    this.#cluster = cluster;
    this.#topics = topics;
    this.#events = events;
  }

  assigned(partitions: readonly SharePartition[]): void {
    void this.#look(partitions);
  }

  close(): void {
    this.#looks++;
    this.#timer?.cancel();
  }

  async #look(partitions: readonly SharePartition[]): Promise<void> {
    const lookupId = ++this.#looks;
    this.#timer?.cancel();
    let complete = false;
    try {
      // A new assignment often means that a topic was created or deleted, so the cache may be stale.
      if (lookupId > 1) await this.#cluster.refreshMetadata('the share group assignment changed');
      const known = await this.#cluster.topics(this.#topics, { allowMissing: true });
      if (lookupId !== this.#looks) return;
      const names = new Map([...known.values()].map(({ id, name }) => [uuidToString(id), name]));
      const named = partitions.flatMap((partition) => {
        const topic = names.get(uuidToString(partition.topicId));
        return topic === undefined ? [] : [{ topic, partition }];
      });
      const missing = this.#topics.find((topic) => !known.has(topic));
      this.trouble = missing === undefined ? undefined : noTopic(missing);
      complete = missing === undefined && named.length === partitions.length;
      this.#events.named(named);
    } catch (error) {
      if (lookupId !== this.#looks) return;
      this.trouble = asKafkaError(error);
      if (!this.trouble.retriable) return this.#events.failed(this.trouble);
    }
    if (!complete && lookupId === this.#looks)
      this.#timer = this.#cluster.clock.setTimer(LOOK_AGAIN, () => void this.#look(partitions));
  }
}
