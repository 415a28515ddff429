// Reads and writes the topic `__moldau_sinks`, whose format is in @moldau/protocol/records/sink-list.
//
// Invariant: only a write creates the topic.

import { type Kafka, KafkaError } from '@moldau/client';
import { ensureStateTopic, recordsOf, StaleStateError, StateReader } from '@moldau/client/service';
import { Mutex } from '@moldau/primitives';
import {
  type SinkGap,
  SinkList,
  type SinkListRecord,
  SINKS_TOPIC,
  toSinkListRecord,
  toSinkListTombstone,
} from '@moldau/protocol/records/sink-list';

/** The broker reads the whole topic after each start, and the active segment is never compacted. */
const CONFIGS = { 'segment.bytes': 16 * 1024 * 1024 };

/** Every method can throw KafkaError. */
export class SinkListTopic {
  /** The state at the last read. */
  list = new SinkList();
  readonly #kafka: Kafka;
  readonly #signal: AbortSignal;
  readonly #mutex = new Mutex();
  #reader: StateReader | undefined;

  constructor(kafka: Kafka, signal: AbortSignal) {
    this.#kafka = kafka;
    this.#signal = signal;
  }

  read(): Promise<SinkList> {
    return this.#mutex.run(async () => {
      await this.#readNewRecords();
      return this.list;
    });
  }

  /** Resolves when the records are durable, and `list` has them. */
  async write(records: readonly SinkListRecord[]): Promise<void> {
    if (records.length === 0) return;
    const signal = this.#signal;
    if (this.#reader === undefined)
      await ensureStateTopic(this.#kafka, { topic: SINKS_TOPIC, partitions: 1, configs: CONFIGS });
    signal.throwIfAborted();
    const producer = this.#kafka.producer({ autoCreateTopics: false });
    try {
      const placed = records.map((record) => ({ ...record, partition: 0 }));
      await producer.sendMany(SINKS_TOPIC, placed, { signal });
    } finally {
      await producer.close({ timeout: 0 }).catch(() => {});
    }
    await this.read();
  }

  /** See `SinkList.findStarts`. The result is empty if the client may not read the list. */
  async findStarts(topic: string): Promise<Map<number, number>> {
    return (await this.read().catch(rethrowUnlessDenied)).findStarts(topic);
  }

  /** Accepts the gaps and the unhandled dead letters of a sink. Resolves to undefined if it is unknown. */
  async acceptGaps(connector: string): Promise<SinkGap[] | undefined> {
    const entries = await this.#findEntries(connector);
    const open = this.list.gaps.filter((gap) => gap.connector === connector && gap.start < gap.end);
    await this.write(
      open.map((gap) => toSinkListRecord({ ...gap, start: gap.end, waitsSinceMs: undefined })),
    );
    return entries.length === 0 ? undefined : open;
  }

  /** Removes a sink and its gaps. Resolves to false if it is unknown. */
  async release(connector: string): Promise<boolean> {
    const entries = await this.#findEntries(connector);
    await this.write(entries.map(toSinkListTombstone));
    return entries.length > 0;
  }

  async #findEntries(connector: string) {
    const { sinks, gaps } = await this.read();
    return [...sinks, ...gaps].filter((entry) => entry.connector === connector);
  }

  async #readNewRecords(): Promise<void> {
    const { cluster } = this.#kafka;
    const signal = this.#signal;
    try {
      if (this.#reader !== undefined) return await this.#reader.readToEnd('last-stable');
    } catch (error) {
      if (!(error instanceof StaleStateError)) throw error;
      this.#reader = undefined;
    }
    const list = new SinkList();
    // The client's cache would keep asking for a missing topic.
    const [described] = await this.#kafka.admin.topics.describe([SINKS_TOPIC], { signal });
    const error = described!.error;
    if (error !== undefined && error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error;
    if (error === undefined) {
      await cluster.refreshMetadata([SINKS_TOPIC]);
      const reader = new StateReader(cluster, {
        topic: SINKS_TOPIC,
        partitions: [0],
        signal,
        apply: (batch) => {
          for (const { key, value } of recordsOf(batch)) list.apply(key, value);
        },
      });
      await reader.readToEnd('last-stable');
      this.#reader = reader;
    }
    this.list = list;
  }
}

/** Returns an empty list for a client that may not read the topic. */
export function rethrowUnlessDenied(error: unknown): SinkList {
  if (error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED') return new SinkList();
  throw error;
}
