// Fan-out to all brokers, for data that each broker reports only for itself: groups, transactions and log
// directories.

import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import type { CallOptions } from './call-options.ts';
import { executeBatch, executeOne, type Outcome } from './ask-each.ts';
import type { AdminContext } from './door.ts';
import type { RequestOptions } from '../../cluster/cluster.ts';
import type { Results } from './results.ts';

/** Fetches the IDs of the current brokers. */
export async function fetchBrokerIds(
  context: AdminContext,
  description: string,
  call: CallOptions = {},
): Promise<readonly number[]> {
  const ids = await executeOne(
    context,
    description,
    'any',
    async (target, options) => {
      const message = newMetadataRequest({ topics: [], allowAutoTopicCreation: false });
      const response = await context.request(target, metadataApi, message, { ...options, minVersion: 4 });
      return { value: response.message.brokers.map(({ nodeId }) => nodeId) };
    },
    call,
  );
  // Requests are routed by cached metadata, so refresh it if a broker is new.
  if (ids.some((id) => !context.cluster.image.brokers.has(id))) await context.cluster.refreshMetadata(description);
  return ids;
}

const metadataApi = { request: metadataRequest, response: metadataResponse };

/**
 * Sends a request to each broker. A broker that stays unreachable until the timeout gets its own error
 * result.
 */
export async function executeOnBrokers<Value>(
  context: AdminContext,
  description: string,
  brokers: readonly number[],
  send: (broker: number, options: RequestOptions & { readonly timeout: number }) => Promise<Outcome<Value>>,
  call: CallOptions,
): Promise<Results<number, Value>> {
  return executeBatch<number, Value>(
    context,
    {
      description,
      items: brokers,
      route: (batch) => Promise.resolve(batch.map((broker) => ({ target: broker }))),
      send: async (_, batch, options) => Promise.all(batch.map((broker) => send(broker, options))),
    },
    call,
  );
}
