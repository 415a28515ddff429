// Reads whole topics with `read_committed`, and remembers the records that an operation deletes on purpose.
import type { Kafka } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';

interface StoredRecord {
  readonly partition: number;
  readonly timestamp: number;
  readonly key: string;
  readonly value: string | null;
}

/** The records by their partition, offset and key. */
type Records = ReadonlyMap<string, StoredRecord>;

export class TopicReader {
  readonly #connect: () => Kafka;
  readonly #lastRead = new Map<string, Records>();
  readonly #kept = new Map<string, Records>();

  constructor(connect: () => Kafka) {
    this.#connect = connect;
  }

  /** Makes later reads include the records of the last read, even if the topic no longer has them. */
  keep(topic: string): void {
    this.#kept.set(topic, this.#lastRead.get(topic)!);
  }

  /** Returns the records of each partition in their order. */
  async read(topic: string): Promise<StoredRecord[]> {
    const records = new Map([...(this.#kept.get(topic) ?? []), ...(await this.#fetch(topic))]);
    this.#lastRead.set(topic, records);
    return [...records.values()];
  }

  /** Returns only the records that the topic still has. */
  async readRetained(topic: string): Promise<StoredRecord[]> {
    return [...(await this.#fetch(topic)).values()];
  }

  async #fetch(topic: string): Promise<Records> {
    // A new client has no state from before an operation.
    await using kafka = this.#connect();
    const { partitions } = await kafka.admin.topics.describe(topic);
    const assign = partitions.map(({ partition }) => ({ topic, partition }));
    await using consumer = kafka.consumer({ assign, from: 'earliest' });
    const ends = await consumer.endOffsets(assign);
    const records = new Map<string, StoredRecord>();
    const decoder = new TextDecoder();
    const consume = async (): Promise<void> => {
      for await (const record of consumer) {
        const { partition, offset, timestamp } = record;
        const key = decoder.decode(record.key ?? undefined);
        const value = record.value && decoder.decode(record.value);
        records.set(`${partition} ${offset} ${key}`, { partition, timestamp, key, value });
      }
    };
    const isAtEnd = (): boolean =>
      ends.every(({ partition, offset }) => (consumer.position({ topic, partition }) ?? -1) >= offset);
    const reachingEnd = waitUntil(isAtEnd, { timeoutMs: DEFAULT_TIMEOUT_MS, progress: () => records.size });
    await Promise.all([consume(), reachingEnd.then(() => consumer.close())]);
    return records;
  }
}
