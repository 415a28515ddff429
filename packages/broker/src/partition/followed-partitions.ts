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
const CATCH_UP_MS = 20;
/** Active readers fetch at least every `fetch.max.wait.ms`, which is 500 ms by default. */
const FORGOTTEN_AFTER_MS = 10_000;

export interface FollowedPartitionsOptions {
  readonly logs: FollowedLogs;
  readonly clock: Clock;
  readonly logger: Logger;
  configOf(topic: string): TopicConfig;
}

interface Followed {
  readonly partition: Partition;
  /** Undefined while the log is being opened. */
  log: PartitionLog | undefined;
  askedAtMs: number;
}

export class FollowedPartitions {
  readonly #options: FollowedPartitionsOptions;
  readonly #followed = new Map<string, Followed>();
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: FollowedPartitionsOptions) {
    this.#options = options;
  }

  /**
   * Returns the partition. Returns undefined while it is being opened or if opening failed, and the client
   * retries.
   */
  get({ id: topicId, name }: TopicImage, index: number): Partition | undefined {
    const key = `${index} ${topicId}`;
    const nowMs = this.#options.clock.monotonic();
    const known = this.#followed.get(key);
    if (known !== undefined) {
      known.askedAtMs = nowMs;
      return known.log === undefined ? undefined : known.partition;
    }
    if (this.#closed) return undefined;
    const id = { topic: name, topicId, partition: index };
    const partition = new Partition(id, this.#options.configOf(name), this.#options.clock);
    const followed: Followed = { partition, log: undefined, askedAtMs: nowMs };
    this.#followed.set(key, followed);
    void this.#open(key, followed);
    return undefined;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const key of this.#followed.keys()) this.#forget(key);
  }

  async #open(key: string, followed: Followed): Promise<void> {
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
      if (this.#closed) this.#forget(key);
      else this.#timer ??= this.#later();
    } catch (error) {
      this.#followed.delete(key);
      const { topic, partition: index } = partition.id;
      logger.warn(
        { event: 'partition.follower_open_failed', topic, partition: index, err: error },
        'failed to open a partition for follower fetching',
      );
    }
  }

  #later(): Timer {
    return this.#options.clock.setTimer(CATCH_UP_MS, () => void this.#catchUp());
  }

  async #catchUp(): Promise<void> {
    const oldestMs = this.#options.clock.monotonic() - FORGOTTEN_AFTER_MS;
    for (const [key, { askedAtMs }] of this.#followed) if (askedAtMs < oldestMs) this.#forget(key);
    const logs = [...this.#followed.values()].flatMap(({ log }) => (log === undefined ? [] : [log]));
    if (logs.length > 0) {
      // If the database is unavailable, keep serving the records that are already known.
      const over = new Set(await this.#options.logs.catchUp(logs).catch(() => []));
      for (const [key, { log }] of this.#followed) if (log !== undefined && over.has(log)) this.#forget(key);
    }
    this.#timer = this.#closed || this.#followed.size === 0 ? undefined : this.#later();
  }

  #forget(key: string): void {
    const followed = this.#followed.get(key);
    if (followed?.log === undefined) return;
    this.#followed.delete(key);
    followed.partition.close();
    this.#options.logs.close(followed.log);
  }
}
