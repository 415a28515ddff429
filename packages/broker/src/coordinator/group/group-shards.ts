// Holds one shard for each partition of `__consumer_offsets` that this broker leads, and routes each group to
// its shard.
import type { Clock, Random } from '@moldau/runtime';
import { CoordinatorError } from '../coordinator-error.ts';
import type { CoordinatorLog } from '../coordinator-log.ts';
import { coordinatorPartition } from '../coordinator-partition.ts';
import { CoordinatorShard } from '../coordinator-shard.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import type { TopicCatalog } from './commit-partitions.ts';
import type { GroupSettings } from './group-settings.ts';
import type { MemberMemory } from './member-memory.ts';
import { GroupState } from './group-state.ts';
import type { GroupChange, GroupDecision } from './group-state.ts';

type GroupShard = CoordinatorShard<GroupChange, GroupState>;

export interface GroupShardsOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: GroupSettings;
  readonly topics: TopicCatalog;
  /** Returns the partition count of `__consumer_offsets`, which is known only once the topic is created. */
  partitions(): number;
  /** Called for failures that belong to no request, such as a failed write for a timeout. */
  readonly onError: (error: unknown) => void;
}

/** A decision on the state of one shard. */
export type Decide = (state: GroupState, context: DecisionContext) => GroupDecision;

export class GroupShards {
  readonly settings: GroupSettings;
  readonly #options: GroupShardsOptions;
  readonly #shards = new Map<number, { readonly epoch: number; readonly shard: GroupShard }>();

  constructor(options: GroupShardsOptions) {
    this.#options = options;
    this.settings = options.settings;
  }

  /** Returns the group's partition of `__consumer_offsets`. */
  partitionFor(groupId: string): number {
    return coordinatorPartition(groupId, this.#options.partitions());
  }

  /**
   * Loads the partition for leader epoch `epoch`. Meanwhile, requests may fail with
   * COORDINATOR_LOAD_IN_PROGRESS.
   */
  async lead(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    const before = this.#shards.get(partition);
    if (before !== undefined) {
      if (before.epoch >= epoch) return;
      before.shard.close();
    }
    const { clock, random, settings, topics, onError } = this.#options;
    const { maxPendingRequests, retryDelayMs, loadPatienceMs } = settings;
    const shard: GroupShard = new CoordinatorShard(
      { log, clock, random, maxPendingRequests, retryDelayMs, loadPatienceMs, onError },
      (undo) =>
        new GroupState(settings, undo, {
          topics,
          storedInAll: () => this.#storedBytes(),
          membersInAll: () => this.#memberMemory(),
        }),
    );
    this.#shards.set(partition, { epoch, shard });
    await shard.load();
  }

  /** Unloads a partition that this broker no longer leads. */
  resign(partition: number): void {
    this.#shards.get(partition)?.shard.close();
    this.#shards.delete(partition);
  }

  /**
   * Returns the latest state of the group's shard, which may not be durable. Use it only to plan a request,
   * never to build a response.
   * @throws CoordinatorError if this broker is not the group's coordinator or is still loading
   */
  stateOf(groupId: string): GroupState {
    const partition = this.partitionFor(groupId);
    const shard = this.#shards.get(partition)?.shard;
    if (shard === undefined) throw notLed(partition);
    shard.assertActive();
    return shard.state;
  }

  #storedBytes(): number {
    let bytes = 0;
    for (const { shard } of this.#shards.values()) bytes += shard.state.storedBytes;
    return bytes;
  }

  #memberMemory(): MemberMemory {
    const held = { members: 0, bytes: 0 };
    for (const { shard } of this.#shards.values()) {
      const { memberMemory } = shard.state;
      held.members += memberMemory.members;
      held.bytes += memberMemory.bytes;
    }
    return held;
  }

  /**
   * Runs a decision on the group's shard. Rejects with a CoordinatorError if the shard cannot complete it.
   */
  decide<Answer>(groupId: string, decide: Decide): Promise<Answer> {
    return this.decideIn(this.partitionFor(groupId), decide);
  }

  /**
   * Runs a decision on the partition's shard. Rejects with a CoordinatorError if the shard cannot complete
   * it.
   */
  decideIn<Answer>(partition: number, decide: Decide): Promise<Answer> {
    const held = this.#shards.get(partition);
    if (held !== undefined) return held.shard.request<Answer>(decide);
    return Promise.reject(notLed(partition));
  }

  /** Runs the same decision on every shard. */
  decideInAll<Answer>(decide: Decide): Promise<PromiseSettledResult<Answer>[]> {
    return Promise.allSettled([...this.#shards.values()].map(({ shard }) => shard.request<Answer>(decide)));
  }

  /** Groups the distinct group IDs by partition. */
  byPartition(groupIds: Iterable<string>): Map<number, string[]> {
    return Map.groupBy(new Set(groupIds), (groupId) => this.partitionFor(groupId));
  }

  close(): void {
    for (const partition of this.#shards.keys()) this.resign(partition);
  }
}

const notLed = (partition: number): CoordinatorError =>
  new CoordinatorError(
    'NOT_COORDINATOR',
    `this broker does not lead partition ${partition} of __consumer_offsets`,
  );
