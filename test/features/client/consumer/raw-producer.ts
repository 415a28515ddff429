// Sends handcrafted batches without the producer, so that a test controls codecs, transactions and sizes.
import assert from 'node:assert/strict';

import { createAdmin } from '@moldau/client/admin';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { isRetriable } from '@moldau/protocol';
import { buildBatch, type BatchOptions, type NewRecord } from '@moldau/protocol/records';
import { waitUntil } from '@moldau/runtime/test-support';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';

const utf8 = new TextEncoder();

export class RawProducer implements AsyncDisposable {
  readonly cluster: OpenCluster;
  readonly #transactionalId: string | null;

  constructor(brokers: string[], transactionalId: string | null = null) {
    this.#transactionalId = transactionalId;
    this.cluster = openCluster({ brokers });
  }

  async createTopic(topic: string, partitions: number): Promise<void> {
    await createAdmin(this.cluster).topics.create({ topic, partitions, replicationFactor: 1 });
  }

  /** Sends one batch and returns its base offset. Retries, because a new topic may have no leader yet. */
  async send(
    topic: string,
    partition: number,
    records: readonly NewRecord[],
    options: BatchOptions = {},
  ): Promise<number> {
    const batch = buildBatch({ ...options, records });
    const attempt = async (): Promise<number | false> => {
      const info = (await this.cluster.topics([topic])).get(topic)!;
      const partitionData = [newPartitionProduceData({ index: partition, records: batch })];
      const { message } = await this.cluster.request(
        info.partitions[partition]!.leader,
        { request: produceRequest, response: produceResponse },
        newProduceRequest({
          transactionalId: this.#transactionalId,
          acks: -1,
          timeoutMs: DEFAULT_TIMEOUT_MS,
          topicData: [newTopicProduceData({ name: topic, partitionData })],
        }),
        { maxVersion: this.#transactionalId === null ? 12 : 11 },
      );
      const response = message.responses[0]?.partitionResponses[0];
      if (response?.errorCode === 0) return response.baseOffset;
      assert(response !== undefined && isRetriable(response.errorCode), `error ${response?.errorCode}`);
      await this.cluster.refreshMetadata();
      return false;
    };
    const message = (): string => `${topic}-${partition} still returns retriable errors`;
    return await waitUntil(attempt, { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 50, message });
  }

  /** Sends records whose values are consecutive numbers starting at `from`. */
  async sendNumbers(
    topic: string,
    partition: number,
    from: number,
    count: number,
    options: BatchOptions = {},
  ): Promise<void> {
    const records = Array.from({ length: count }, (_, index) => ({
      timestamp: Date.now(),
      value: utf8.encode(String(from + index)),
    }));
    await this.send(topic, partition, records, options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster.close();
  }
}
