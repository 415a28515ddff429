// Tracks the consumer's assigned partitions and handles their assignment, revocation and loss.
//
//   assigned ──> find position ──> fetch ──revoke──> wait for processing ──> commit ──> removed
//                                    └──────lost──────────────────────────────────────> removed
//
// Invariants:
// - A partition delivers no records once its revocation has started.
// - A revoked partition's offset is committed after processing has ended, and before the group learns that
//   the partition is released.
// - Nothing is committed for a lost partition.
// - Every rebalance listener is called even if others fail, and every error is reported.
// - Nothing is committed if a `revoked` listener fails or times out, because the listener might not have
//   finished storing the results of processing.

import { partitionKey } from '@moldau/primitives';
import { isTopicRecreated, isZeroUuid } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import { waitAtMost } from '../cluster/close-options.ts';
import type { Cluster, ClusterImage, TopicInfo } from '../cluster/cluster.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import { AssignedPartition } from './assigned-partition.ts';
import type { RebalanceListener } from './consumer-options.ts';
import type { ByteBudget } from './fetch/byte-budget.ts';
import type { RecordSerdes } from './fetch/partition-buffer.ts';

/**
 * The fraction of the remaining rebalance time that is reserved for committing and rejoining.
 * `MAX_RESERVED_MS` caps the reserved time.
 */
const RESERVED_FRACTION = 0.1;
const MAX_RESERVED_MS = 5_000;

export interface SubscriptionStateHooks {
  readonly cluster: Cluster;
  readonly budget: ByteBudget;
  readonly checkCrcs: boolean;
  readonly maxDecompressedSize: number;
  readonly getSerdes: (topic: string) => RecordSerdes;
  /** Called when the partition has more records to read. */
  onReadable(partition: AssignedPartition): void;
  /** Called when partitions are added or removed. */
  onChanged(): void;
  /** Called when the partition's topic was deleted and recreated, which invalidates its position. */
  onTopicRecreated(partition: AssignedPartition): void;
  /**
   * Takes back the records of this partition that a `for await` loop has polled but not yet delivered to the
   * application.
   */
  interrupt(partition: AssignedPartition): void;
  /** Resolves when no record of these partitions is being processed. */
  waitForProcessing(partitions: readonly AssignedPartition[], deadline: AbortSignal): Promise<void>;
  /** Commits the processed offsets if auto-commit is enabled. */
  commit(partitions: readonly AssignedPartition[], signal: AbortSignal): Promise<void>;
  /**
   * Reports an error from a rebalance listener or from another step of a revocation, such as its offset
   * commit.
   */
  onError(error: unknown): void;
}

export class SubscriptionState {
  readonly partitions = new Map<string, AssignedPartition>();
  readonly listeners: RebalanceListeners;
  readonly #hooks: SubscriptionStateHooks;

  constructor(hooks: SubscriptionStateHooks) {
    this.#hooks = hooks;
    this.listeners = new RebalanceListeners(hooks.cluster.clock, (error) => hooks.onError(error));
  }

  get(topicPartition: TopicPartition): AssignedPartition | undefined {
    return this.partitions.get(partitionKey(topicPartition));
  }

  /**
   * Returns the state of an assigned partition.
   *
   * @throws KafkaError INVALID_STATE if the partition is not assigned
   */
  getOrThrow(topicPartition: TopicPartition): AssignedPartition {
    const partition = this.get(topicPartition);
    if (partition !== undefined) return partition;
    throw clientError('INVALID_STATE', 'the partition is not assigned to this consumer', {
      topic: topicPartition.topic,
      partition: topicPartition.partition,
    });
  }

  add(added: readonly TopicPartition[]): AssignedPartition[] {
    const { cluster, budget, checkCrcs, maxDecompressedSize, getSerdes } = this.#hooks;
    const partitions: AssignedPartition[] = [];
    for (const { topic, partition: partitionIndex } of added) {
      if (this.get({ topic, partition: partitionIndex }) !== undefined) continue;
      const partition = new AssignedPartition({
        topic,
        partition: partitionIndex,
        serdes: getSerdes(topic),
        cluster,
        budget,
        checkCrcs,
        maxDecompressedSize,
        onReadable: (state) => this.#hooks.onReadable(state),
        beforeSeek: (state) => this.#hooks.interrupt(state),
      });
      this.#updateTopicId(partition, cluster.image.topics.get(topic));
      this.partitions.set(partition.key, partition);
      partitions.push(partition);
    }
    const topics = [...new Set(partitions.map(({ topic }) => topic))];
    if (topics.length > 0) cluster.topics(topics, { allowMissing: true }).catch(() => {});
    this.#hooks.onChanged();
    this.listeners.assigned(added);
    return partitions;
  }

  /**
   * Revokes partitions. Waits for the records that are being processed, but not beyond `deadline` (monotonic
   * ms).
   */
  async revoke(revoked: readonly TopicPartition[], deadline: number): Promise<void> {
    const partitions = this.#findAssigned(revoked);
    for (const partition of partitions) partition.revoking = true;
    const { clock } = this.#hooks.cluster;
    const timeout = new AbortController();
    const timer = clock.setTimer(Math.max(0, deadline - clock.monotonic()), () => timeout.abort());
    // After the deadline the partitions are released regardless. Uncommitted records are redelivered.
    const onError = (error: unknown): void => {
      if (!timeout.signal.aborted) this.#hooks.onError(error);
    };
    try {
      await this.#hooks.waitForProcessing(partitions, timeout.signal);
      const listenersSucceeded = await this.listeners.revoked(revoked, deadline);
      if (listenersSucceeded && !timeout.signal.aborted) {
        const committed = this.#hooks.commit(partitions, timeout.signal).catch(onError);
        await waitAtMost(clock, deadline - clock.monotonic(), committed);
      }
    } catch (error) {
      onError(error);
    } finally {
      timer.cancel();
      this.#drop(partitions, 'the partition was revoked in a rebalance');
    }
  }

  lost(lost: readonly TopicPartition[]): void {
    this.#drop(
      this.#findAssigned(lost),
      'the partition was lost because the member was fenced or missed a deadline',
    );
    this.listeners.lost(lost);
  }

  /** Removes all partitions without calling rebalance listeners. */
  clear(reason: string): void {
    this.#drop([...this.partitions.values()], reason);
  }

  remove(removed: readonly AssignedPartition[], reason: string): void {
    this.#drop(removed, reason);
  }

  /** Starts position validation for partitions whose leader epoch has increased (KIP-320). */
  onMetadataUpdate(image: ClusterImage): void {
    for (const partition of this.partitions.values()) {
      const topic = image.topics.get(partition.topic);
      if (this.#updateTopicId(partition, topic)) this.#hooks.onTopicRecreated(partition);
      if (partition.state.phase !== 'ready') continue;
      const info = topic?.partitions[partition.partition];
      if (info === undefined || info.leaderEpoch <= partition.leaderEpoch) continue;
      if (partition.leaderEpoch < 0 || partition.offsetEpoch < 0) partition.leaderEpoch = info.leaderEpoch;
      else partition.state = { phase: 'validating' };
      partition.retryAt = 0;
    }
  }

  /**
   * Records the partition's topic id. Returns true if the id changed, which means that the topic was
   * recreated.
   */
  #updateTopicId(partition: AssignedPartition, topic: TopicInfo | undefined): boolean {
    if (topic === undefined || isZeroUuid(topic.id)) return false;
    const before = partition.topicId;
    partition.topicId = topic.id;
    return isTopicRecreated(before, topic.id);
  }

  #findAssigned(partitions: readonly TopicPartition[]): AssignedPartition[] {
    return partitions
      .map((topicPartition) => this.get(topicPartition))
      .filter((partition) => partition !== undefined);
  }

  #drop(partitions: readonly AssignedPartition[], reason: string): void {
    for (const partition of partitions) {
      this.#hooks.interrupt(partition);
      const { topic, partition: partitionIndex } = partition;
      partition.close(clientError('INVALID_STATE', reason, { topic, partition: partitionIndex }));
      // If the partition was assigned again in the meantime, the map holds a new object, which must stay.
      if (this.partitions.get(partition.key) === partition) this.partitions.delete(partition.key);
    }
    if (partitions.length > 0) this.#hooks.onChanged();
  }
}

/**
 * Invokes the application's rebalance listeners.
 *
 * The group waits for `revoked` listeners. The wait ends shortly before the rebalance timeout, so that a hung
 * listener cannot get the member removed from the group.
 */
export class RebalanceListeners {
  readonly #clock: Clock;
  readonly #onError: (error: unknown) => void;
  readonly #listeners = new Set<RebalanceListener>();
  /**
   * Calls of `revoked` listeners that have timed out but are still running, each with its message for the
   * consumer's status.
   */
  readonly #overdue = new Map<object, string>();

  constructor(clock: Clock, onError: (error: unknown) => void) {
    this.#clock = clock;
    this.#onError = onError;
  }

  /** Adds a listener. Returns a function that removes it. */
  add(listener: RebalanceListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  assigned(partitions: readonly TopicPartition[]): void {
    this.#notify((listener) => listener.assigned?.(partitions));
  }

  lost(partitions: readonly TopicPartition[]): void {
    this.#notify((listener) => listener.lost?.(partitions));
  }

  /**
   * Calls the listeners in order, waiting until shortly before `deadline` (monotonic ms). Returns whether all
   * succeeded in time.
   */
  async revoked(partitions: readonly TopicPartition[], deadline: number): Promise<boolean> {
    const remaining = Math.max(0, deadline - this.#clock.monotonic());
    const timeoutMs = remaining - Math.min(remaining * RESERVED_FRACTION, MAX_RESERVED_MS);
    const timeout = new AbortController();
    const timedOut = new Promise<void>((resolve) =>
      timeout.signal.addEventListener('abort', () => resolve()),
    );
    const timer = this.#clock.setTimer(timeoutMs, () => timeout.abort());
    let allSucceeded = true;
    for (const listener of this.#listeners) {
      const call = (async (): Promise<void> => listener.revoked?.(partitions, timeout.signal))();
      let pending = true;
      const settled = call
        .catch((error: unknown) => {
          allSucceeded = false;
          this.#onError(error);
        })
        .finally(() => {
          pending = false;
          this.#overdue.delete(call);
        });
      await Promise.race([settled, timedOut]);
      if (!pending) continue;
      allSucceeded = false;
      this.#overdue.set(call, describeTimeout(partitions, timeoutMs));
    }
    timer.cancel();
    return allSucceeded;
  }

  /**
   * A description of a listener that has timed out and is still running, for the consumer's status. Undefined
   * if there is none.
   */
  get stalled(): string | undefined {
    for (const reason of this.#overdue.values()) return reason;
    return undefined;
  }

  #notify(call: (listener: RebalanceListener) => void): void {
    for (const listener of this.#listeners) {
      try {
        call(listener);
      } catch (error) {
        this.#onError(error);
      }
    }
  }
}

function describeTimeout(partitions: readonly TopicPartition[], timeoutMs: number): string {
  const names = partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(', ');
  return (
    `a \`revoked\` listener of onRebalance did not settle within ${Math.round(timeoutMs)} ms, so ` +
    `the consumer released ${names} without a commit`
  );
}
