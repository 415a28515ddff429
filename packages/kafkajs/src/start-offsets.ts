// Commits the start offsets of partitions that have no committed offset, before any record is processed.
// Otherwise the next member would start at the latest offset, and skip records that failed or arrived while
// no member was running.
//
// Invariant: a start offset is recorded only for a partition that has no resolved offset.

import { setTimeout as sleep } from 'node:timers/promises';

import type { BytesConsumer } from './consumer-surroundings.ts';
import type { OffsetTracker } from './offset-ledger.ts';
import type { TopicPartition } from './offsets.ts';

const POSITION_POLL_INTERVAL_MS = 50;

const partitionKey = ({ topic, partition }: TopicPartition): string => `${topic}:${partition}`;

export class StartOffsetCommitter {
  readonly #consumer: BytesConsumer;
  readonly #tracker: OffsetTracker;
  readonly #commit: () => Promise<void>;
  /** The first fetched offset of each partition. */
  readonly #firstOffsets = new Map<string, number>();

  constructor(consumer: BytesConsumer, tracker: OffsetTracker, commit: () => Promise<void>) {
    this.#consumer = consumer;
    this.#tracker = tracker;
    this.#commit = commit;
  }

  onFetched(at: TopicPartition, offset: number): void {
    const key = partitionKey(at);
    if (!this.#firstOffsets.has(key)) this.#firstOffsets.set(key, offset);
  }

  /** Called after a revocation or a seek. */
  remove(partitions: readonly TopicPartition[]): void {
    for (const at of partitions) this.#firstOffsets.delete(partitionKey(at));
  }

  /**
   * Commits the start offset of each partition that has none, as soon as its position is known. @throws
   * KafkaError if the committed offsets cannot be fetched
   */
  async commitStartOffsets(partitions: readonly TopicPartition[], signal: AbortSignal): Promise<void> {
    const committed = await this.#consumer.committed(partitions, { signal });
    const known = new Set(committed.map(partitionKey));
    let pending = partitions.filter((at) => !known.has(partitionKey(at)));
    while (pending.length > 0 && !signal.aborted) {
      const found = pending.filter((at) => this.#tryResolve(at));
      if (found.length > 0) await this.#commit();
      pending = pending.filter((at) => !found.includes(at));
      if (pending.length > 0) await sleep(POSITION_POLL_INTERVAL_MS);
    }
  }

  /**
   * Records the partition's start offset if it is known. Returns true if it did, or if none is needed any
   * more.
   */
  #tryResolve(at: TopicPartition): boolean {
    const key = partitionKey(at);
    if (!this.#consumer.assignment.some((assigned) => partitionKey(assigned) === key) || this.#tracker.has(at)) return true;
    const start = this.#firstOffsets.get(key) ?? this.#consumer.position(at);
    if (start === undefined) return false;
    this.#tracker.resolve(at, start, 0);
    return true;
  }
}
