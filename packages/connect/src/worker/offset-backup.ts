// Keeps a copy of each sink's committed offsets in the status topic, and restores it if they have expired.
//
// Workers renew the offsets (see offset-keeper.ts), so they expire only if no worker runs for
// offsets.retention.minutes. The age of the copy therefore tells why a group has no offsets:
//
//     younger than MIN_EXPIRY_MS    an operator deleted them    the copy is deleted too
//     older                         they have expired           the copy is restored
//
// Invariants:
// - The copy never overwrites a committed offset.
// - The copy has only offsets that were committed. It can be a minute old if the last worker crashed.
// - An offset is never restored to another topic of the same name.

import { type Kafka, KafkaError } from '@moldau/client';
import type { ConnectorLogger } from '../connector-log.ts';
import type { TopicEntry } from './compacted-topic.ts';
import { offsetsKey, type StoredSinkOffsets, type StoredStates } from './status-store.ts';

export interface OffsetBackupOptions {
  readonly kafka: Kafka;
  readonly states: StoredStates;
  /** Writes a record to the status topic, and resolves when `states` has it. */
  readonly write: (record: TopicEntry) => Promise<void>;
  readonly logger: (connector: string) => ConnectorLogger;
}

export interface SinkGroup {
  readonly connector: string;
  readonly group: string;
}

/** A copy whose offsets have not changed is written again after this time. */
const REFRESH_INTERVAL_MS = 3_600_000;
/** Half of the shortest common offsets.retention.minutes, as in offset-keeper.ts. */
const MIN_EXPIRY_MS = 12 * 3_600_000;

export class OffsetBackup {
  readonly #options: OffsetBackupOptions;

  constructor(options: OffsetBackupOptions) {
    this.#options = options;
  }

  /**
   * Restores the sink's offsets if they have expired, and then updates the copy.
   *
   * @throws KafkaError
   */
  async update(sink: SinkGroup, signal?: AbortSignal): Promise<void> {
    const { kafka, write } = this.#options;
    await this.restoreIfExpired(sink, signal);
    const committed = await kafka.admin.groups.committed(sink.group, signal && { signal });
    const offsets = committed.map(({ topic, partition, offset, metadata }) => ({
      topic,
      partition,
      offset,
      metadata,
    }));
    const copy = this.#copy(sink);
    if (copy === undefined && offsets.length === 0) return;
    const savedAt = kafka.cluster.clock.now();
    const isRecent = copy !== undefined && Math.abs(savedAt - copy.savedAt) < REFRESH_INTERVAL_MS;
    if (isRecent && JSON.stringify(copy.offsets) === JSON.stringify(offsets)) return;
    const topicIds = Object.fromEntries(await this.#topicIds(offsets, signal));
    const value: StoredSinkOffsets = { group: sink.group, savedAt, topicIds, offsets };
    signal?.throwIfAborted();
    await write([offsetsKey(sink.connector), offsets.length === 0 ? null : value]);
  }

  /**
   * Commits the copy if the sink's offsets have expired. Sends no request while the copy is recent.
   *
   * @throws KafkaError
   */
  async restoreIfExpired(sink: SinkGroup, signal?: AbortSignal): Promise<void> {
    const { kafka } = this.#options;
    const { groups } = kafka.admin;
    const { connector, group } = sink;
    const copy = this.#copy(sink);
    if (copy === undefined || kafka.cluster.clock.now() - copy.savedAt < MIN_EXPIRY_MS) return;
    const options = signal && { signal };
    const hasOffsets = async (): Promise<boolean> => (await groups.committed(group, options)).length > 0;
    if (await hasOffsets()) return;
    const ids = await this.#topicIds(copy.offsets, signal);
    const offsets = copy.offsets.filter(
      ({ topic }) => ids.has(topic) && ids.get(topic) === copy.topicIds[topic],
    );
    // Altering or resetting the offsets replaces the copy first.
    if (offsets.length === 0 || this.#copy(sink) !== copy) return;
    try {
      (await groups.alterOffsets(group, offsets, options)).orThrow();
    } catch (error) {
      // Another task of the sink can have restored the offsets and joined the group.
      if (error instanceof KafkaError && !error.retriable && (await hasOffsets())) return;
      throw error;
    }
    const logger = this.#options.logger(connector);
    logger.warn(
      { event: 'sink.offsets_restored', group, savedAt: new Date(copy.savedAt).toISOString() },
      'offsets had expired, and were restored from the status topic',
    );
  }

  #copy({ connector, group }: SinkGroup): StoredSinkOffsets | undefined {
    const copy = this.#options.states.sinkOffsets(connector);
    return copy?.group === group ? copy : undefined;
  }

  /** Returns the ID of each topic that exists. It is null if the broker has no topic IDs. */
  async #topicIds(
    offsets: StoredSinkOffsets['offsets'],
    signal: AbortSignal | undefined,
  ): Promise<ReadonlyMap<string, string | null>> {
    const names = [...new Set(offsets.map(({ topic }) => topic))];
    const ids = new Map<string, string | null>();
    if (names.length === 0) return ids;
    for (const result of await this.#options.kafka.admin.topics.describe(names, signal && { signal })) {
      if (result.error === undefined) ids.set(result.value.name, result.value.id ?? null);
      else if (result.error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw result.error;
    }
    return ids;
  }
}
