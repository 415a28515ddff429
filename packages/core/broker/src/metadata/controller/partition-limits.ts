// Limits the number of partitions, because each one uses memory and metadata space. Exceeding a limit returns
// POLICY_VIOLATION.
import { ErrorCode } from '@moldau/protocol';
import { maxPartitionsForHeap } from '../../resources/memory-budget.ts';
import type { BrokerConfig } from '../../config/broker-config.ts';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { INTERNAL_TOPICS } from '../../config/internal-topics.ts';

/** Checks the partitions that one request adds against the per-request and cluster-wide limits. */
export class PartitionLimits {
  readonly #config: BrokerConfig;
  readonly #memoryLimit: number;
  #partitions: number;

  /** @param memoryLimit the number of partitions that fit in the memory budget */
  constructor(image: MetadataImage, config: BrokerConfig, memoryLimit: number = maxPartitionsForHeap()) {
    this.#memoryLimit = memoryLimit;
    this.#config = config;
    this.#partitions = image.partitionsByLeader.values().reduce((sum, count) => sum + count, 0);
  }

  /** Returns an error if one request asks for too many partitions. */
  checkRequest(requested: number): Outcome | undefined {
    return checkPartitionsPerRequest(requested, this.#config);
  }

  /**
   * Returns an error if `count` more partitions would exceed the cluster limit. Internal topics are exempt,
   * so that groups and transactions keep working at the limit.
   */
  checkCapacity(topic: string, count: number): Outcome | undefined {
    const { maxPartitions } = this.#config;
    const limit = Math.min(maxPartitions, this.#memoryLimit);
    return INTERNAL_TOPICS.has(topic) || this.#partitions + count <= limit
      ? undefined
      : errorOutcome(
          ErrorCode.POLICY_VIOLATION,
          `The cluster has ${this.#partitions} partition(s); ${count} more would exceed ` +
            `${limit === maxPartitions ? `moldau.max.partitions, which is ${limit}` : `the ${limit} that fit in memory`}.`,
        );
  }

  add(count: number): void {
    this.#partitions += count;
  }
}

/** Returns an error if one request asks for too many partitions. */
export function checkPartitionsPerRequest(requested: number, config: BrokerConfig): Outcome | undefined {
  const limit = config.maxPartitionsPerRequest;
  return requested <= limit
    ? undefined
    : errorOutcome(
        ErrorCode.POLICY_VIOLATION,
        `Excessively large number of partitions per request. (${requested}; moldau.max.partitions.per.request is ${limit}.)`,
      );
}
