// Lists the offsets of all partitions of one incarnation of a topic, and finds the ends for a query.
//
//   log start          last stable offset               high watermark
//   ├──────────────────┼────────────────────────────────┤
//    the query's range  an open transaction, and any committed records that it hides

import { type Kafka, KafkaError } from '@moldau/client';
import { fetchPartition } from '@moldau/client/cluster';
import { type Leader, StaleStateError, PartitionCursor, StateTopic } from '@moldau/client/service';
import { InternalLimit, sleep } from '@moldau/primitives';
import { errorName, isRetriable, isTopicRecreated, uuidFromString, ZERO_UUID } from '@moldau/protocol';
import {
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchPositions,
} from '@moldau/protocol/records';

export interface ListedOffset {
  readonly offset: number;
  /** The epoch of the leader that has reported the offset, or -1. */
  readonly leaderEpoch: number;
}

const FETCH_BYTES = new InternalLimit('sql.fetch-bytes', 2 * 1024 * 1024, [1, 400]);
/** Stream applications commit every 100 ms. */
const TRANSACTION_WAIT_MS = 1000;
const TRANSACTION_POLL_MS = 50;
/** If more than this follows an open transaction's start, committed records are assumed to be among it. */
const MAX_UNSTABLE_BYTES = 8 * 1024 * 1024;

export class TopicOffsets {
  readonly topic: StateTopic;
  readonly #kafka: Kafka;
  readonly #signal: AbortSignal;
  readonly #partitions: readonly number[];

  static async open(kafka: Kafka, name: string, signal: AbortSignal): Promise<TopicOffsets> {
    const { id, partitions, isDenied } = await describe(kafka, name, signal);
    const topic = new StateTopic(kafka.cluster, name, { signal, id, maxFetchBytes: FETCH_BYTES.value });
    const offsets = new TopicOffsets(kafka, topic, partitions, signal);
    // A long-lived client can have cached an earlier incarnation. A retry refreshes its metadata.
    await offsets.retry(async () => {
      const cached = (await kafka.cluster.topics([name], { signal })).get(name)!;
      if (isTopicRecreated(id, cached.id))
        throw new KafkaError('INCONSISTENT_TOPIC_ID', { topic: name, retriable: true });
    });
    if (isDenied) await offsets.#checkReadAccess();
    return offsets;
  }

  private constructor(kafka: Kafka, topic: StateTopic, partitions: readonly number[], signal: AbortSignal) {
    this.#kafka = kafka;
    this.topic = topic;
    this.#partitions = partitions;
    this.#signal = signal;
  }

  /**
   * Sends a fetch, which the broker denies and audits. An empty topic would need none, and an external
   * registry would then show its schema.
   */
  #checkReadAccess(): Promise<void> {
    const cursor = new PartitionCursor({ topic: this.topic.name, partition: 0 }, this.#kafka.cluster.clock, {
      startOffset: 0,
    });
    return this.retry(async (deadline) => {
      const [leader] = await this.topic.findLeaders([0], deadline);
      await this.topic.fetch(leader!, [cursor], 0, () => {});
    });
  }

  /** Repeats `attempt` after transient failures, for at most the client's request timeout. */
  retry<T>(attempt: (deadline: number) => Promise<T>): Promise<T> {
    const { clock, requestTimeout } = this.#kafka.cluster;
    const deadline = clock.monotonic() + requestTimeout;
    return this.topic.retry(deadline, () => attempt(deadline));
  }

  /** Returns the offsets by partition. */
  list(which: Parameters<StateTopic['listOffsets']>[1]): Promise<ListedOffset[]> {
    return this.retry(async (deadline) => {
      const listed: ListedOffset[] = [];
      const listAt = async (leader: Leader): Promise<void> => {
        const offsets = await this.topic.listOffsets(leader, which);
        for (const { partition, leaderEpoch } of leader.partitions)
          listed[partition] = { offset: offsets.get(partition)!, leaderEpoch };
      };
      await Promise.all((await this.topic.findLeaders(this.#partitions, deadline)).map(listAt));
      return listed;
    });
  }

  /** Throws if the topic was recreated. ListOffsets does not notice that, because it has no topic id. */
  async checkIncarnation(): Promise<void> {
    const { name, id } = this.topic;
    if (isTopicRecreated(id, (await describe(this.#kafka, name, this.#signal)).id))
      throw new StaleStateError('TOPIC_DELETED', 'the topic was deleted', { topic: name });
  }

  /**
   * Returns the last stable offsets, after a short wait for open transactions. They include every record that
   * was committed before the call, unless there is a `blockedPartition`.
   */
  async findEnds(): Promise<{ readonly ends: ListedOffset[]; readonly blockedPartition?: number }> {
    const { clock } = this.#kafka.cluster;
    const highWatermarks = await this.list('high-watermark');
    const deadline = clock.monotonic() + TRANSACTION_WAIT_MS;
    let ends = await this.list('last-stable');
    const isOpen = (partition: number): boolean =>
      ends[partition]!.offset < highWatermarks[partition]!.offset;
    while (this.#partitions.some(isOpen) && clock.monotonic() < deadline) {
      await sleep(clock, TRANSACTION_POLL_MS, this.#signal);
      ends = await this.list('last-stable');
    }
    for (const partition of this.#partitions.filter(isOpen))
      if (!(await this.#isUncommitted(partition, ends[partition]!.offset, highWatermarks[partition]!.offset)))
        return { ends, blockedPartition: partition };
    return { ends };
  }

  /** Returns true if all batches from `offset` to `end` are known to belong to open transactions. */
  #isUncommitted(partition: number, offset: number, end: number): Promise<boolean> {
    return this.retry(async (deadline) => {
      const { id, options } = (await this.topic.findLeaders([partition], deadline))[0]!;
      const place = { topic: this.topic.name, partition, offset };
      const fetch = { ...place, leader: id, maxBytes: MAX_UNSTABLE_BYTES };
      const result = await fetchPartition(this.#kafka.cluster, fetch, options);
      if (!result.ok)
        throw new KafkaError(errorName(result.errorCode), {
          ...place,
          retriable: isRetriable(result.errorCode),
        });
      for (const at of batchPositions(result.bytes)) {
        if (batchIsControl(result.bytes, at) || !batchIsTransactional(result.bytes, at)) return false;
        if (batchNextOffset(result.bytes, at) >= end) return true;
      }
      return false;
    });
  }
}

async function describe(
  kafka: Kafka,
  name: string,
  signal: AbortSignal,
): Promise<{ readonly id: Uint8Array; readonly partitions: number[]; readonly isDenied: boolean }> {
  const { id, partitions, authorizedOperations } = await kafka.admin.topics.describe(name, {
    authorizedOperations: true,
    signal,
    timeout: kafka.cluster.requestTimeout,
  });
  return {
    id: id === undefined ? ZERO_UUID : uuidFromString(id),
    partitions: [...partitions.keys()],
    isDenied: authorizedOperations?.includes('read') === false,
  };
}
