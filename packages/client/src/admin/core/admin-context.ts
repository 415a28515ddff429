// The state that all admin APIs share: the cluster connection and the recently created topics.

import type { ApiCodecs, BrokerResponse, Cluster, RequestOptions, Target } from '../../cluster/cluster.ts';

/** How long UNKNOWN_TOPIC_OR_PARTITION is retried for a topic after this client tried to create it. */
const NEW_TOPIC_GRACE_MS = 10_000;
/** The maximum number of recently created topics to track. */
const MAX_NEW_TOPICS = 1_000;

export class AdminContext {
  readonly cluster: Cluster;
  /** The monotonic creation time, in ms, of each topic that this admin client created or tried to create. */
  readonly #createdAt = new Map<string, number>();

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

  /** Also called for added partitions, which reach the brokers in the same way. */
  onTopicCreated(name: string): void {
    this.#createdAt.delete(name);
    this.#createdAt.set(name, this.cluster.clock.monotonic());
    if (this.#createdAt.size > MAX_NEW_TOPICS) this.#createdAt.delete(this.#createdAt.keys().next().value!);
  }

  onTopicDeleted(name: string): void {
    this.#createdAt.delete(name);
  }

  /**
   * Whether this admin client created the topic, or got TOPIC_ALREADY_EXISTS for it, so recently that its
   * metadata might not have reached all brokers.
   */
  isNewTopic(name: string): boolean {
    const createdAtMs = this.#createdAt.get(name);
    return createdAtMs !== undefined && this.cluster.clock.monotonic() - createdAtMs < NEW_TOPIC_GRACE_MS;
  }
}
