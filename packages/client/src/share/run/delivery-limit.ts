// Finds out whether a job is at its last delivery. The broker archives such a job without a dead letter if it
// is released, or if its worker dies. A worker therefore uses that delivery to write the dead letter.

import { createAdmin } from '../../admin/admin.ts';
import type { Cluster } from '../../cluster/cluster.ts';

/** Kafka's default. It applies if the worker may not read the group's configs. */
const DEFAULT_LIMIT = 5;
const MAX_AGE_MS = 60_000;
const TIMEOUT_MS = 3000;

export class DeliveryLimit {
  readonly #cluster: Cluster;
  readonly #group: string;
  #cached: { readonly atMs: number; readonly limit: Promise<number> } | undefined;

  constructor(cluster: Cluster, group: string) {
    this.#cluster = cluster;
    this.#group = group;
  }

  /** Never rejects. */
  get(): Promise<number> {
    const atMs = this.#cluster.clock.monotonic();
    if (this.#cached === undefined || atMs - this.#cached.atMs > MAX_AGE_MS)
      this.#cached = { atMs, limit: this.#load() };
    return this.#cached.limit;
  }

  async #load(): Promise<number> {
    const configs = await createAdmin(this.#cluster)
      .configs.describe({ type: 'group', name: this.#group }, { timeout: TIMEOUT_MS })
      .catch(() => undefined);
    return Number(configs?.get('share.delivery.count.limit')?.value ?? DEFAULT_LIMIT);
  }
}
