// Fan-out to all brokers, for data that each broker reports only for itself: groups, transactions and log
// directories.

import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import type { CallOptions } from './call-options.ts';
import { askEach, askOne, type Outcome } from './ask-each.ts';
import type { AdminDoor } from './door.ts';
import type { RequestOptions } from '../../cluster/cluster.ts';
import type { Results } from './results.ts';

/** Fetches the IDs of the current brokers. */
export async function brokerIds(
  door: AdminDoor,
  what: string,
  call: CallOptions = {},
): Promise<readonly number[]> {
  const ids = await askOne(
    door,
    what,
    'any',
    async (target, options) => {
      const message = newMetadataRequest({ topics: [], allowAutoTopicCreation: false });
      const answer = await door.ask(target, metadataApi, message, { ...options, minVersion: 4 });
      return { value: answer.message.brokers.map(({ nodeId }) => nodeId) };
    },
    call,
  );
  // Requests are routed by cached metadata, so refresh it if a broker is new.
  if (ids.some((id) => !door.cluster.image.brokers.has(id))) await door.cluster.refreshMetadata(what);
  return ids;
}

const metadataApi = { request: metadataRequest, response: metadataResponse };

/**
 * Sends a request to each broker. A broker that stays unreachable until the timeout gets its own error
 * result.
 */
export async function askBrokers<Value>(
  door: AdminDoor,
  what: string,
  brokers: readonly number[],
  send: (broker: number, options: RequestOptions & { readonly timeout: number }) => Promise<Outcome<Value>>,
  call: CallOptions,
): Promise<Results<number, Value>> {
  return askEach<number, Value>(
    door,
    {
      what,
      items: brokers,
      route: (some) => Promise.resolve(some.map((broker) => ({ target: broker }))),
      send: async (_, some, options) => Promise.all(some.map((broker) => send(broker, options))),
    },
    call,
  );
}
