// Commits processed offsets: periodically, on request, before revocation and on close.
//
// Invariants:
// - Commits are serialized, so an earlier commit never overwrites a later one.
// - Only processed offsets of assigned partitions are committed, unless the caller passes explicit offsets to
//   `commit()`.
// - If a commit of processed offsets fails, the next such commit includes those partitions again.
// - If an auto-commit fails, the error appears in the consumer's `status`. If an explicit commit fails, its
//   promise rejects.

import { Mutex } from '@moldau/primitives';
import { uuidEquals } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster } from '../cluster/cluster.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import type { OffsetToCommit } from './membership.ts';
import type { OffsetStore } from './group/offset-store.ts';

export interface CommitterOptions {
  readonly cluster: Cluster;
  readonly offsetStore: OffsetStore | undefined;
  /** Auto-commit interval in ms, or undefined if it is disabled. */
  readonly interval: number | undefined;
  readonly partitions: ReadonlyMap<string, AssignedPartition>;
  /**
   * Called before a commit, so that the application's `for await` loops report how far they have processed.
   */
  readonly reportProgress: () => void;
}

export class Committer {
  readonly #options: CommitterOptions;
  #timer: Timer | undefined;
  readonly #commits = new Mutex();
  /** Number of callers that have suspended auto-commit. */
  #suspendCount = 0;
  /** A promise that resolves when auto-commit resumes. Undefined while auto-commit is not suspended. */
  #resumed: PromiseWithResolvers<void> | undefined;
  /** The error of the last auto-commit, or undefined if it succeeded. */
  lastError: KafkaError | undefined;

  constructor(options: CommitterOptions) {
    this.#options = options;
  }

  /** Starts periodic commits. */
  start(): void {
    const { cluster, interval, offsetStore } = this.#options;
    if (interval === undefined || offsetStore === undefined) return;
    this.#timer = cluster.clock.setTimer(interval, () => {
      const committed = this.#suspendCount > 0 ? Promise.resolve() : this.commitProcessed(undefined);
      committed
        .then(() => (this.lastError = undefined))
        .catch((error: unknown) => (this.lastError = error as KafkaError))
        .finally(() => {
          if (this.#timer !== undefined) this.start();
        });
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  get autoCommitActive(): boolean {
    const { interval, offsetStore } = this.#options;
    return interval !== undefined && offsetStore !== undefined && this.#suspendCount === 0;
  }

  /** Suspends auto-commit until the returned function is called. Waits for any in-flight commit. */
  async suspend(): Promise<() => void> {
    this.#suspendCount++;
    this.#resumed ??= Promise.withResolvers<void>();
    await this.#commits.idle();
    let released = false;
    return () => {
      if (!released) this.#suspendCount--;
      released = true;
      if (this.#suspendCount > 0) return;
      this.#resumed?.resolve();
      this.#resumed = undefined;
    };
  }

  /** A promise that resolves when auto-commit resumes. Undefined while auto-commit is not suspended. */
  get resumed(): Promise<void> | undefined {
    return this.#resumed?.promise;
  }

  /**
   * Commits the processed offsets of the partitions in `only`, or of all assigned partitions if it is
   * undefined.
   * @throws KafkaError
   */
  commitProcessed(only: readonly AssignedPartition[] | undefined, signal?: AbortSignal): Promise<void> {
    return this.#commits.run(async () => {
      this.#options.reportProgress();
      const offsets: OffsetToCommit[] = [];
      const included: AssignedPartition[] = [];
      for (const partition of only ?? this.#options.partitions.values()) {
        const offsetToCommit = partition.toCommit;
        if (offsetToCommit === undefined || !this.#topicStillExists(partition)) continue;
        offsets.push({ topic: partition.topic, partition: partition.partition, ...offsetToCommit });
        included.push(partition);
      }
      if (offsets.length === 0) return;
      await this.#send(offsets, signal);
      for (const [index, partition] of included.entries()) partition.markCommitted(offsets[index]!.offset);
    });
  }

  /**
   * Commits the given offsets.
   *
   * @throws KafkaError
   */
  commit(offsets: readonly OffsetToCommit[], signal?: AbortSignal): Promise<void> {
    return this.#commits.run(() => this.#send(offsets, signal));
  }

  async #send(offsets: readonly OffsetToCommit[], signal: AbortSignal | undefined): Promise<void> {
    const store = this.#options.offsetStore;
    if (store === undefined) {
      throw clientError('INVALID_STATE', 'a consumer without a group cannot commit offsets', {
        hint: 'Set the `group` option.',
      });
    }
    await store.commit(offsets, signal);
  }

  /**
   * Returns false if the partition's topic was deleted or recreated. The partition's offset must not be
   * committed then. It could apply to the recreated topic, and the group would skip that topic's first
   * records.
   */
  #topicStillExists({ topic, topicId }: AssignedPartition): boolean {
    if (topicId === undefined) return true;
    const known = this.#options.cluster.image.topics.get(topic);
    return known !== undefined && uuidEquals(known.id, topicId);
  }
}
