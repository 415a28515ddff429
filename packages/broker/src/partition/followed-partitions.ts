// Read-only views of partitions that other processes lead, for clients that fetch from the nearest broker
// (KIP-392).
//
// A partition is opened on the first fetch and then polled for new records. It is closed when it has been
// idle for a while or can no longer catch up.
//
// Invariant: the database is not polled while there are no readers.
import type { Clock, Timer } from '@moldau/runtime';
import type { TopicImage } from '../image/image.ts';
import type { FollowedLogs, PartitionLog } from '../log/partition-log.ts';
import type { TopicConfig } from '../settings/topic-config.ts';
import type { Logger } from '../telemetry/logger.ts';
import { Partition } from './partition.ts';

/** The polling interval, which bounds how far a follower lags behind the leader. */
const CATCH_UP_INTERVAL_MS = 20;
/** Active readers fetch at least every `fetch.max.wait.ms`, which is 500 ms by default. */
const IDLE_TIMEOUT_MS = 10_000;

export interface FollowerPartitionsOptions {
  readonly logs: FollowedLogs;
  readonly clock: Clock;
  readonly logger: Logger;
  getConfig(topic: string): TopicConfig;
}

interface FollowerEntry {
  readonly partition: Partition;
  /** Undefined while the log is being opened. */
  log: PartitionLog | undefined;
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
   * Returns the partition. Returns undefined while it is being opened or if opening failed, and the client
   * retries.
   */
  get({ id: topicId, name }: TopicImage, index: number): Partition | undefined {
    const key = `${index} ${topicId}`;
    const nowMs = this.#options.clock.monotonic();
    const existing = this.#followed.get(key);
    if (existing !== undefined) {
      existing.lastUsedMs = nowMs;
      return existing.log === undefined ? undefined : existing.partition;
    }
    if (this.#closed) return undefined;
    const id = { topic: name, topicId, partition: index };
    const partition = new Partition(id, this.#options.getConfig(name), this.#options.clock);
    const followed: FollowerEntry = { partition, log: undefined, lastUsedMs: nowMs };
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
      const log = await logs.open(partition.id, partition.observer);
      if (log === undefined) {
        this.#followed.delete(key);
        return;
      }
      partition.observer.attach(log);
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
    return this.#options.clock.setTimer(CATCH_UP_INTERVAL_MS, () => void this.#catchUp());
  }

  async #catchUp(): Promise<void> {
    const oldestMs = this.#options.clock.monotonic() - IDLE_TIMEOUT_MS;
    for (const [key, { lastUsedMs }] of this.#followed) if (lastUsedMs < oldestMs) this.#evict(key);
    const logs = [...this.#followed.values()].flatMap(({ log }) => (log === undefined ? [] : [log]));
    if (logs.length > 0) {
      // If the database is unavailable, keep serving the records that are already known.
      const stale = new Set(await this.#options.logs.catchUp(logs).catch(() => []));
      for (const [key, { log }] of this.#followed) if (log !== undefined && stale.has(log)) this.#evict(key);
    }
    this.#timer = this.#closed || this.#followed.size === 0 ? undefined : this.#scheduleCatchUp();
  }

  #evict(key: string): void {
    const followed = this.#followed.get(key);
    if (followed?.log === undefined) return;
    this.#followed.delete(key);
    followed.partition.close();
    this.#options.logs.close(followed.log);
  }
}
