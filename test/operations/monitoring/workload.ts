// A steady, healthy workload that exercises every part of the broker that the dashboard shows: producers with
// small and large records, transactions, a consumer group, and a share group that rejects some records.
//
// Invariants: the workload survives every fault. Its clients retry until the fault is removed.
import { connect, type Kafka } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import type { Deployment } from './deployment.ts';

export const PARTITIONS = 3;
export const GROUP = 'billing';
export const SHARE_GROUP = 'mailers';
const SMALL = new Uint8Array(200);
/** Too large to be stored in PostgreSQL, so every write needs object storage. */
export const LARGE = new Uint8Array(600_000);
/** Longer than any fault lasts. */
export const RETRY_MS = 3_600_000;

export class Workload {
  readonly kafka: Kafka;
  /** While this is true, the consumer stays in its group but processes nothing. */
  consumerIsStuck = false;
  /** The same for the share consumer. */
  shareConsumerIsStuck = false;
  readonly #stopping = new AbortController();

  private constructor(kafka: Kafka) {
    this.kafka = kafka;
  }

  static async start({ bootstrap, brokers, services }: Deployment): Promise<Workload> {
    const workload = new Workload(connect({ brokers: bootstrap.split(','), requestTimeout: 10_000 }));
    const { admin } = workload.kafka;
    const layout = { partitions: PARTITIONS, replicationFactor: brokers.length };
    for (const topic of ['orders', 'payments', 'mails', 'media', 'refunds'])
      await admin.topics.create({ topic, ...layout });
    const configs = { 'errors.deadletterqueue.group.enable': 'true' };
    await admin.topics.create({ topic: 'dlq.mails', ...layout, configs });
    // The dashboard needs a series of dead jobs.
    for (const topic of ['dlq.idle', '_retries.idle']) await admin.topics.create({ topic, ...layout });
    const set = { 'share.auto.offset.reset': 'earliest', 'errors.deadletterqueue.topic.name': 'dlq.mails' };
    await admin.configs.alter({ type: 'group', name: SHARE_GROUP, set });

    workload.#produce('orders', SMALL, 1000);
    workload.#produce('mails', SMALL, 1000);
    if (services !== undefined) workload.#produce('media', LARGE, 3000);
    workload.#transact();
    workload.#consume();
    workload.#consumeShared();
    workload.#waitForFirstRecord();
    return workload;
  }

  /** Stops the clients without waiting for the brokers, which may be down. */
  stop(): void {
    this.#stopping.abort();
    this.kafka.close().catch(() => {});
  }

  #produce(topic: string, value: Uint8Array, intervalMs: number): void {
    const producer = this.kafka.producer({ deliveryTimeout: RETRY_MS });
    for (let partition = 0; partition < PARTITIONS; partition++)
      this.repeat(intervalMs, () => producer.send(topic, { partition, value }));
  }

  #transact(): void {
    this.repeat(500, async () => {
      await using producer = this.kafka.producer({ transactionalId: 'checkout', transactionTimeout: 10_000 });
      for (;;) {
        await producer.transaction((tx) => tx.send('payments', { value: SMALL }));
        await stimulusDelay(2000);
      }
    });
  }

  #consume(): void {
    this.repeat(500, async () => {
      await using consumer = this.kafka.consumer({
        group: GROUP,
        topics: ['orders'],
        from: 'earliest',
        autoCommit: { interval: 1000 },
      });
      for await (const _ of consumer) await waitUntil(() => !this.consumerIsStuck, { intervalMs: 100 });
    });
  }

  /** This group never commits. That is healthy, because its topic is empty. */
  #waitForFirstRecord(): void {
    this.repeat(500, async () => {
      const options = { group: 'support', topics: ['refunds'], autoCommit: false } as const;
      await using consumer = this.kafka.consumer(options);
      for await (const _ of consumer);
    });
  }

  #consumeShared(): void {
    this.repeat(500, async () => {
      await using consumer = this.kafka.shareConsumer({ group: SHARE_GROUP, topics: ['mails'] });
      for await (const record of consumer) {
        if (record.offset % 5 === 0) record.reject();
        await waitUntil(() => !this.shareConsumerIsStuck, { intervalMs: 100 });
      }
    });
  }

  /**
   * Repeats a step until the workload stops, or until the returned function is called. That function waits
   * for the current step. Errors are expected during faults, so they are ignored.
   */
  repeat(intervalMs: number, step: () => Promise<unknown>): () => Promise<void> {
    const removed = new AbortController();
    const signal = AbortSignal.any([this.#stopping.signal, removed.signal]);
    const loop = (async () => {
      while (!signal.aborted) {
        await step().catch(() => {});
        await stimulusDelay(intervalMs);
      }
    })();
    return () => {
      removed.abort();
      return loop;
    };
  }
}
