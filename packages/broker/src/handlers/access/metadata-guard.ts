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
import { authorizedClusterOperations } from './cluster-guards.ts';
import { splitByAccess, type RequestAuthorizer, type Guard } from './guard.ts';
import { authorizedTopicOperations } from './topic-guards.ts';

/** Versions 10 and 11 have a topic id field, but brokers do not support it. */
export const TOPIC_IDS_VERSION = 12;

/**
 * The name that identifies a requested topic, or null if its id does. A non-zero id takes precedence:
 * the Java client sends an empty name with it, not null. The handler and the ACL check must agree on this.
 */
export const requestedName = ({ name, topicId }: MetadataRequestTopic): string | null =>
  isZeroUuid(topicId) ? name : null;

export const metadataGuard: Guard<MetadataRequest, MetadataResponse> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.topics ?? [], (topic) => isTopicRequestAllowed(acl, request, topic));
  // The name is nullable only in versions that support topic ids.
  const hiddenName = acl.context.apiVersion >= TOPIC_IDS_VERSION ? null : '';
  const denials = denied.map((topic) =>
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
  const allDenied = !all && allowed.length === 0;
  return {
    allowed: allDenied
      ? { ...request, topics: denied.slice(0, 1), allowAutoTopicCreation: false }
      : { ...request, topics: all ? request.topics : allowed },
    finish(response) {
      const visible = allDenied
        ? []
        : response.topics.filter(({ name }) => name === null || !all || canDescribeTopic(acl, name));
      response.topics = [...visible, ...denials];
      if (request.includeTopicAuthorizedOperations) {
        // This includes topics that do not exist.
        for (const topic of visible)
          if (topic.name !== null) topic.topicAuthorizedOperations = authorizedTopicOperations(acl, topic.name);
      }
      if (!request.includeClusterAuthorizedOperations) return;
      response.clusterAuthorizedOperations = authorizedClusterOperations(acl);
    },
  };
};

const canDescribeTopic = (acl: RequestAuthorizer, name: string): boolean => acl.allowsTopic(AclOperation.DESCRIBE, name);

function isTopicRequestAllowed(acl: RequestAuthorizer, request: MetadataRequest, topic: MetadataRequestTopic): boolean {
  const name = requestedName(topic);
  const { image } = acl.services.metadata;
  if (name === null) {
    const known = image.topicNamesById.get(uuidToString(topic.topicId));
    return known === undefined || canDescribeTopic(acl, known);
  }
  if (!canDescribeTopic(acl, name)) return false;
  const wouldCreate =
    request.allowAutoTopicCreation &&
    acl.services.config.autoCreateTopicsEnable &&
    !image.topics.has(name);
  return !wouldCreate || acl.allowsCluster(AclOperation.CREATE) || acl.allowsTopic(AclOperation.CREATE, name);
}
