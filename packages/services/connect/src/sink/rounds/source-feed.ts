// Follows the offsets topic for a replica's sink. A source commits its offsets there with its records, so
// they say where its transactions end. This also finds the partitions that no such source writes.
//
// Invariant: a record counts as foreign only after the offsets topic has been read beyond its commit.

import { KafkaError, type Kafka } from '@moldau/client';
import { isObject } from '@moldau/schemas/data/json';
import { RetriableError } from '../../api/connector.ts';
import type { CommitReader, PartitionEnd, SourceUpdate } from '../../api/round-api.ts';
import { rejectDrill } from '../../runtime/cluster-recovery.ts';
import type { OffsetsTopic } from '../../source/source-offsets.ts';
import { NotOwnerError } from '../../toolkit/not-owner-error.ts';
import { errorMessage, isRejection, retry, type RetryOptions } from '../../toolkit/retry.ts';

export interface SourceFeedOptions {
  readonly kafka: Kafka;
  readonly offsets: () => Promise<OffsetsTopic>;
  readonly read: CommitReader;
  readonly retryOptions: RetryOptions;
  readonly signal: AbortSignal;
}

interface UnreachableEnds {
  readonly ends: readonly PartitionEnd[];
  readonly ownerEpoch: number | undefined;
}

export class SourceFeed {
  /** Why the sink may not read the offsets topic. Every record is then foreign. */
  denial: string | undefined;
  readonly #options: SourceFeedOptions;
  #opened: Promise<OffsetsTopic | undefined> | undefined;

  constructor(options: SourceFeedOptions) {
    this.#options = options;
  }

  /** Reports the stored offsets, and then each change, until the signal is aborted. */
  start(onUpdate: (update: SourceUpdate) => void): void {
    const { offsets, read, signal } = this.#options;
    this.#opened = this.#retry(offsets).then((opened) => {
      opened?.store.watch((connector, partition, offset) => {
        const update = read(connector, partition, isObject(offset) ? offset : undefined);
        if (update !== undefined) onUpdate(update);
      }, signal);
      return opened;
    });
    // `catchUp` reports the failure.
    this.#opened.catch(() => {});
  }

  /** Resolves when every commit before this call has been reported. */
  async catchUp(): Promise<void> {
    const opened = await this.#opened;
    if (opened !== undefined) await this.#retry(() => opened.topic.readToEnd());
  }

  /**
   * Returns the ends that the sink cannot read up to, as after the deletion of their topic, if there are any.
   * It has then caught up. Its requests also make the consumer notice a new topic.
   */
  async findUnreachable(ends: readonly PartitionEnd[]): Promise<UnreachableEnds | undefined> {
    const { kafka, signal } = this.#options;
    try {
      const topics = [...new Set(ends.map(({ topic }) => topic))];
      const existing = new Map<string, number>();
      for (const topic of topics) existing.set(topic, await this.#countPartitions(topic));
      const present = ends.filter(({ topic, partition }) => partition < existing.get(topic)!);
      const specs = present.map(({ topic, partition }) => ({ topic, partition, at: 'latest' as const }));
      const results = [...(await kafka.admin.offsets.list(specs, { signal }))];
      const reachable = new Set(
        present.filter(({ end }, index) => (results[index]!.value?.offset ?? end) >= end),
      );
      if (reachable.size === ends.length) return undefined;
      await this.catchUp();
      const ownerEpoch = await rejectDrill(kafka, { signal });
      return { ends: ends.filter((end) => !reachable.has(end)), ownerEpoch };
    } catch (error) {
      // The consumer reports an outage, and the writers a drill.
      if (error instanceof KafkaError || error instanceof NotOwnerError) return undefined;
      throw error;
    }
  }

  /** A pattern does not match a topic that the sink may not describe. */
  async #countPartitions(topic: string): Promise<number> {
    const { kafka, signal } = this.#options;
    try {
      const found = await kafka.cluster.topics([topic], { signal, allowMissing: true });
      return found.get(topic)?.partitions.length ?? 0;
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED') return 0;
      throw error;
    }
  }

  async #retry<T>(read: () => Promise<T>): Promise<T | undefined> {
    const { retryOptions, signal } = this.#options;
    // The limits on retries are meant for the destination.
    return await retry({ ...retryOptions, timeoutMs: -1, maxRetries: Infinity }, signal, () =>
      read().catch((cause: unknown) => {
        if (!(cause instanceof KafkaError)) throw cause;
        if (!isRejection(cause))
          throw new RetriableError(`Cannot read the offsets of the sources: ${errorMessage(cause)}`, {
            cause,
          });
        this.denial = errorMessage(cause);
        return undefined;
      }),
    );
  }
}
