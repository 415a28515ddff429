// Gives a worker the locks back that it held before a disconnection, a restart or a change of leader. The
// worker lists them in a ShareFetch for no records, and the response lists the granted ones as acquired.
//
// Invariants: a claim never counts as a delivery, and a granted lock is stored before the response.
import { forEachConcurrent } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import type { AcquiredRange } from '../../share/delivery.ts';
import type { ShareSession } from '../../share/share-session-cache.ts';
import type { BrokerContext, RequestContext } from '../context.ts';
import { CONCURRENT_PARTITIONS } from '../leader-partition.ts';
import type { AcquiredPartitionRecords } from './acquire-records.ts';
import {
  findAuthorizedPartition,
  openSharePartition,
  type RequestedPartition,
} from './share-session-request.ts';

/**
 * @param isComplete whether the claims list all that the worker holds. Its other records were in a response
 *   that it never received, and are returned.
 */
export async function claimRecords(
  broker: BrokerContext,
  context: RequestContext,
  session: ShareSession,
  requested: readonly RequestedPartition[],
  isComplete: boolean,
): Promise<AcquiredPartitionRecords[]> {
  const { memberId } = session;
  const results: AcquiredPartitionRecords[] = [];
  await forEachConcurrent(requested, CONCURRENT_PARTITIONS, async ({ partition, claims = [] }) => {
    await broker.scheduler.yieldIfNeeded(context.connection);
    if (session.ended) return;
    const resolved = findAuthorizedPartition(broker, context, partition);
    const share =
      resolved.partition === undefined
        ? resolved.error
        : await openSharePartition(broker, session, partition, resolved);
    const acquired: AcquiredRange[] = [];
    const result = { partition, image: resolved.image, acquired, records: [] };
    if (typeof share === 'number') {
      results.push({ ...result, error: share });
      return;
    }
    share.serveWorkers();
    await broker.scheduler.forEach(context.connection, claims, (claim) => {
      const { offset, deliveryCount } = claim;
      if (share.claim(memberId, claim))
        acquired.push({ firstOffset: offset, lastOffset: offset, deliveryCount });
    });
    if (isComplete && !session.ended)
      await share.returnRecords(
        memberId,
        acquired.map(({ firstOffset }) => firstOffset),
      );
    const error = await share.confirmLocksOf(memberId);
    results.push({ ...result, error: share.closed ? ErrorCode.NOT_LEADER_OR_FOLLOWER : error });
  });
  return results;
}
