// The compacted topic `ID.streams.internal`, which outlives the application's consumer group.
//
//   partition   key               value
//   0           topology          the description of the topology
//   1           TOPIC:PARTITION   a copy of the committed offset and its metadata, from the same transaction
//
// A broker deletes the offsets of a group that has been empty for a week. The copy lets the application
// continue where it stopped, instead of processing records twice or skipping them.

import { type Kafka, nullable, string, topic } from '@moldau/client';
import { Mutex, partitionKey, sleep } from '@moldau/primitives';
import { StreamsError } from '../streams-error.ts';
import { type Description, parseDescription } from '../topology/description.ts';
import { listEnds } from './environment.ts';
import { Feed, WOKEN } from './feed.ts';

/** What a task commits with the offset of each input. */
export interface OffsetMetadata {
  readonly topicId?: string | undefined;
  /** The history of the input, from formatShortPosition(). Older commits lack it, and the next two. */
  readonly position?: string | undefined;
  /** The input's leader epoch when the task was recovered. A failover changes it. */
  readonly leaderEpoch?: number | undefined;
  /** The checksum of each store. After a failover or a restore, a version can be used again. */
  readonly checksums?: Readonly<Record<string, number>> | undefined;
  /** The version of each of the task's stores. */
  readonly stores: Readonly<Record<string, number>>;
  /** Set if records before the offset still wait for a call: the offset of the first one. */
  readonly settled?: number;
  /** The task's `mapAsync()` stores in which records wait for a call. Omitted if there are none. */
  readonly waiting?: readonly string[] | undefined;
}

export interface CommittedInput extends OffsetMetadata {
  readonly offset: number;
}

export const METADATA_PARTITIONS = 2;
const [DESCRIPTION_PARTITION, OFFSETS_PARTITION] = [0, 1];
const DESCRIPTION_KEY = 'topology';
/** A poll does not end when the position passes transaction markers. */
const POSITION_CHECK_MS = 20;

export class MetadataTopic {
  readonly name: string;
  readonly #kafka: Kafka;
  readonly #mutex = new Mutex();
  readonly #offsets = new Map<string, string | null>();
  #offsetsEnd = 0;

  constructor(kafka: Kafka, id: string) {
    this.#kafka = kafka;
    this.name = `${id}.streams.internal`;
  }

  /** @throws StreamsError INCOMPATIBLE_CHANGE if the description cannot be understood */
  async readDescription(signal?: AbortSignal): Promise<Description | undefined> {
    const values = new Map<string, string | null>();
    await this.#read(DESCRIPTION_PARTITION, 0, values, signal);
    const text = values.get(DESCRIPTION_KEY);
    const description = text ? parseDescription(text) : undefined;
    if (!text || description !== undefined) return description;
    const message = `${this.name} was written by a newer version of @moldau/streams, or by another program. To start from scratch, delete the application's group and its topics with that prefix.`;
    throw new StreamsError('INCOMPATIBLE_CHANGE', message);
  }

  async writeDescription(description: Description, signal: AbortSignal): Promise<void> {
    const producer = this.#kafka.producer({ autoCreateTopics: false });
    const record = {
      partition: DESCRIPTION_PARTITION,
      key: DESCRIPTION_KEY,
      value: JSON.stringify(description),
    };
    try {
      await producer.send(this.name, record, { signal });
    } finally {
      await producer.close({ timeout: 0 }).catch(() => {});
    }
  }

  /** Returns the last offset that was committed before this call, if there is one. */
  readOffset(
    input: { topic: string; partition: number },
    signal: AbortSignal,
  ): Promise<CommittedInput | undefined> {
    return this.#mutex.run(async () => {
      this.#offsetsEnd = await this.#read(OFFSETS_PARTITION, this.#offsetsEnd, this.#offsets, signal);
      const copy = parseOffsetMetadata(this.#offsets.get(partitionKey(input)) ?? '') as
        | CommittedInput
        | undefined;
      return Number.isSafeInteger(copy?.offset) && copy!.offset >= 0 ? copy : undefined;
    });
  }

  toOffsetRecord(input: { topic: string; partition: number }, committed: CommittedInput) {
    return { partition: OFFSETS_PARTITION, key: partitionKey(input), value: JSON.stringify(committed) };
  }

  /** Reads a partition from `from` to its end into `values`, and returns the end. */
  async #read(
    partition: number,
    from: number,
    values: Map<string, string | null>,
    signal: AbortSignal | undefined,
  ): Promise<number> {
    const kafka = this.#kafka;
    const place = { topic: this.name, partition };
    const [end = 0] = await listEnds(kafka, [place], signal);
    if (end <= from) return from;
    const typed = topic(this.name, { key: nullable(string()), value: nullable(string()) });
    const assign = [{ topic: typed, partition, ...(from > 0 && { offset: from }) }];
    const consumer = kafka.consumer({ assign, from: 'earliest', onOffsetReset: () => {} });
    const feed = new Feed(consumer, ({ partition: handle, records, nextOffset }) => {
      for (const { key, value } of records) values.set(key ?? '', value);
      consumer.source.done(handle, nextOffset);
    });
    try {
      while ((feed.pull(Infinity), (consumer.position(place) ?? 0) < end)) {
        signal?.throwIfAborted();
        const woken = new AbortController();
        const timeout = sleep(kafka.cluster.clock, POSITION_CHECK_MS, woken.signal).then(() =>
          woken.abort(WOKEN),
        );
        await Promise.all([feed.wait(woken), timeout]);
      }
      return end;
    } finally {
      void consumer.close().catch(() => {});
    }
  }
}

/** Returns undefined for an offset that another program has committed. */
export function parseOffsetMetadata(text: string): OffsetMetadata | undefined {
  try {
    const parsed = JSON.parse(text) as OffsetMetadata;
    const { stores, waiting = [] } = parsed;
    const isValid =
      Object.values(stores).every(Number.isSafeInteger) && waiting.every((name) => typeof name === 'string');
    return isValid ? parsed : undefined;
  } catch {
    return undefined;
  }
}
