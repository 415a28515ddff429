// Ends the long polls of share consumers while the broker's clock is manual. A share consumer sends its
// acknowledgements with its next fetch, so a fetch that never expires would hold them back.
import { setTimeout as delay } from 'node:timers/promises';
import type { RequestInterceptor } from '@moldau/broker';
import { ApiKey } from '@moldau/protocol';
import type { ShareFetchRequest, ShareFetchResponse } from '@moldau/protocol/messages/share-fetch';

/** The real time that an empty response takes. */
const POLL_MS = 20;

export function withSharePolling(next: RequestInterceptor): RequestInterceptor {
  return (request, handle) => {
    const message = request.message as ShareFetchRequest;
    if (request.apiKey !== ApiKey.ShareFetch || message.maxWaitMs <= 0) return next(request, handle);
    message.maxWaitMs = 0;
    return next(request, async () => {
      const response = (await handle()) as ShareFetchResponse;
      const partitions = response.responses.flatMap((topic) => topic.partitions);
      if (partitions.every(({ acquiredRecords }) => acquiredRecords.length === 0)) await delay(POLL_MS);
      return response;
    });
  };
}
