// The producer and the consumer groups that the migration moves between the clusters.
//
// Invariant: the values in each partition are the numbers 0, 1, 2 and so on, across all restarts of the
// producer. A reader can therefore detect lost, repeated and reordered records without offsets.
import { setTimeout as delay } from 'node:timers/promises';
import { json, type Kafka, string, topic } from '@moldau/client';

export const ORDERS = topic('orders', { key: string(), value: json<number>() });
export const PARTITIONS = [0, 1, 2] as const;
/** Limits the producer to about 300 records per second. */
const SEND_INTERVAL_MS = 10;

export class OrderProducer {
  /** The number of acknowledged records in each partition. */
  count = 0;
  #running: { readonly stop: AbortController; readonly done: Promise<void> } | undefined;

  start(cluster: Kafka): void {
    const stop = new AbortController();
    const done = this.#produce(cluster, stop.signal);
    // stop() reports the error.
    done.catch(() => undefined);
    this.#running = { stop, done };
  }

  async stop(): Promise<void> {
    this.#running?.stop.abort();
    await this.#running?.done;
  }

  async #produce(cluster: Kafka, signal: AbortSignal): Promise<void> {
    await using producer = cluster.producer();
    while (!signal.aborted) {
      const record = { key: `order-${this.count % 7}`, value: this.count, headers: { source: 'web' } };
      await Promise.all(PARTITIONS.map((partition) => producer.send(ORDERS, { ...record, partition })));
      this.count += 1;
      await delay(SEND_INTERVAL_MS);
    }
  }
}

/** One run of a group's only member, on one cluster. */
export class GroupMember {
  /** The processed records of each partition, in order. */
  readonly records = PARTITIONS.map((): { offset: number; value: number | null }[] => []);
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;

  /** @param from the position to use if the group has no committed offset */
  constructor(cluster: Kafka, group: string, from: 'earliest' | 'latest') {
    this.#done = this.#consume(cluster, group, from);
    // stop() reports the error.
    this.#done.catch(() => undefined);
  }

  /** Returns true if the member has processed the record `value`, or a later one, in every partition. */
  hasReached(value: number): boolean {
    return this.records.every((records) => (records.at(-1)?.value ?? -1) >= value);
  }

  /** Commits and leaves the group. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #consume(cluster: Kafka, group: string, from: 'earliest' | 'latest'): Promise<void> {
    await using consumer = cluster.consumer({ group, topics: [ORDERS], from });
    await consumer.run({
      signal: this.#stop.signal,
      handler: ({ partition, offset, value }) => void this.records[partition]!.push({ offset, value }),
    });
  }
}
