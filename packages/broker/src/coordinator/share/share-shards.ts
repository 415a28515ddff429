// Holds one shard for each partition of `__share_group_state` that this broker leads.
import type { Clock, Random } from '@moldau/runtime';
import type { CoordinatorLog } from '../coordinator-log.ts';
import { coordinatorPartition } from '../coordinator-partition.ts';
import { CoordinatorShard, type DecisionContext } from '../coordinator-shard.ts';
import { shareKey, type SharePartitionId } from './share-records.ts';
import type { ShareStateSettings } from './share-state-settings.ts';
import { ShareState, type PruneLog, type ShareChange, type ShareDecision } from './share-state.ts';

export interface ShareShardsOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: ShareStateSettings;
  /** Returns the partition count of `__share_group_state`. */
  partitions(): number;
  /** Whether the topic partition exists. */
  hasPartition(topicId: string, partition: number): boolean;
  /** Called for failures that belong to no request. */
  readonly onError: (error: unknown) => void;
}

export type DecideShare = (state: ShareState, context: DecisionContext) => ShareDecision;

interface Held {
  readonly epoch: number;
  readonly shard: CoordinatorShard<ShareChange, ShareState>;
}

export class ShareShards {
  readonly #options: ShareShardsOptions;
  readonly #shards = new Map<number, Held>();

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
  async lead(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    const before = this.#shards.get(partition);
    if (before !== undefined && before.epoch >= epoch) return;
    this.resign(partition);
    const { clock, random, settings, onError } = this.#options;
    const { maxPendingRequests, retryDelayMs, loadPatienceMs } = settings;
    const onEffect = (effect: unknown): void => {
      // If this fails, a later prune deletes the records.
      log.deleteBefore?.((effect as PruneLog).beforeOffset).catch(onError);
    };
    const shard: Held['shard'] = new CoordinatorShard(
      { log, clock, random, maxPendingRequests, retryDelayMs, loadPatienceMs, onError, onEffect },
      (undo) =>
        new ShareState(settings, undo, (topicId, partition) =>
          this.#options.hasPartition(topicId, partition),
        ),
    );
    this.#shards.set(partition, { epoch, shard });
    await shard.load();
  }

  resign(partition: number): void {
    this.#shards.get(partition)?.shard.close();
    this.#shards.delete(partition);
  }

  /** Whether the stored state is below the memory limit. */
  get hasRoom(): boolean {
    let bytes = 0;
    for (const { shard } of this.#shards.values()) bytes += shard.state.storedBytes;
    return bytes < this.#options.settings.maxStoredBytes;
  }

  /**
   * Runs a decision on the partition's shard. Returns undefined if this broker is not its coordinator.
   * Rejects with a CoordinatorError if the shard cannot complete the decision.
   */
  decide<Answer>(id: SharePartitionId, decide: DecideShare): Promise<Answer> | undefined {
    return this.#shards.get(this.partitionFor(shareKey(id)))?.shard.request<Answer>(decide);
  }

  close(): void {
    for (const partition of this.#shards.keys()) this.resign(partition);
  }
}
