// AcquireSharePermits, a Moldau extension: both ends of the request with which partition leaders share a
// group's rate limit. The broker of the group's coordinator counts the permits.
//
// Invariant: a leader that cannot reach that broker gets no permits.
import { ErrorCode } from '@moldau/protocol';
import { AclOperation } from '@moldau/protocol/acls';
import {
  type AcquireSharePermitsRequest,
  acquireSharePermitsRequest,
  type AcquireSharePermitsResponse,
  acquireSharePermitsResponse,
  newAcquireSharePermitsRequest,
  newAcquireSharePermitsResponse,
} from '@moldau/protocol/messages/acquire-share-permits';
import { GROUP_METADATA_TOPIC } from '../../config/internal-topics.ts';
import { PeerError } from '../../peers/peers.ts';
import { MAX_PERMIT_RETRY_MS } from '../../share/share-rate-limits.ts';
import type { ShareSession } from '../../share/share-session-cache.ts';
import type { BrokerContext } from '../context.ts';
import { defineApi } from '../define-api.ts';

const API = { request: acquireSharePermitsRequest, response: acquireSharePermitsResponse };

export const acquireSharePermits = defineApi<AcquireSharePermitsRequest, AcquireSharePermitsResponse>({
  ...API,
  guard: (acl, request) =>
    acl.allowsCluster(AclOperation.CLUSTER_ACTION)
      ? { allowed: request }
      : { denied: failed(ErrorCode.CLUSTER_AUTHORIZATION_FAILED) },
  handle(broker, _context, { groupId, brokerId, wanted, unused, unusedGrantId }) {
    const { shares, clock, metadata } = broker;
    if (findCoordinator(broker, groupId) !== broker.brokerId) return failed(ErrorCode.NOT_COORDINATOR);
    if (unused > 0) shares.rateLimits.release(groupId, unusedGrantId, unused);
    if (wanted <= 0) return newAcquireSharePermitsResponse();
    if (!metadata.image.brokers.has(brokerId)) return failed(ErrorCode.BROKER_ID_NOT_REGISTERED);
    return newAcquireSharePermitsResponse(
      shares.rateLimits.take(groupId, brokerId, wanted, clock.monotonic()),
    );
  },
});

/** Takes or returns permits. A failure is a response without permits. */
export async function requestPermits(
  broker: BrokerContext,
  groupId: string,
  change: { readonly wanted: number } | { readonly unused: number; readonly unusedGrantId: number },
): Promise<AcquireSharePermitsResponse> {
  const coordinator = findCoordinator(broker, groupId);
  if (coordinator === undefined) return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE);
  const request = newAcquireSharePermitsRequest({ groupId, brokerId: broker.brokerId, ...change });
  try {
    return await broker.peers.send(coordinator, API, request);
  } catch (error) {
    if (error instanceof PeerError) return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE);
    throw error;
  }
}

/** Frees the permits of the records that a worker has received in its last response and not started. */
export function returnPermits(broker: BrokerContext, session: ShareSession, count: number): void {
  const grant = session.lastGrant;
  session.lastGrant = undefined;
  if (grant === undefined || count <= 0) return;
  const unused = Math.min(count, grant.permits);
  void requestPermits(broker, session.groupId, { unused, unusedGrantId: grant.grantId });
}

function findCoordinator({ metadata, groups }: BrokerContext, groupId: string): number | undefined {
  return metadata.image.topics.get(GROUP_METADATA_TOPIC)?.partitions[groups.partitionFor(groupId)]?.leader;
}

function failed(errorCode: ErrorCode): AcquireSharePermitsResponse {
  return newAcquireSharePermitsResponse({ errorCode, retryAfterMs: MAX_PERMIT_RETRY_MS });
}
