// The state that all admin APIs share: the cluster connection and the recently created topics.

import type { ApiCodecs, BrokerAnswer, Cluster, RequestOptions, Target } from '../../cluster/cluster.ts';

/** For this many milliseconds after we create a topic, UNKNOWN_TOPIC_OR_PARTITION is retried. */
const NEW_TOPIC_GRACE = 10_000;
/** The maximum number of recently created topics to track. */
const NEW_TOPICS_MAX = 1_000;

export class AdminDoor {
  readonly cluster: Cluster;
  /** The monotonic creation time, in ms, of each topic that this admin client created. */
  readonly #made = new Map<string, number>();

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  /**
   * Sends one request and returns its response.
   *
   * @throws KafkaError
   */
  ask<Request, Response>(
    target: Target,
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
    options: RequestOptions,
  ): Promise<BrokerAnswer<Response>> {
    return this.cluster.request(target, api, message, options);
  }

  topicMade(name: string): void {
    this.#made.delete(name);
    this.#made.set(name, this.cluster.clock.monotonic());
    if (this.#made.size > NEW_TOPICS_MAX) this.#made.delete(this.#made.keys().next().value!);
  }

  topicDeleted(name: string): void {
    this.#made.delete(name);
  }

  /** Whether the topic was created so recently that its metadata may not have reached all brokers. */
  isNewTopic(name: string): boolean {
    const at = this.#made.get(name);
    return at !== undefined && this.cluster.clock.monotonic() - at < NEW_TOPIC_GRACE;
  }
}
