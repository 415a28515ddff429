// FetchTopicKeys, a Moldau extension. It gives a Connect worker the key for the secrets in its config topic,
// and a mirror the keys of all topics.
//
// Invariants:
// - A client gets a key only with READ on its topic, and creates one only with WRITE as well.
// - A broker that strangers can reach without authentication withholds the key of the built-in worker.
// - Only a mirror sets the key of its copy.
import { ErrorCode, PRIVILEGED_TOPICS } from '@moldau/protocol';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import {
  type FetchTopicKeysRequest,
  fetchTopicKeysRequest,
  type FetchTopicKeysResponse,
  fetchTopicKeysResponse,
  newFetchTopicKeysResponse,
} from '@moldau/protocol/messages/fetch-topic-keys';
import { DiskError } from '@moldau/runtime';
import { isFrozen } from '../../metadata-image/mirrored-topic.ts';
import { MetadataError } from '../../metadata/metadata-store.ts';
import { findTopicKey, storeTopicKey } from '../../metadata/stored-secrets.ts';
import type { BrokerContext } from '../context.ts';
import { defineApi } from '../define-api.ts';

const KEY_BYTES = 32;

export const fetchTopicKeys = defineApi<FetchTopicKeysRequest, FetchTopicKeysResponse>({
  request: fetchTopicKeysRequest,
  response: fetchTopicKeysResponse,
  async handle(broker, context, request) {
    const isAllowed = (operation: number, topic: string): boolean =>
      broker.access.isAllowed(context, operation, ResourceType.TOPIC, topic) &&
      !(broker.exposureLockReason !== undefined && PRIVILEGED_TOPICS.includes(topic));
    if (request.topic !== null && !isAllowed(AclOperation.READ, request.topic)) {
      broker.audit.denied(context, 'read', `topic ${request.topic}`);
      return newFetchTopicKeysResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED });
    }
    try {
      if (request.topic !== null && isAllowed(AclOperation.WRITE, request.topic))
        await createIfRequested(broker, request.topic, request);
      const keys = [];
      for (const topic of request.topic === null ? broker.metadata.image.topicKeys.keys() : [request.topic]) {
        await broker.scheduler.yieldIfNeeded(context.connection);
        const secret = isAllowed(AclOperation.READ, topic) ? await findTopicKey(broker, topic) : undefined;
        if (secret !== undefined) keys.push({ topic, secret });
      }
      return newFetchTopicKeysResponse({ keys });
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof MetadataError)) throw error;
      return newFetchTopicKeysResponse({
        errorCode: ErrorCode.KAFKA_STORAGE_ERROR,
        errorMessage: error.message,
      });
    }
  },
});

async function createIfRequested(
  broker: BrokerContext,
  topic: string,
  { createIfMissing, replaceIfLost }: FetchTopicKeysRequest,
): Promise<void> {
  const { image } = broker.metadata;
  if (!image.topics.has(topic) || image.mirroredTopics.has(topic) || isFrozen(image)) return;
  const stored = image.topicKeys.get(topic);
  const isRequested = stored === undefined ? createIfMissing : replaceIfLost;
  if (isRequested && (await findTopicKey(broker, topic)) === undefined)
    await storeTopicKey(broker, topic, broker.random.bytes(KEY_BYTES), stored);
}
