// Applies `unclean.leader.election.enable`: accepts the loss for those partitions in doubt whose topic has
// consented in advance.
//
// Invariants:
// - A partition is in doubt for at least one interval first, because evidence may still show it complete.
// - Only a partition's leader accepts its loss, and reports it.
import type { Clock, Timer } from '@moldau/runtime';
import type { BrokerConfig } from '../../config/broker-config.ts';
import { createTopicConfigLookup } from '../../config/topic-config.ts';
import type { Logger } from '../../instrumentation/logger.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { MetadataError } from '../../metadata/metadata-store.ts';
import type { PartitionKey } from '../../storage/cluster/ownership/ownership-tables.ts';
import { partitionIdKey } from '../../storage/partition-log.ts';

export interface UncleanElectionsOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly intervalMs: number;
  /** The brokers of this process. */
  readonly brokerIds: readonly number[];
  image(): MetadataImage;
  doubts(): readonly PartitionKey[];
  /** @throws MetadataError */
  accept(partitions: readonly PartitionKey[]): Promise<void>;
}

export class UncleanElections {
  readonly #options: UncleanElectionsOptions;
  /** The partitions that were in doubt at the previous check, by `partitionIdKey()`. */
  #previous: ReadonlySet<string> = new Set();
  #timer: Timer | undefined;
  #closed = false;
  /** The number of partitions whose loss this process has accepted. */
  count = 0;

  constructor(options: UncleanElectionsOptions) {
    this.#options = options;
    this.#schedule();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    const { clock, intervalMs } = this.#options;
    if (!this.#closed) this.#timer = clock.setTimer(intervalMs, () => void this.#check());
  }

  async #check(): Promise<void> {
    const { config, brokerIds, logger } = this.#options;
    const image = this.#options.image();
    const doubts = this.#options.doubts();
    const getConfig = createTopicConfigLookup(image, config);
    const due = doubts.flatMap((key) => {
      const topic = image.topicNamesById.get(key.topicId);
      if (topic === undefined || !this.#previous.has(partitionIdKey(key))) return [];
      const isLeader = brokerIds.includes(image.topics.get(topic)!.partitions[key.partition]?.leader ?? -1);
      return isLeader && getConfig(topic).uncleanLeaderElectionEnable ? [{ ...key, topic }] : [];
    });
    this.#previous = new Set(doubts.map(partitionIdKey));
    try {
      if (due.length > 0) await this.#options.accept(due);
      this.count += due.length;
      for (const { topic, partition } of due)
        logger.error(
          { event: 'partition.unclean_election', topic, partition },
          'partition is served again, although its newest records may be lost',
        );
    } catch (error) {
      // The lease renewal already logs outages.
      if (!(error instanceof MetadataError)) throw error;
    }
    this.#schedule();
  }
}
