// Holds one shard for each partition of `__share_group_state` that this broker leads.
import type { Clock, Random } from '@moldau/runtime';
import type { CoordinatorLog } from '../coordinator-log.ts';
import { coordinatorPartition } from '../coordinator-partition.ts';
import { CoordinatorRuntime, type DecisionContext } from '../coordinator-shard.ts';
import { shareKey, type SharePartitionId } from './share-records.ts';
import type { ShareCoordinatorConfig } from './share-state-settings.ts';
import { ShareCoordinatorShard, type PruneLog, type ShareChange, type ShareDecision } from './share-state.ts';

export interface ShareShardsOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly config: ShareCoordinatorConfig;
  /** Returns the partition count of `__share_group_state`. */
  partitions(): number;
  /** Whether the topic partition exists. */
  hasPartition(topicId: string, partition: number): boolean;
  /** Called for failures that belong to no request. */
  readonly onError: (error: unknown) => void;
}

export type DecideShare = (state: ShareCoordinatorShard, context: DecisionContext) => ShareDecision;

interface ShardEntry {
  readonly epoch: number;
  readonly shard: CoordinatorRuntime<ShareChange, ShareCoordinatorShard>;
}

export class ShareShards {
  readonly #options: ShareShardsOptions;
  readonly #shards = new Map<number, ShardEntry>();

  constructor(options: ShareShardsOptions) {
    this.#options = options;
  }

  partitionFor(key: string): number {
    return coordinatorPartition(key, this.#options.partitions());
  }

  /**
   * Loads the partition for leader epoch `epoch`. Meanwhile, requests may fail with
   * COORDINATOR_LOAD_IN_PROGRESS.
   */
  async onElection(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    const before = this.#shards.get(partition);
    if (before !== undefined && before.epoch >= epoch) return;
    this.onResignation(partition);
    const { clock, random, config, onError } = this.#options;
    const { maxPendingRequests, retryDelayMs, loadWaitMs } = config;
    const onEffect = (effect: unknown): void => {
      // If this fails, a later prune deletes the records.
      log.deleteBefore?.((effect as PruneLog).beforeOffset).catch(onError);
    };
    const shard: ShardEntry['shard'] = new CoordinatorRuntime(
      { log, clock, random, maxPendingRequests, retryDelayMs, loadWaitMs, onError, onEffect },
      (undo) =>
        new ShareCoordinatorShard(config, undo, (topicId, partition) =>
          this.#options.hasPartition(topicId, partition),
        ),
    );
    this.#shards.set(partition, { epoch, shard });
    await shard.load();
  }

  onResignation(partition: number): void {
    this.#shards.get(partition)?.shard.close();
    this.#shards.delete(partition);
  }

  /** Whether the stored state is below the memory limit. */
  get hasCapacity(): boolean {
    let bytes = 0;
    for (const { shard } of this.#shards.values()) bytes += shard.state.storedBytes;
    return bytes < this.#options.config.maxStoredBytes;
  }

  /**
   * Runs a decision on the partition's shard. Returns undefined if this broker is not its coordinator.
   * Rejects with a CoordinatorError if the shard cannot complete the decision.
   */
  decide<Response>(id: SharePartitionId, decide: DecideShare): Promise<Response> | undefined {
    return this.#shards.get(this.partitionFor(shareKey(id)))?.shard.request<Response>(decide);
  }

  close(): void {
    for (const partition of this.#shards.keys()) this.onResignation(partition);
  }
}
