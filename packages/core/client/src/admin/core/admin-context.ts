// The state that all admin APIs share: the cluster connection and the new topics.
// A topic is new if this client has just created it or added partitions to it.

import type { ApiCodecs, BrokerResponse, Cluster, RequestOptions, Target } from '../../cluster/cluster.ts';

/** How long UNKNOWN_TOPIC_OR_PARTITION is retried for a new topic. */
const NEW_TOPIC_GRACE_MS = 10_000;
/** The maximum number of new topics to track. */
const MAX_NEW_TOPICS = 1_000;

export class AdminContext {
  readonly cluster: Cluster;
  /** The monotonic time, in ms, at which each topic was marked as new. */
  readonly #markedAt = new Map<string, number>();

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  /**
   * Sends one request and returns its response.
   *
   * @throws KafkaError
   */
  request<Request, Response>(
    target: Target,
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
    options: RequestOptions,
  ): Promise<BrokerResponse<Response>> {
    return this.cluster.request(target, api, message, options);
  }

  /** Call it after a topic was created or found to exist, and after partitions were added to it. */
  markTopicAsNew(name: string): void {
    this.#markedAt.delete(name);
    this.#markedAt.set(name, this.cluster.clock.monotonic());
    if (this.#markedAt.size > MAX_NEW_TOPICS) this.#markedAt.delete(this.#markedAt.keys().next().value!);
  }

  onTopicDeleted(name: string): void {
    this.#markedAt.delete(name);
  }

  /** Whether the topic was marked so recently that its metadata might not have reached all brokers. */
  isNewTopic(name: string): boolean {
    const markedAtMs = this.#markedAt.get(name);
    return markedAtMs !== undefined && this.cluster.clock.monotonic() - markedAtMs < NEW_TOPIC_GRACE_MS;
  }
}
