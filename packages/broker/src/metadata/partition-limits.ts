// Limits the number of partitions, because each one uses memory and metadata space. Exceeding a limit returns
// POLICY_VIOLATION.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { affordablePartitions } from '../fairness/memory-plan.ts';
import type { BrokerSettings } from '../settings/broker-settings.ts';
import { refusal, type Outcome } from '../settings/outcome.ts';
import type { MetadataImage } from '../image/image.ts';
import { INTERNAL_TOPICS } from '../settings/internal-topics.ts';

/** Returns an error if one request asks for too many partitions. */
export function tooManyPartitions(asked: number, settings: BrokerSettings): Outcome | undefined {
  const limit = settings.maxPartitionsPerRequest;
  return asked <= limit
    ? undefined
    : refusal(
        ErrorCode.POLICY_VIOLATION,
        `Excessively large number of partitions per request. (${asked}; moldau.max.partitions.per.request is ${limit}.)`,
      );
}

/** Tracks the partitions that one request adds. */
export class PartitionLimits {
  readonly #settings: BrokerSettings;
  readonly #affordable: number;
  #partitions: number;

  /** @param memoryLimit the number of partitions that fit in the memory budget */
  constructor(image: MetadataImage, settings: BrokerSettings, affordable: number = affordablePartitions()) {
    this.#affordable = affordable;
    this.#settings = settings;
    this.#partitions = image.partitionsByLeader.values().reduce((sum, count) => sum + count, 0);
  }

  /** Returns an error if one request asks for too many partitions. */
  requestProblem(asked: number): Outcome | undefined {
    return tooManyPartitions(asked, this.#settings);
  }

  /**
   * Returns an error if `count` more partitions would exceed the cluster limit. Internal topics are exempt,
   * so that groups and transactions keep working at the limit.
   */
  problem(topic: string, more: number): Outcome | undefined {
    const { maxPartitions } = this.#settings;
    const limit = Math.min(maxPartitions, this.#affordable);
    return INTERNAL_TOPICS.has(topic) || this.#partitions + more <= limit
      ? undefined
      : refusal(
          ErrorCode.POLICY_VIOLATION,
          `The cluster has ${this.#partitions} partition(s); ${more} more would exceed ` + `${limit === maxPartitions ? `moldau.max.partitions, which is ${limit}` : `the ${limit} that fit in memory`}.`,
        );
  }

  add(more: number): void {
    this.#partitions += more;
  }
}
