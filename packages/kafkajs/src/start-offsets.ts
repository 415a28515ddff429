// Commits the start offsets of partitions that have no committed offset, before any record is processed.
// Otherwise the next member would start at the latest offset, and skip records that failed or arrived while
// no member was running.
//
// Invariant: a start offset is recorded only for a partition that has no resolved offset.

import { setTimeout as sleep } from 'node:timers/promises';

import type { BytesConsumer } from './consumer-surroundings.ts';
import type { OffsetLedger } from './offset-ledger.ts';
import type { TopicPartition } from './offsets.ts';

const LOOK = 50;

const keyOf = ({ topic, partition }: TopicPartition): string => `${topic}:${partition}`;

export class StartOffsets {
  readonly #consumer: BytesConsumer;
  readonly #ledger: OffsetLedger;
  readonly #commit: () => Promise<void>;
  /** The first fetched offset of each partition. */
  readonly #firstOffsets = new Map<string, number>();

  constructor(consumer: BytesConsumer, ledger: OffsetLedger, commit: () => Promise<void>) {
    this.#consumer = consumer;
    this.#ledger = ledger;
    this.#commit = commit;
  }

  taken(at: TopicPartition, offset: number): void {
    const key = keyOf(at);
    if (!this.#firstOffsets.has(key)) this.#firstOffsets.set(key, offset);
  }

  /** Called after a revocation or a seek. */
  forget(partitions: readonly TopicPartition[]): void {
    for (const at of partitions) this.#firstOffsets.delete(keyOf(at));
  }

  /**
   * Commits the start offset of each partition that has none, as soon as its position is known. @throws
   * KafkaError if the committed offsets cannot be fetched
   */
  async keep(partitions: readonly TopicPartition[], signal: AbortSignal): Promise<void> {
    const committed = await this.#consumer.committed(partitions, { signal });
    const known = new Set(committed.map(keyOf));
    let open = partitions.filter((at) => !known.has(keyOf(at)));
    while (open.length > 0 && !signal.aborted) {
      const found = open.filter((at) => this.#isFound(at));
      if (found.length > 0) await this.#commit();
      open = open.filter((at) => !found.includes(at));
      if (open.length > 0) await sleep(LOOK);
    }
  }

  /**
   * Records the partition's start offset if it is known. Returns true if it did, or if none is needed any
   * more.
   */
  #isFound(at: TopicPartition): boolean {
    const key = keyOf(at);
    if (!this.#consumer.assignment.some((own) => keyOf(own) === key) || this.#ledger.has(at)) return true;
    const start = this.#firstOffsets.get(key) ?? this.#consumer.position(at);
    if (start === undefined) return false;
    this.#ledger.resolve(at, start, 0);
    return true;
  }
}
