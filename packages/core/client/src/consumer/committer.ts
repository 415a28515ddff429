// Commits processed offsets: periodically, on request, before revocation and on close.
//
// The coordinator deletes an offset `offsets.retention.minutes` after its last commit, as soon as no member
// subscribes to the topic. The Committer therefore renews unchanged offsets by repeating their last commit.
// The Java client gets the same effect from auto-committing every position, and has none without auto-commit.
//
// The transactions of this process announce their offsets, but not their outcome. Those of another thread or
// library announce nothing. Without auto-commit, the Committer therefore cannot know the group's offset after
// an announcement, a seek or the delivery of a later record. It then reads that offset from the coordinator
// every few hours, and repeats it if it has not changed in the meantime.
//
// Invariants:
// - Commits are serialized, so an earlier commit never overwrites a later one.
// - Only processed offsets of assigned partitions are committed, unless the caller passes explicit offsets to
//   `commit()`.
// - If a commit of processed offsets fails, the next such commit includes those partitions again.
// - If an auto-commit fails, the error appears in the consumer's `status`. If an explicit commit fails, its
//   promise rejects.
// - A transaction of this process sends its offsets only when no renewal is in flight. No further renewal is
//   sent until the offset is known again.
// - Without auto-commit, a partition delivers no record while its renewal is in flight. No renewal
//   starts within OFFSET_READ_INTERVAL_MS after the delivery of the first uncommitted record. Any producer
//   has that long to send the offset.

import { Mutex, partitionKey } from '@moldau/primitives';
import { isTopicRecreated } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster } from '../cluster/cluster.ts';
import { onOffsetsAnnounced } from '../cluster/offset-announcements.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import type { OffsetToCommit } from './membership.ts';
import type { OffsetStore } from './group/offset-store.ts';
import { Renewal } from './renewal.ts';

export interface CommitterOptions {
  readonly cluster: Cluster;
  /** Undefined if the consumer has no group. */
  readonly group: { readonly id: string; readonly offsets: OffsetStore } | undefined;
  /** Whether the consumer is a group member, so that no other consumer commits its partitions. */
  readonly isMember: boolean;
  /** Auto-commit interval in ms, or undefined if it is disabled. */
  readonly interval: number | undefined;
  readonly partitions: ReadonlyMap<string, AssignedPartition>;
  /**
   * Called before a commit, so that the application's `for await` loops report how far they have processed.
   */
  readonly reportProgress: () => void;
  /** Called when a renewal no longer holds back the partition's records. */
  readonly onReleased: (partition: AssignedPartition) => void;
}

/** The age at which a commit is repeated. It is the lowest value of `offsets.retention.minutes`, halved. */
const RENEWAL_AGE_MS = 30_000;
/** How often to look for offsets to renew if auto-commit is disabled. */
const RENEWAL_CHECK_MS = 5_000;
/** How often to read the offsets that a transaction may have changed. They get at most three times as old. */
const OFFSET_READ_INTERVAL_MS = 6 * 3_600_000;

export class Committer {
  readonly #options: CommitterOptions;
  #timer: Timer | undefined;
  readonly #commits = new Mutex();
  /** Number of callers that have suspended auto-commit. */
  #suspendCount = 0;
  /** Whether only auto-commit has been in charge of the offsets, so that no transaction commits them. */
  #onlyAutoCommits: boolean;
  /** Monotonic time at which the offsets that a transaction may have changed were last read, in ms. */
  #readAt: number;
  /** The offsets that were read then, and how far each partition had been delivered. */
  readonly #readOffsets = new WeakMap<AssignedPartition, { offset: number; deliveredEnd: number }>();
  /** The partitions for which a transaction of this process has announced an offset. */
  readonly #announced = new WeakSet<AssignedPartition>();
  #stopListening: (() => void) | undefined;
  /** A promise that resolves when auto-commit resumes. Undefined while auto-commit is not suspended. */
  #resumed: PromiseWithResolvers<void> | undefined;
  /** The error of the last auto-commit, or undefined if it succeeded. */
  lastError: KafkaError | undefined;

  constructor(options: CommitterOptions) {
    this.#options = options;
    this.#onlyAutoCommits = options.interval !== undefined;
    this.#readAt = options.cluster.clock.monotonic();
  }

  /** Starts periodic commits and renewals. */
  start(): void {
    const { cluster, group } = this.#options;
    if (group === undefined) return;
    this.#stopListening = onOffsetsAnnounced(cluster, group.id, (offsets) => this.#onAnnounced(offsets));
    this.#schedule();
  }

  #schedule(): void {
    const { cluster, interval } = this.#options;
    this.#timer = cluster.clock.setTimer(interval ?? RENEWAL_CHECK_MS, () => {
      const committed = this.autoCommitActive ? this.commitProcessed(undefined) : Promise.resolve();
      committed
        .then(() => this.renew())
        .then(() => (this.lastError = undefined))
        .catch((error: unknown) => (this.lastError = error as KafkaError))
        .finally(() => {
          if (this.#timer !== undefined) this.#schedule();
        });
    });
  }

  /** Stops periodic commits and renewals. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Stops listening for transactions. Call this after the last renewal. */
  close(): void {
    this.#stopListening?.();
  }

  get autoCommitActive(): boolean {
    const { interval, group } = this.#options;
    return interval !== undefined && group !== undefined && this.#suspendCount === 0;
  }

  /** Suspends auto-commit until the returned function is called. Waits for any in-flight commit. */
  async suspend(): Promise<() => void> {
    this.#suspendCount++;
    this.#onlyAutoCommits = false;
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
  commitProcessed(
    only: readonly AssignedPartition[] | undefined,
    signal?: AbortSignal,
    timeout?: number,
  ): Promise<void> {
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
      await this.#send(offsets, signal, timeout);
      for (const [index, partition] of included.entries()) partition.markCommitted(offsets[index]!.offset);
    });
  }

  /**
   * Commits the given offsets.
   *
   * @throws KafkaError
   */
  commit(offsets: readonly OffsetToCommit[], signal?: AbortSignal, timeout?: number): Promise<void> {
    // The topic might be recreated while the commit is queued or retried.
    const withIds = offsets.map((offset) => {
      const topicId = this.#options.partitions.get(partitionKey(offset))?.topicId;
      return topicId === undefined ? offset : { ...offset, topicId };
    });
    return this.#commits.run(() => this.#send(withIds, signal, timeout));
  }

  /**
   * Repeats the commits that would otherwise expire.
   *
   * @throws KafkaError
   */
  renew(): Promise<void> {
    return this.#commits.run(async () => {
      const now = this.#options.cluster.clock.monotonic();
      const due = this.#renewable().filter(
        (assigned) => this.#knowsOffset(assigned) && now - assigned.lastCommit!.at >= RENEWAL_AGE_MS,
      );
      const offsets = due.map(({ topic, partition, lastCommit }) => {
        const { offset, leaderEpoch, metadata = '' } = lastCommit!;
        return { topic, partition, offset, leaderEpoch, metadata };
      });
      await this.#sendRenewal(due, (renewal) => this.#send(offsets, undefined, undefined, renewal));
      if (now - this.#readAt < OFFSET_READ_INTERVAL_MS) return;
      this.#readAt = now;
      await this.#renewUnknown();
    });
  }

  /**
   * Renews the offsets at which these partitions have just started. Without auto-commit, the first delivery
   * makes these offsets unknown for hours, and the consumer might not run that long.
   */
  renewStartOffsets(partitions: readonly AssignedPartition[]): void {
    if (this.#onlyAutoCommits || this.#timer === undefined) return;
    const isNew = (assigned: AssignedPartition): boolean =>
      assigned.lastCommit?.at === -Infinity && this.#knowsOffset(assigned);
    // The periodic renewal reports an error that persists.
    if (partitions.some(isNew)) this.renew().catch(() => {});
  }

  #onAnnounced(offsets: readonly TopicPartition[]): Promise<unknown> | undefined {
    let inFlight: Promise<void> | undefined;
    for (const offset of offsets) {
      const assigned = this.#options.partitions.get(partitionKey(offset));
      if (assigned === undefined) continue;
      this.#announced.add(assigned);
      this.#readOffsets.delete(assigned);
      assigned.lastCommit = undefined;
      assigned.renewal?.cancel();
      // Renewals are serialized, so at most one is in flight.
      inFlight ??= assigned.renewal?.inFlight;
    }
    return inFlight;
  }

  /** Runs a renewal for these partitions, if there are any. */
  async #sendRenewal(
    partitions: readonly AssignedPartition[],
    send: (renewal: Renewal) => Promise<void>,
  ): Promise<void> {
    if (partitions.length === 0) return;
    const renewal = new Renewal({
      clock: this.#options.cluster.clock,
      holdsDelivery: !this.#onlyAutoCommits,
      isOwned: () => !partitions.some(({ closed }) => closed),
      onReleased: () => partitions.forEach(this.#options.onReleased),
    });
    for (const assigned of partitions) assigned.renewal = renewal;
    try {
      await send(renewal);
    } catch (error) {
      if (!renewal.isObsolete) throw error;
    } finally {
      for (const assigned of partitions) assigned.renewal = undefined;
      renewal.release();
    }
  }

  #renewable(): AssignedPartition[] {
    const { partitions, isMember, interval } = this.#options;
    return [...partitions.values()].filter((assigned) => {
      if (assigned.revoking || !this.#topicStillExists(assigned)) return false;
      // Without auto-commit, a non-member might only be reading the offsets of other consumers.
      const hasCommitted =
        this.#announced.has(assigned) || (assigned.lastCommit?.at ?? -Infinity) > -Infinity;
      return isMember || interval !== undefined || hasCommitted;
    });
  }

  /** Whether the partition has a `lastCommit` that no transaction of the application can have replaced. */
  #knowsOffset(assigned: AssignedPartition): boolean {
    const { lastCommit, deliveredEnd } = assigned;
    if (lastCommit === undefined) return false;
    // The coordinator may have responded to the lookup before it received the announced offset.
    if (lastCommit.at === -Infinity && this.#announced.has(assigned)) return false;
    return this.#onlyAutoCommits || deliveredEnd <= lastCommit.offset;
  }

  /**
   * Reads the offsets that a transaction may have changed. Repeats those that have not changed since the
   * previous call, unless the first uncommitted record has been delivered in the meantime.
   */
  async #renewUnknown(): Promise<void> {
    const { group, partitions } = this.#options;
    const unknown = this.#renewable().filter((assigned) => !this.#knowsOffset(assigned));
    if (group === undefined || unknown.length === 0) return;
    const versions = new Map(unknown.map((assigned) => [assigned, assigned.positionVersion]));
    // The result omits a partition for which an open transaction has an offset.
    const { found } = await group.offsets.tryFetchCommitted(unknown);
    const unchanged = new Map<AssignedPartition, OffsetToCommit>();
    for (const committed of found) {
      const assigned = partitions.get(partitionKey(committed));
      if (assigned === undefined || !this.#topicStillExists(assigned)) continue;
      const { offset } = committed;
      const { deliveredEnd, positionVersion } = assigned;
      const previous = this.#readOffsets.get(assigned);
      this.#readOffsets.set(assigned, { offset, deliveredEnd });
      if (previous?.offset !== offset || versions.get(assigned) !== positionVersion) continue;
      if (previous.deliveredEnd === deliveredEnd || previous.deliveredEnd > offset)
        unchanged.set(assigned, committed);
    }
    // A later attempt could overwrite an unannounced offset, so a timeout of 0 allows only one.
    await this.#sendRenewal([...unchanged.keys()], (renewal) =>
      group.offsets.commit([...unchanged.values()], undefined, 0, renewal),
    );
  }

  async #send(
    offsets: readonly OffsetToCommit[],
    signal: AbortSignal | undefined,
    timeout?: number,
    renewal?: Renewal,
  ): Promise<void> {
    const store = this.#options.group?.offsets;
    if (store === undefined) {
      throw clientError('INVALID_STATE', 'a consumer without a group cannot commit offsets', {
        hint: 'Set the `group` option.',
      });
    }
    const { cluster, partitions } = this.#options;
    const assigned = offsets.map(({ topic, partition }) =>
      partitions.get(partitionKey({ topic, partition })),
    );
    const topicIds = assigned.map((partition) => partition?.topicId);
    const previous = assigned.map((partition) => partition?.lastCommit);
    await store.commit(offsets, signal, timeout, renewal);
    const at = cluster.clock.monotonic();
    for (const [index, partition] of assigned.entries()) {
      // Meanwhile, a transaction may have committed a later offset, or the topic may have been recreated.
      if (partition === undefined || partition.lastCommit !== previous[index]) continue;
      if (!isTopicRecreated(topicIds[index], partition.topicId))
        partition.lastCommit = { ...offsets[index]!, at };
    }
  }

  /**
   * Returns false if the partition's topic was deleted or recreated. The partition's offset must not be
   * committed then. It could apply to the recreated topic, and the group would skip that topic's first
   * records.
   */
  #topicStillExists({ topic, topicId }: AssignedPartition): boolean {
    if (topicId === undefined) return true;
    const known = this.#options.cluster.image.topics.get(topic);
    return known !== undefined && !isTopicRecreated(topicId, known.id);
  }
}
