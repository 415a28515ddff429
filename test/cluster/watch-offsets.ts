// Polls high watermarks and committed offsets from the current leaders and records them in the history, which
// checks that they never decrease.
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Kafka } from '@moldau/client';
import { listOffsetsOnce } from '@moldau/client/consumer/position/list-offsets.ts';
import type { History } from './history/history.ts';

const INTERVAL_MS = 250;
const TIMEOUT_MS = 2000;

export interface OffsetMonitorOptions {
  readonly bootstrap: string;
  readonly topics: readonly string[];
  readonly partitions: number;
  readonly groups: readonly string[];
  readonly history: History;
}

export class OffsetMonitor {
  readonly #options: OffsetMonitorOptions;
  readonly #kafka: Kafka;
  readonly #stop = new AbortController();
  readonly #done: Promise<unknown>;
  /** Number of offsets observed. */
  observationCount = 0;

  constructor(options: OffsetMonitorOptions) {
    this.#options = options;
    this.#kafka = connect({
      brokers: options.bootstrap.split(','),
      clientId: 'offset-watch',
      requestTimeout: TIMEOUT_MS,
      connectTimeout: 1000,
    });
    this.#done = Promise.all([
      this.#poll(() => this.#sampleHighWatermarks()),
      ...options.groups.map((group) => this.#poll(() => this.#sampleCommittedOffsets(group))),
    ]);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
    await this.#kafka.close();
  }

  /** Polls until stopped. Errors are ignored because the load clients already detect outages. */
  async #poll(sample: () => Promise<void>): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await sample().catch(() => {});
      await delay(INTERVAL_MS);
    }
  }

  async #sampleHighWatermarks(): Promise<void> {
    const { topics, partitions, history } = this.#options;
    const queries = topics.flatMap((topic) =>
      Array.from({ length: partitions }, (_, partition) => ({ topic, partition, at: 'latest' as const })),
    );
    const requestedAt = Date.now();
    const options = { isolation: 'read_uncommitted', timeout: TIMEOUT_MS } as const;
    await listOffsetsOnce(this.#kafka.cluster, queries, options, (responses) => {
      for (const { topic, partition, offset } of responses.values()) {
        this.observationCount += 1;
        history.observeHighWatermark(`${topic}-${partition}`, { requestedAt, receivedAt: Date.now(), value: offset });
      }
    });
  }

  async #sampleCommittedOffsets(group: string): Promise<void> {
    const { topics, partitions, history } = this.#options;
    const requestedAt = Date.now();
    const committed = await this.#kafka.admin.groups.committed(group, { timeout: TIMEOUT_MS });
    const receivedAt = Date.now();
    for (const topic of topics) {
      for (let partition = 0; partition < partitions; partition++) {
        // A missing partition has no committed offset. Treat it as 0, so that a lost commit shows as a
        // decrease.
        const value =
          committed.find((entry) => entry.topic === topic && entry.partition === partition)?.offset ?? 0;
        this.observationCount += 1;
        history.observeCommitted(group, `${topic}-${partition}`, { requestedAt, receivedAt, value });
      }
    }
  }
}
