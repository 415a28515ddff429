// Tracks the consumer's assigned partitions and handles their assignment, revocation and loss.
//
//   assigned ──> find position ──> fetch ──revoke──> wait for processing ──> commit ──> removed
//                                    └──────lost──────────────────────────────────────> removed
//
// Invariants:
// - A partition delivers no records once its revocation has started.
// - Its offsets are committed after processing has ended and before the group learns that it is released.
// - Nothing is committed for a lost partition.

import { isZeroUuid, uuidEquals } from '@moldau/protocol';

import { waitAtMost } from '../cluster/close-options.ts';
import type { Cluster, ClusterImage, TopicInfo } from '../cluster/cluster.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import { AssignedPartition, partitionKey } from './assigned-partition.ts';
import type { RecordSerdes } from './fetch/partition-buffer.ts';
import type { ByteBudget } from './fetch/byte-budget.ts';
import { RebalanceListeners } from './rebalance-listeners.ts';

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
  /** Makes loops return their undelivered records of this partition. */
  interrupt(partition: AssignedPartition): void;
  /** Resolves when no record of these partitions is being processed. */
  waitForProcessing(partitions: readonly AssignedPartition[], deadline: AbortSignal): Promise<void>;
  /** Commits the processed offsets if auto-commit is enabled. */
  commit(partitions: readonly AssignedPartition[], signal: AbortSignal): Promise<void>;
  /** Reports an error from a rebalance listener or from the commit. */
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
    return this.partitions.get(partitionKey(topicPartition.topic, topicPartition.partition));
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
    for (const { topic, partition: number } of added) {
      if (this.get({ topic, partition: number }) !== undefined) continue;
      const partition = new AssignedPartition({
        topic,
        partition: number,
        serdes: getSerdes(topic),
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

  /** Revokes partitions. Records in progress may finish until `deadline` (monotonic ms). */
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
   * Records the partition's topic id. Returns true if it changed, which means that the topic was recreated.
   */
  #updateTopicId(partition: AssignedPartition, topic: TopicInfo | undefined): boolean {
    if (topic === undefined || isZeroUuid(topic.id)) return false;
    const before = partition.topicId;
    partition.topicId = topic.id;
    return before !== undefined && !uuidEquals(before, topic.id);
  }

  #findAssigned(partitions: readonly TopicPartition[]): AssignedPartition[] {
    return partitions.map((topicPartition) => this.get(topicPartition)).filter((partition) => partition !== undefined);
  }

  #drop(partitions: readonly AssignedPartition[], reason: string): void {
    for (const partition of partitions) {
      this.#hooks.interrupt(partition);
      const { topic, partition: number } = partition;
      partition.close(clientError('INVALID_STATE', reason, { topic, partition: number }));
      // The partition may have been reassigned in the meantime as a new object.
      if (this.partitions.get(partition.key) === partition) this.partitions.delete(partition.key);
    }
    if (partitions.length > 0) this.#hooks.onChanged();
  }
}
