// The ACL check. A topic that the client may not describe is denied if the request names it, and omitted if
// the request asks for all topics. Auto-creating a topic needs CREATE on the cluster or on the topic.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newMetadataResponseTopic,
  type MetadataRequest,
  type MetadataRequestTopic,
  type MetadataResponse,
} from '@moldau/protocol/generated/metadata.ts';
import { isZeroUuid, uuidToString } from '@moldau/protocol/uuid.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { clusterOperations } from './cluster-guards.ts';
import { split, type Asking, type Guard } from './guard.ts';
import { topicOperations } from './topic-guards.ts';

/** Versions 10 and 11 have a topic id field, but brokers do not support it. */
export const TOPIC_IDS_VERSION = 12;

/**
 * The name that identifies a requested topic, or null if its id does. A non-zero id takes precedence:
 * the Java client sends an empty name with it, not null. The handler and the ACL check must agree on this.
 */
export const requestedName = ({ name, topicId }: MetadataRequestTopic): string | null =>
  isZeroUuid(topicId) ? name : null;

export const metadataGuard: Guard<MetadataRequest, MetadataResponse> = (asking, request) => {
  const { kept, refused } = split(request.topics ?? [], (topic) => mayAsk(asking, request, topic));
  // The name is nullable only in versions that support topic ids.
  const hiddenName = asking.context.apiVersion >= TOPIC_IDS_VERSION ? null : '';
  const refusals = refused.map((topic) =>
    // Echoes only the identifier that the client sent, so a topic id never reveals a name.
    newMetadataResponseTopic({
      errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
      name: requestedName(topic) ?? hiddenName,
      topicId: topic.topicId,
    }),
  );
  const all = request.topics === null || request.topics.length === 0;
  // In version 0, an empty list means all topics. If all named topics are denied, keep one in the request and
  // prevent its creation.
  const emptied = !all && kept.length === 0;
  return {
    allowed: emptied
      ? { ...request, topics: refused.slice(0, 1), allowAutoTopicCreation: false }
      : { ...request, topics: all ? request.topics : kept },
    finish(response) {
      const seen = emptied
        ? []
        : response.topics.filter(({ name }) => name === null || !all || describes(asking, name));
      response.topics = [...seen, ...refusals];
      if (request.includeTopicAuthorizedOperations) {
        // This includes topics that do not exist.
        for (const topic of seen)
          if (topic.name !== null) topic.topicAuthorizedOperations = topicOperations(asking, topic.name);
      }
      if (!request.includeClusterAuthorizedOperations) return;
      response.clusterAuthorizedOperations = clusterOperations(asking);
    },
  };
};

const describes = (asking: Asking, name: string): boolean => asking.topic(AclOperation.DESCRIBE, name);

function mayAsk(asking: Asking, request: MetadataRequest, topic: MetadataRequestTopic): boolean {
  const name = requestedName(topic);
  const { image } = asking.services.metadata;
  if (name === null) {
    const known = image.topicNamesById.get(uuidToString(topic.topicId));
    return known === undefined || describes(asking, known);
  }
  if (!describes(asking, name)) return false;
  const created =
    request.allowAutoTopicCreation &&
    asking.services.settings.autoCreateTopicsEnable &&
    !image.topics.has(name);
  return !created || asking.cluster(AclOperation.CREATE) || asking.topic(AclOperation.CREATE, name);
}
