// Polls high watermarks and committed offsets from the current leaders and records them in the history, which
// checks that they never decrease.
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Kafka } from '@moldau/client';
import { listOffsetsOnce } from '@moldau/client/consumer/position/list-offsets.ts';
import type { History } from './history/history.ts';

const EVERY_MS = 250;
const TIMEOUT_MS = 2000;

export interface WatchOptions {
  readonly bootstrap: string;
  readonly topics: readonly string[];
  readonly partitions: number;
  readonly groups: readonly string[];
  readonly history: History;
}

export class OffsetWatch {
  readonly #options: WatchOptions;
  readonly #kafka: Kafka;
  readonly #stop = new AbortController();
  readonly #over: Promise<unknown>;
  /** Number of offsets observed. */
  sights = 0;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#kafka = connect({
      brokers: options.bootstrap.split(','),
      clientId: 'offset-watch',
      requestTimeout: TIMEOUT_MS,
      connectTimeout: 1000,
    });
    this.#over = Promise.all([
      this.#again(() => this.#lookAtEnds()),
      ...options.groups.map((group) => this.#again(() => this.#lookAtGroup(group))),
    ]);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#over;
    await this.#kafka.close();
  }

  /** Polls until stopped. Errors are ignored because the load clients already detect outages. */
  async #again(look: () => Promise<void>): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await look().catch(() => {});
      await delay(EVERY_MS);
    }
  }

  async #lookAtEnds(): Promise<void> {
    const { topics, partitions, history } = this.#options;
    const queries = topics.flatMap((topic) =>
      Array.from({ length: partitions }, (_, partition) => ({ topic, partition, at: 'latest' as const })),
    );
    const asked = Date.now();
    const options = { isolation: 'read_uncommitted', timeout: TIMEOUT_MS } as const;
    await listOffsetsOnce(this.#kafka.cluster, queries, options, (answers) => {
      for (const { topic, partition, offset } of answers.values()) {
        this.sights += 1;
        history.sawHighWatermark(`${topic}-${partition}`, { asked, told: Date.now(), value: offset });
      }
    });
  }

  async #lookAtGroup(group: string): Promise<void> {
    const { topics, partitions, history } = this.#options;
    const asked = Date.now();
    const committed = await this.#kafka.admin.groups.committed(group, { timeout: TIMEOUT_MS });
    const told = Date.now();
    for (const topic of topics) {
      for (let partition = 0; partition < partitions; partition++) {
        // A missing partition has no committed offset. Treat it as 0, so that a lost commit shows as a
        // decrease.
        const value =
          committed.find((one) => one.topic === topic && one.partition === partition)?.offset ?? 0;
        this.sights += 1;
        history.sawCommitted(group, `${topic}-${partition}`, { asked, told, value });
      }
    }
  }
}
