// Holds one shard (a coordinator's state machine) for each partition of the coordinator's internal topic that
// this broker leads.
//
// Invariants:
// - A partition has at most one shard.
// - A shard is replaced only for a higher leader epoch, and the old shard is closed first.
import { CoordinatorError } from './coordinator-error.ts';

interface Shard {
  load(): Promise<void>;
  close(): void;
  readonly state: { readonly storedBytes: number };
}

export class ShardRegistry<S extends Shard> {
  readonly #topic: string;
  readonly #onUnloaded: ((shard: S) => void) | undefined;
  readonly #entries = new Map<number, { readonly epoch: number; readonly shard: S }>();

  /** @param onUnloaded called after a shard has been closed */
  constructor(topic: string, onUnloaded?: (shard: S) => void) {
    this.#topic = topic;
    this.#onUnloaded = onUnloaded;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Estimated memory used by the state of all shards, in bytes. */
  get storedBytes(): number {
    let bytes = 0;
    for (const { shard } of this.#entries.values()) bytes += shard.state.storedBytes;
    return bytes;
  }

  get(partition: number): S | undefined {
    return this.#entries.get(partition)?.shard;
  }

  /** Runs `request` on the partition's shard. Rejects with NOT_COORDINATOR if there is no such shard. */
  route<Response>(partition: number, request: (shard: S) => Promise<Response>): Promise<Response> {
    const shard = this.get(partition);
    return shard === undefined ? Promise.reject(this.notCoordinatorError(partition)) : request(shard);
  }

  *[Symbol.iterator](): Iterator<S> {
    for (const { shard } of this.#entries.values()) yield shard;
  }

  /**
   * Creates and loads the partition's shard. Does nothing if the partition already has a shard for this or a
   * later leader epoch.
   */
  async load(partition: number, epoch: number, create: () => S): Promise<void> {
    const previous = this.#entries.get(partition);
    if (previous !== undefined && previous.epoch >= epoch) return;
    this.unload(partition);
    const shard = create();
    this.#entries.set(partition, { epoch, shard });
    await shard.load();
  }

  unload(partition: number): void {
    const shard = this.get(partition);
    if (shard === undefined) return;
    this.#entries.delete(partition);
    shard.close();
    this.#onUnloaded?.(shard);
  }

  close(): void {
    for (const partition of this.#entries.keys()) this.unload(partition);
  }

  /** Returns the error for a request to a partition that has no shard. */
  notCoordinatorError(partition: number): CoordinatorError {
    return new CoordinatorError(
      'NOT_COORDINATOR',
      `this broker does not lead partition ${partition} of ${this.#topic}`,
    );
  }
}
