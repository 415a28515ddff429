// Reads the positions of all groups in some topics from a point of the backup, and stores them as those of
// deleted topics. A backup needs the local engine, so every coordinator runs in this process.
import type { BrokerContext } from '../api/context.ts';
import type { BackupPoint } from '../backup/backup-point.ts';
import { GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC } from '../config/internal-topics.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from '../coordinator/group/group-coordinator-config.ts';
import { GroupMetadataManager } from '../coordinator/group/group-metadata-manager.ts';
import type { LogVisitor } from '../coordinator/runtime/coordinator-log.ts';
import { visitBatches } from '../coordinator/runtime/partition-coordinator-log.ts';
import { UndoLog } from '../coordinator/runtime/undo-log.ts';
import {
  DEFAULT_SHARE_COORDINATOR_CONFIG,
  ShareCoordinatorShard,
} from '../coordinator/share/share-coordinator-shard.ts';
import type { DeletedTopicImage } from '../metadata-image/deleted-topic.ts';
import { partitionIdKey } from '../storage/partition-log.ts';
import { checkShareResult } from './join-share-state.ts';

export class BackupGroups {
  readonly #topics: readonly DeletedTopicImage[];
  readonly #brokers: readonly BrokerContext[];
  readonly #undo = new UndoLog();
  readonly #shards: GroupMetadataManager[] = [];
  readonly #shares = new ShareCoordinatorShard(DEFAULT_SHARE_COORDINATOR_CONFIG, this.#undo, () => true);

  private constructor(topics: readonly DeletedTopicImage[], brokers: readonly BrokerContext[]) {
    this.#topics = topics;
    this.#brokers = brokers;
  }

  /** @throws BackupError or ObjectStoreError */
  static async read(
    point: BackupPoint,
    topics: readonly DeletedTopicImage[],
    brokers: readonly BrokerContext[],
  ): Promise<BackupGroups> {
    const groups = new BackupGroups(topics, brokers);
    const visitors = new Map<string, LogVisitor>();
    for (const name of [GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC]) {
      const { id: topicId = '', partitions = [] } = point.image.topics.get(name) ?? {};
      for (const partition of partitions.keys())
        visitors.set(partitionIdKey({ topicId, partition }), groups.#createVisitor(name));
    }
    for await (const { key, batch } of point.readBatches(new Map(visitors.keys().map((each) => [each, 0])))) {
      visitBatches(batch.bytes, batch.baseOffset, visitors.get(key)!);
      groups.#undo.truncateBefore(groups.#undo.position);
    }
    return groups;
  }

  async storeOffsets(): Promise<void> {
    for (const { offsets } of this.#shards) {
      for (const groupId of offsets.groupIds()) {
        for (const topic of this.#topics.filter(({ name }) => offsets.hasTopic(groupId, name)))
          await this.#findCoordinator(groupId).groups.undeletions.retainOffsets(groupId, topic, offsets);
      }
    }
  }

  /** The share coordinator accepts state only for a topic that is in the metadata. */
  async storeShareState(): Promise<void> {
    for (const entry of this.#shares.entries()) {
      const { groupId, topicId, partition, stateEpoch, startOffset, deliveryCompleteCount } = entry;
      const topic = this.#topics.find(({ id }) => id === topicId);
      if (topic === undefined) continue;
      const { groups, shares } = this.#findCoordinator(groupId);
      if (groups.sharePartitions(groupId) === undefined) continue;
      const id = { groupId, topicId, partition };
      // Newer state can be left, and can cover offsets that the backup lacks.
      checkShareResult(groupId, await shares.persister.deleteState(id));
      checkShareResult(groupId, await shares.persister.initializeState({ ...id, stateEpoch, startOffset }));
      const leaderEpoch = topic.leaderEpochs[partition]!;
      const state = {
        leaderEpoch,
        stateEpoch,
        startOffset,
        deliveryCompleteCount,
        stateBatches: entry.batches,
      };
      if (entry.batches.length > 0) checkShareResult(groupId, await shares.store.write(id, state));
      await groups.undeletions.markInitialized(groupId, topic, new Set([partition]));
    }
  }

  #createVisitor(topic: string): LogVisitor {
    if (topic === SHARE_STATE_TOPIC)
      return { record: (record, offset) => this.#shares.apply(record, offset), marker: () => {} };
    const shard = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, this.#undo);
    this.#shards.push(shard);
    return {
      record: (record, offset, _timeMs, producer) => shard.apply(record, offset, producer),
      marker: (producerId, committed) => shard.applyMarker(producerId, committed),
    };
  }

  #findCoordinator(groupId: string): BrokerContext {
    const first = this.#brokers[0]!;
    const shards = first.metadata.image.topics.get(GROUP_METADATA_TOPIC)?.partitions;
    const leader = shards?.[first.groups.partitionFor(groupId)]?.leader;
    return this.#brokers.find(({ brokerId }) => brokerId === leader) ?? first;
  }
}
