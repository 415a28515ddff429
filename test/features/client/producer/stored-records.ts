// Reads a partition with plain Fetch requests, so that the producer tests do not depend on the consumer.
import assert from 'node:assert/strict';
import type { OpenCluster } from '@moldau/client/cluster';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import {
  batchCodecId,
  batchSizeInBytes,
  concatRecords,
  openBatch,
  type RecordHeader,
} from '@moldau/protocol/records';

export interface StoredRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly RecordHeader[];
  /** The codec ID of the batch. */
  readonly codec: number;
}

/** The last Fetch version that uses topic names. */
const FETCH_BY_NAME_MAX_VERSION = 12;
const MAX_BYTES = 8 * 1024 * 1024;

/** Returns all records of a partition in order. */
export async function storedRecords(
  cluster: OpenCluster,
  topic: string,
  partition: number,
): Promise<StoredRecord[]> {
  const found: StoredRecord[] = [];
  let offset = 0;
  for (;;) {
    const info = (await cluster.topics([topic])).get(topic)!;
    const partitions = [newFetchPartition({ partition, fetchOffset: offset, partitionMaxBytes: MAX_BYTES })];
    const request = newFetchRequest({
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: MAX_BYTES,
      topics: [newFetchTopic({ topic, partitions })],
    });
    const api = { request: fetchRequest, response: fetchResponse };
    const response = await cluster.request(info.partitions[partition]!.leader, api, request, {
      maxVersion: FETCH_BY_NAME_MAX_VERSION,
    });
    const data = response.message.responses[0]?.partitions[0];
    assert.equal(data?.errorCode, 0);
    const bytes = concatRecords(data.records);
    for (
      let at = 0;
      at + 12 < bytes.length && at + batchSizeInBytes(bytes, at) <= bytes.length;
      at += batchSizeInBytes(bytes, at)
    ) {
      const cursor = openBatch(bytes, at);
      while (cursor.next()) {
        found.push({
          offset: cursor.offset,
          timestamp: cursor.timestamp,
          key: text(cursor.key),
          value: text(cursor.value),
          headers: cursor.headers.map(({ key, value }) => ({
            key,
            value: value === null ? null : value.slice(),
          })),
          codec: batchCodecId(bytes, at),
        });
      }
      offset = found.at(-1)!.offset + 1;
    }
    if (offset >= data.highWatermark) return found;
  }
}

function text(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString();
}
