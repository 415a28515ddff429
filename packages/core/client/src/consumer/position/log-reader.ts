// Reads the batch headers of one partition from its leader, for checkPosition(), and single records.
//
// Invariants:
// - The log end comes from ListOffsets, which a new leader never reports too low (KIP-207).
// - An empty response before the log end is an error. It never counts as a missing batch.

import { partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { CompressionError } from '@moldau/protocol/compression';
import {
  batchNextOffset,
  batchPositions,
  openBatch,
  RecordError,
  type RecordView,
} from '@moldau/protocol/records';
import type { Cluster, PartitionInfo, RequestOptions } from '../../cluster/cluster.ts';
import { fetchPartition } from '../../cluster/fetch-partition.ts';
import { brokerError, clientError } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import { scanCompleteBatches } from '../fetch/batch-scan.ts';
import { listOffsets } from './list-offsets.ts';
import {
  type BatchMark,
  canBeMarked,
  type LogReader,
  type LogState,
  markOf,
  topicIdText,
} from './log-position.ts';

/** A broker always returns the first batch in full (KIP-74). */
const ONE_BATCH_BYTES = 1;
const SCAN_BYTES = 1024 * 1024;

/** They apply to each request. */
type ReaderOptions = Pick<RequestOptions, 'signal' | 'timeout'>;

type FoundRecord = Pick<RecordView, 'offset' | 'timestamp' | 'key' | 'value'>;

interface RecordReader {
  /** Yields the readable records that the log has at these offsets. It fetches each batch once. */
  recordsAt(offsets: readonly number[]): AsyncIterable<FoundRecord>;
}

/** Returns a reader whose methods throw KafkaError. After a retriable one, repeat the whole check. */
export function openLogReader(
  cluster: Cluster,
  partition: TopicPartition,
  options: ReaderOptions,
): LogReader & RecordReader {
  return new LeaderLogReader(cluster, partition, options);
}

class LeaderLogReader implements LogReader, RecordReader {
  readonly #cluster: Cluster;
  readonly #partition: TopicPartition;
  readonly #options: ReaderOptions;

  constructor(cluster: Cluster, { topic, partition }: TopicPartition, options: ReaderOptions) {
    this.#cluster = cluster;
    this.#partition = { topic, partition };
    this.#options = options;
  }

  async describe(): Promise<LogState> {
    const options = { ...this.#options, isolation: 'read_uncommitted' } as const;
    const list = async (at: 'earliest' | 'latest'): Promise<number> => {
      const found = await listOffsets(this.#cluster, [{ ...this.#partition, at }], options);
      return found.get(partitionKey(this.#partition))!.offset;
    };
    const [startOffset, endOffset] = await Promise.all([list('earliest'), list('latest')]);
    const { leaderEpoch } = await this.#leader();
    const topicId = topicIdText(this.#cluster.image.topics.get(this.#partition.topic)?.id);
    return { topicId, leaderEpoch, startOffset, endOffset };
  }

  async batchAt(offset: number): Promise<BatchMark | undefined> {
    const bytes = await this.#fetch(offset, ONE_BATCH_BYTES);
    return bytes === undefined ? undefined : markOf(bytes, 0);
  }

  async *scan(from: number, to: number): AsyncIterable<BatchMark> {
    for (let offset = from; offset < to;) {
      const bytes = await this.#fetch(offset, SCAN_BYTES);
      if (bytes === undefined) throw this.#error('the log changed while it was being compared', offset);
      for (const at of batchPositions(bytes)) {
        const batch = markOf(bytes, at);
        if (batch.offset >= to) return;
        if (batch.nextOffset > offset && canBeMarked(bytes, at)) yield batch;
        offset = Math.max(offset, batch.nextOffset);
      }
    }
  }

  async *recordsAt(offsets: readonly number[]): AsyncIterable<FoundRecord> {
    const wanted = new Set(offsets);
    let nextOffset = 0;
    for (const offset of offsets.toSorted((a, b) => a - b)) {
      const bytes = offset < nextOffset ? undefined : await this.#fetch(offset, ONE_BATCH_BYTES);
      if (bytes === undefined) continue;
      nextOffset = batchNextOffset(bytes, 0);
      try {
        for (const cursor = openBatch(bytes, 0); cursor.next();)
          if (wanted.has(cursor.offset))
            yield {
              offset: cursor.offset,
              timestamp: cursor.timestamp,
              key: cursor.key,
              value: cursor.value,
            };
      } catch (error) {
        if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
      }
    }
  }

  /** Returns at least one complete batch, or undefined if the offset is not in the log. */
  async #fetch(offset: number, maxBytes: number): Promise<Uint8Array | undefined> {
    const { topic, partition } = this.#partition;
    const { leader, leaderEpoch } = await this.#leader();
    const fetch = { topic, partition, leader, leaderEpoch, offset, maxBytes };
    const result = await fetchPartition(this.#cluster, fetch, this.#options);
    if (!result.ok) {
      if (result.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE) return undefined;
      void this.#cluster.refreshMetadata().catch(() => {});
      throw brokerError(result.errorCode, { topic, partition, offset });
    }
    const { bytes, highWatermark } = result;
    const { end, nextOffset = offset } = scanCompleteBatches(bytes);
    if (nextOffset > offset) return bytes.subarray(0, end);
    if (offset >= highWatermark) return undefined;
    throw this.#error('the broker returned no valid batch, although the log ends later', offset);
  }

  async #leader(): Promise<PartitionInfo> {
    const { topic, partition } = this.#partition;
    const topics = await this.#cluster.topics([topic], this.#options);
    const info = topics.get(topic)?.partitions[partition];
    if (info !== undefined && info.leader >= 0) return info;
    void this.#cluster.refreshMetadata().catch(() => {});
    throw brokerError(ErrorCode.LEADER_NOT_AVAILABLE, this.#partition);
  }

  #error(message: string, offset: number): Error {
    return clientError('PROTOCOL_ERROR', message, { ...this.#partition, offset, retriable: true });
  }
}
