// Holds read-only views of partitions that other processes lead, for clients that fetch from the nearest
// broker (KIP-392). A partition is opened on the first fetch and then polled for new records. It is closed
// when it has been idle for a while or can no longer catch up.
//
// Invariants:
// - PostgreSQL is not polled while no follower partition is open.
// - A partition is served only after it has caught up once. Until then, its high watermark can be seconds
//   old, and a consumer would mistake it for the end of the partition.
import type { Clock, Timer } from '@moldau/runtime';
import type { TopicConfig } from '../config/topic-config.ts';
import type { Logger } from '../instrumentation/logger.ts';
import type { TopicTraffic } from '../instrumentation/metrics/topic-traffic.ts';
import type { TopicImage } from '../metadata-image/image.ts';
import { type FollowedLogs, partitionIdKey, type PartitionLog } from '../storage/partition-log.ts';
import { Partition } from './partition.ts';

/**
 * How often follower partitions are polled for new records. While polling succeeds, a follower lags behind
 * the leader by about this long.
 */
const CATCH_UP_INTERVAL_MS = 20;
/** A poll costs PostgreSQL up to 15 µs per partition, so the interval grows beyond 200 partitions. */
const CATCH_UP_INTERVAL_MS_PER_PARTITION = 0.1;
/**
 * A follower partition is closed after this long without a fetch or a session. Active consumers fetch at
 * least every `fetch.max.wait.ms`, which is 500 ms by default.
 */
const IDLE_TIMEOUT_MS = 10_000;

interface FollowerPartitionsOptions {
  readonly logs: FollowedLogs;
  readonly clock: Clock;
  readonly logger: Logger;
  getConfig(topic: string): TopicConfig;
}

interface FollowerEntry {
  readonly partition: Partition;
  /** The partition's log, or undefined while it is being opened. */
  log: PartitionLog | undefined;
  hasCaughtUp: boolean;
  lastUsedMs: number;
}

export class FollowerPartitions {
  readonly #options: FollowerPartitionsOptions;
  readonly #followed = new Map<string, FollowerEntry>();
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: FollowerPartitionsOptions) {
    this.#options = options;
  }

  /**
   * Returns the follower partition, and starts opening it on first use. Returns undefined while the partition
   * is not open, in which case the client retries its fetch. If opening fails, the next call retries.
   */
  get({ id: topicId, name }: TopicImage, index: number, traffic?: TopicTraffic): Partition | undefined {
    const key = partitionIdKey({ topicId, partition: index });
    const nowMs = this.#options.clock.monotonic();
    const existing = this.#followed.get(key);
    if (existing !== undefined) {
      existing.lastUsedMs = nowMs;
      return existing.hasCaughtUp ? existing.partition : undefined;
    }
    if (this.#closed) return undefined;
    const id = { topic: name, topicId, partition: index };
    const config = this.#options.getConfig(name);
    const partition = new Partition(id, config, this.#options.clock, undefined, undefined, traffic);
    const followed: FollowerEntry = { partition, log: undefined, hasCaughtUp: false, lastUsedMs: nowMs };
    this.#followed.set(key, followed);
    void this.#open(key, followed);
    return undefined;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const key of this.#followed.keys()) this.#evict(key);
  }

  async #open(key: string, followed: FollowerEntry): Promise<void> {
    const { logs, logger } = this.#options;
    const { partition } = followed;
    try {
      const log = await logs.open(partition.id, partition);
      if (log === undefined) {
        this.#followed.delete(key);
        return;
      }
      partition.attach(log);
      followed.log = log;
      if (this.#closed) this.#evict(key);
      else this.#timer ??= this.#scheduleCatchUp();
    } catch (error) {
      this.#followed.delete(key);
      const { topic, partition: index } = partition.id;
      logger.warn(
        { event: 'partition.follower_open_failed', topic, partition: index, err: error },
        'failed to open a partition for follower fetching',
      );
    }
  }

  #scheduleCatchUp(): Timer {
    const delayMs = Math.max(CATCH_UP_INTERVAL_MS, this.#followed.size * CATCH_UP_INTERVAL_MS_PER_PARTITION);
    return this.#options.clock.setTimer(delayMs, () => void this.#catchUp());
  }

  async #catchUp(): Promise<void> {
    const nowMs = this.#options.clock.monotonic();
    for (const [key, followed] of this.#followed) {
      // A session watches an idle partition without looking it up.
      if (followed.partition.hasWaiters) followed.lastUsedMs = nowMs;
      else if (followed.lastUsedMs < nowMs - IDLE_TIMEOUT_MS) this.#evict(key);
    }
    const open = [...this.#followed].filter(([, { log }]) => log !== undefined);
    // If the database is unavailable, keep serving the records that are already known.
    const stale = await this.#options.logs.catchUp(open.map(([, { log }]) => log!)).then(
      (logs) => new Set(logs),
      () => undefined,
    );
    if (stale !== undefined) {
      for (const [key, followed] of open) {
        if (stale.has(followed.log!)) this.#evict(key);
        else followed.hasCaughtUp = true;
      }
    }
    // The last call of `catchUp` has no logs, so that it frees the state of the previous call.
    const isIdle = open.length === 0 && this.#followed.size === 0;
    this.#timer = this.#closed || isIdle ? undefined : this.#scheduleCatchUp();
  }

  #evict(key: string): void {
    const followed = this.#followed.get(key);
    if (followed?.log === undefined) return;
    this.#followed.delete(key);
    followed.partition.close();
    this.#options.logs.close(followed.log);
  }
}
