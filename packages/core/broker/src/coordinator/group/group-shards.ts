// Holds one shard for each partition of `__consumer_offsets` that this broker leads, and routes each group to
// its shard. A shard is the in-memory state of one such partition, together with the runtime that writes its
// records.
import { ErrorCode } from '@moldau/protocol';
import type { Clock, Random } from '@moldau/runtime';
import { toKafkaError } from '../runtime/coordinator-error.ts';
import type { CoordinatorLog } from '../runtime/coordinator-log.ts';
import { coordinatorPartition } from '../runtime/coordinator-partition.ts';
import { CoordinatorRuntime, type DecisionContext, respondWith } from '../runtime/coordinator-runtime.ts';
import { ShardRegistry } from '../runtime/shard-registry.ts';
import type { GroupCoordinatorConfig } from './group-coordinator-config.ts';
import type { GroupChange, GroupDecision, GroupType } from './group-decision.ts';
import { GroupMetadataManager } from './group-metadata-manager.ts';
import type { MemberMemory } from './member-memory.ts';
import type { TopicCatalog } from './topic-catalog.ts';

type GroupShard = CoordinatorRuntime<GroupChange, GroupMetadataManager>;

export interface GroupShardsOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly config: GroupCoordinatorConfig;
  readonly topics: TopicCatalog;
  /** Returns the partition count of `__consumer_offsets`, which is known only once the topic is created. */
  partitions(): number;
  /** Called for failures that belong to no request, such as a failed write after a session timeout. */
  readonly onError: (error: unknown) => void;
}

/**
 * Reads the state of one shard and returns a decision: the records to append, the in-memory changes to apply
 * and the replies to send.
 */
export type DecideFunction = (state: GroupMetadataManager, context: DecisionContext) => GroupDecision;

export class GroupShards {
  readonly config: GroupCoordinatorConfig;
  /** The number of rebalances since startup. */
  readonly rebalances: Record<GroupType, number> = { classic: 0, consumer: 0, share: 0, streams: 0 };
  readonly #options: GroupShardsOptions;
  readonly #shards = new ShardRegistry<GroupShard>('__consumer_offsets');

  constructor(options: GroupShardsOptions) {
    this.#options = options;
    this.config = options.config;
  }

  /** Returns the group's partition of `__consumer_offsets`. */
  partitionFor(groupId: string): number {
    return coordinatorPartition(groupId, this.#options.partitions());
  }

  /**
   * Loads the partition for leader epoch `epoch`. While it loads, requests can fail with
   * COORDINATOR_LOAD_IN_PROGRESS.
   */
  onElection(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    const { clock, random, config, topics, onError } = this.#options;
    const { maxPendingRequests, retryDelayMs, loadWaitMs } = config;
    return this.#shards.load(
      partition,
      epoch,
      () =>
        new CoordinatorRuntime(
          { log, clock, random, maxPendingRequests, retryDelayMs, loadWaitMs, onError },
          (undo) =>
            new GroupMetadataManager(config, undo, {
              topics,
              totalStoredBytes: () => this.#shards.storedBytes,
              totalMemberMemory: () => this.#memberMemory(),
              onRebalance: (type) => (this.rebalances[type] += 1),
            }),
        ),
    );
  }

  /** The estimated memory used by group members, in bytes. */
  get memberBytes(): number {
    return this.#memberMemory().bytes;
  }

  /** The estimated memory used by the state of all shards, in bytes. */
  get storedBytes(): number {
    return this.#shards.storedBytes;
  }

  /** Unloads a partition that this broker no longer leads. */
  onResignation(partition: number): void {
    this.#shards.unload(partition);
  }

  /**
   * Returns the latest state of the group's shard. That state might not be durable yet, so use it only for
   * work that precedes a call to `decide`, never to build a response.
   * @throws CoordinatorError if this broker is not the group's coordinator or is still loading
   */
  latestState(groupId: string): GroupMetadataManager {
    const partition = this.partitionFor(groupId);
    const shard = this.#shards.get(partition);
    if (shard === undefined) throw this.#shards.notCoordinatorError(partition);
    shard.assertActive();
    return shard.state;
  }

  /** Lists the latest state of each loaded shard, for monitoring. That state might not be durable yet. */
  *loadedStates(): Generator<GroupMetadataManager> {
    for (const shard of this.#shards) if (shard.status === 'active') yield shard.state;
  }

  /** Like `latestState`, but returns undefined if the group's shard is not loaded here. */
  findLoadedState(groupId: string): GroupMetadataManager | undefined {
    const shard = this.#shards.get(this.partitionFor(groupId));
    return shard?.status === 'active' ? shard.state : undefined;
  }

  #memberMemory(): MemberMemory {
    const total = { members: 0, bytes: 0 };
    for (const shard of this.#shards) {
      const { memberMemory } = shard.state;
      total.members += memberMemory.members;
      total.bytes += memberMemory.bytes;
    }
    return total;
  }

  /**
   * Runs `decide` on the group's shard and executes the decision. Rejects with a CoordinatorError if the
   * shard cannot complete the request.
   */
  decide<Response>(groupId: string, decide: DecideFunction): Promise<Response> {
    return this.decideIn(this.partitionFor(groupId), decide);
  }

  /** Like `decide`, but selects the shard by partition. */
  decideIn<Response>(partition: number, decide: DecideFunction): Promise<Response> {
    return this.#shards.route(partition, (shard) => shard.request<Response>(decide));
  }

  /** Like `decide`, but the response is never outdated. See `CoordinatorRuntime.confirmedRequest`. */
  decideConfirmed<Response>(groupId: string, decide: DecideFunction): Promise<Response> {
    return this.decideConfirmedIn(this.partitionFor(groupId), decide);
  }

  /** Like `decideConfirmed`, but selects the shard by partition. */
  decideConfirmedIn<Response>(partition: number, decide: DecideFunction): Promise<Response> {
    return this.#shards.route(partition, (shard) => shard.confirmedRequest<Response>(decide));
  }

  /** Runs `decide` on every shard. */
  decideInAll<Response>(decide: DecideFunction): Promise<PromiseSettledResult<Response>[]> {
    return Promise.allSettled([...this.#shards].map((shard) => shard.request<Response>(decide)));
  }

  /** Removes duplicate group IDs and groups the rest by their partition of `__consumer_offsets`. */
  byPartition(groupIds: Iterable<string>): Map<number, string[]> {
    return Map.groupBy(new Set(groupIds), (groupId) => this.partitionFor(groupId));
  }

  close(): void {
    this.#shards.close();
  }
}

/** Describes each distinct group on its shard. If a shard fails, all of its groups get that shard's error. */
export async function describeGroupsByShard<Described extends { readonly groupId: string }>(
  shards: GroupShards,
  requestedIds: readonly string[],
  describe: (state: GroupMetadataManager, groupId: string) => Described,
  toErrorResult: (fields: { readonly groupId: string; readonly errorCode: ErrorCode }) => Described,
): Promise<Described[]> {
  const shardResults = [...shards.byPartition(requestedIds)].map(async ([partition, groupIds]) => {
    try {
      return await shards.decideIn<Described[]>(partition, (state, context) =>
        respondWith(
          context,
          groupIds.map((groupId) => describe(state, groupId)),
        ),
      );
    } catch (error) {
      const errorCode = ErrorCode[toKafkaError(error)];
      return groupIds.map((groupId) => toErrorResult({ groupId, errorCode }));
    }
  });
  const described = new Map((await Promise.all(shardResults)).flat().map((group) => [group.groupId, group]));
  return [...described.values()];
}
