// Fetch quotas. A response that would exceed the quota is replaced by an empty one with a throttle time
// (KIP-219), so a client cannot exceed its rate with large fetches. The withheld bytes are not counted, and
// the client fetches them again.
import { Writer } from '@moldau/protocol';
import { fetchResponse, type FetchResponse } from '@moldau/protocol/generated/fetch.ts';
import type { RequestContext, Services } from '../services.ts';

/** Kafka counts the length prefix too. */
const LENGTH_SIZE = 4;

/** Returns the largest response that the client's quota could ever allow. */
export function maxFetchBytesForQuota({ quotas }: Services, context: RequestContext): number {
  return quotas.active ? Math.trunc(quotas.maxFetchBytes(context)) : Number.POSITIVE_INFINITY;
}

/** Records the response against the quota. Returns true, and throttles the client, if it must be withheld. */
export function exceedsQuota(
  { quotas, clock }: Services,
  context: RequestContext,
  response: FetchResponse,
): boolean {
  if (!quotas.active) return false;
  const workMs = context.throttleForWork();
  // Without a byte rate quota, there is no need to compute the size.
  if (quotas.maxFetchBytes(context) === Number.POSITIVE_INFINITY) return workMs > 0;
  const bytes = encodedResponseSize(response, context.apiVersion);
  const nowMs = clock.monotonic();
  const bytesMs = quotas.recordFetch(context, bytes, nowMs);
  if (workMs === 0 && bytesMs === 0) return false;
  quotas.unrecordFetch(context, bytes, nowMs);
  context.throttle(bytesMs);
  return true;
}

function encodedResponseSize(response: FetchResponse, version: number): number {
  const writer = new Writer();
  fetchResponse.encode(writer, response, version);
  return writer.length + LENGTH_SIZE;
}
