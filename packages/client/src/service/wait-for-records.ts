// Watches many quiet topics of one broker with a single long poll.

import { ZERO_UUID } from '@moldau/protocol';
import { newFetchPartition, newFetchRequest } from '@moldau/protocol/messages/fetch';
import type { Cluster } from '../cluster/cluster.ts';
import { acquireConnectionKey } from '../cluster/connection-keys.ts';
import { FETCH, FETCH_BY_NAME_VERSION } from '../cluster/fetch-partition.ts';

const READ_COMMITTED = 1;
const TIMEOUT_MS = 2000;

/**
 * Resolves when partition 0 of one of the topics has committed records at its position or an error, or after
 * `maxWaitMs`.
 *
 * @throws KafkaError if the request fails
 */
export async function waitForRecords(
  cluster: Cluster,
  leader: number,
  positions: ReadonlyMap<string, number>,
  maxWaitMs: number,
): Promise<void> {
  const topics = Array.from(positions, ([topic, fetchOffset]) => ({
    topic,
    topicId: ZERO_UUID,
    partitions: [newFetchPartition({ fetchOffset, partitionMaxBytes: 1 })],
  }));
  const request = newFetchRequest({ minBytes: 1, maxWaitMs, isolationLevel: READ_COMMITTED, topics });
  const lease = acquireConnectionKey(cluster, 'state');
  try {
    await cluster.request(leader, FETCH, request, {
      timeout: TIMEOUT_MS,
      brokerWaitMs: maxWaitMs,
      connectionKey: lease.key,
      disconnectOnTimeout: true,
      maxVersion: FETCH_BY_NAME_VERSION,
    });
  } finally {
    lease.release();
  }
}
