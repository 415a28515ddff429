// AlterMirror and DescribeMirrors, which are Moldau extensions. @moldau/mirror does their work.
//
//   request                       requires
//   AlterMirror                   ALTER on the cluster
//   ... the operation `fence`     CLUSTER_ACTION on the cluster, and a permit from the operation `permit`
//   ... `read-files`              CLUSTER_ACTION on the cluster
//   ... `join`                    the token of a move (move-tokens.ts)
//   DescribeMirrors               DESCRIBE on the cluster, and on each topic and group that it reports
//   ... with `includeUsers`       CLUSTER_ACTION on the cluster, and an authorizer that enforces it
//   ... with `onlyRecoveryPoints` nothing, because every connector needs it. It reports only times, whether
//                                 this is a drill, and where the schema registry is. `connectorTopic` counts
//                                 only with DESCRIBE on it.
//
// Invariants:
// - No response contains the credentials for a source.
// - Without a permit, no mirror can fence its source.
import { hours } from '@moldau/primitives';
import { ErrorCode, PRODUCER_ID_RANGE } from '@moldau/protocol';
import { AclOperation, CLUSTER_NAME, ResourceType } from '@moldau/protocol/acls';
import {
  type AlterMirrorRequest,
  alterMirrorRequest,
  type AlterMirrorResponse,
  alterMirrorResponse,
  newAlterMirrorResponse,
} from '@moldau/protocol/messages/alter-mirror';
import {
  type DescribeMirrorsRequest,
  describeMirrorsRequest,
  type DescribeMirrorsResponse,
  describeMirrorsResponse,
  newDescribeMirrorsResponse,
} from '@moldau/protocol/messages/describe-mirrors';
import { enumName } from '../../instrumentation/audit-log.ts';
import { isFrozen, isFullCopy, listCoordinatorEndpoints } from '../../metadata-image/mirrored-topic.ts';
import { isMoveUser } from '../../metadata/controller/move-users.ts';
import { BROKER_PRINCIPAL } from '../../security/acls/access-control.ts';
import type { Fence } from '../../security/fence.ts';
import type { BrokerContext, RequestContext } from '../context.ts';
import { defineApi } from '../define-api.ts';
import { alterMoveTokens } from './move-tokens.ts';
import { advertisedUrls } from '../advertised-brokers.ts';

/** The built-in Connect worker is beside a registry at this path. */
const REGISTRY_PATH = /\/schema-registry\/*$/;
/** The operations that a mirror sends to its source. */
const TARGET_OPERATIONS = ['fence', 'read-files'];
const UNAVAILABLE = {
  errorCode: ErrorCode.BROKER_NOT_AVAILABLE,
  errorMessage: 'This broker does not run mirrors. It is starting, read-only or a test broker.',
};

export const FULL_COPY_REASON = 'The broker is a full copy of another one. Connect to that.';

const NOT_PERMITTED = {
  errorCode: ErrorCode.POLICY_VIOLATION,
  errorMessage: 'No administrator of this node has permitted the switch, or the permit has expired.',
};

/** Names the mirror and the addresses of its source. The rest of a token URL can contain a secret. */
function describeResource({ name, operation, source, selectedTopics }: AlterMirrorRequest): string {
  if (operation === 'delete-copy') return `${name} topics ${selectedTopics?.join(',')}`;
  if (source === null) return name;
  const tokenHost = URL.parse(source.sasl?.tokenUrl ?? '')?.host ?? [];
  return `${name} from ${source.brokers.concat(tokenHost).join(',')}`;
}

export const alterMirror = defineApi<AlterMirrorRequest, AlterMirrorResponse>({
  request: alterMirrorRequest,
  response: alterMirrorResponse,
  guard: (acl, request) =>
    request.operation === 'join' ||
    acl.allowsCluster(
      TARGET_OPERATIONS.includes(request.operation) ? AclOperation.CLUSTER_ACTION : AclOperation.ALTER,
    )
      ? { allowed: request }
      : { denied: newAlterMirrorResponse({ errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED }) },
  // Dry runs and errors are audited too. Both can make the broker connect to an address of the client's
  // choice, and the cluster completes a cut-over that has timed out.
  audit(request, { errorCode, isApplied }) {
    const { operation, dryRun } = request;
    if (errorCode === ErrorCode.CLUSTER_AUTHORIZATION_FAILED || errorCode === ErrorCode.NOT_CONTROLLER)
      return [];
    // A full mirror sends this every few seconds. The handler audits it with a rate limit.
    if (operation === 'read-files') return [];
    const resource = describeResource(request);
    if (errorCode !== ErrorCode.NONE)
      return [{ action: 'mirror.error', resources: [`${operation} ${resource}`] }];
    return [{ action: isApplied && !dryRun ? `mirror.${operation}` : 'mirror.check', resources: [resource] }];
  },
  onArrayTooLong: (error) => newAlterMirrorResponse(error),
  async handle(broker, context, request) {
    const { mirrors, fence } = broker;
    const handled = await alterMoveTokens(broker, context, request);
    if (handled !== undefined) return handled;
    if (request.operation === 'read-files' && request.filePath !== '')
      broker.audit.recordRateLimited(context, 'mirror.read-files', [request.name]);
    if (request.operation === 'permit')
      return newAlterMirrorResponse({
        isApplied: true,
        permit: fence.issuePermit(request, request.timeoutMs),
      });
    const permitted = request.operation === 'fence' ? applyPermit(fence, request) : request;
    if (permitted === undefined) return newAlterMirrorResponse(NOT_PERMITTED);
    const disconnected = new AbortController();
    const unsubscribe = context.onClosed(() => disconnected.abort());
    try {
      const hosted = await mirrors.host?.load();
      return (await hosted?.alter(permitted, disconnected.signal)) ?? newAlterMirrorResponse(UNAVAILABLE);
    } finally {
      unsubscribe();
    }
  },
});

/** Returns the request with the decrypted password of its source, or undefined if it is not permitted. */
function applyPermit(fence: Fence, request: AlterMirrorRequest): AlterMirrorRequest | undefined {
  const { source } = request;
  const permit = fence.usePermit(request, request.permit);
  if (permit === undefined) return undefined;
  if (source === null || source.sasl === null) return request;
  const password = permit.decrypt(source.sasl.password);
  if (password === undefined) return undefined;
  return { ...request, source: { ...source, sasl: { ...source.sasl, password } } };
}

/** Returns for how long the backup or the bucket can keep a record that has left the log, in ms. */
function findDeletedCopyDelay({ config, logs, mirrors }: BrokerContext): number {
  // A cycle of the backup is continued for one retention, and then kept for another.
  const keptMs = 'erasureOverdueMs' in logs ? config.clusterDeletionGraceMs : mirrors.backup?.retentionMs;
  return keptMs === undefined ? 0 : Math.min(Number.MAX_SAFE_INTEGER, 2 * keptMs + hours(2));
}

export const describeMirrors = defineApi<DescribeMirrorsRequest, DescribeMirrorsResponse>({
  request: describeMirrorsRequest,
  response: describeMirrorsResponse,
  async handle(broker, context, request) {
    const { access, audit, brokerId, config, metadata, mirrors } = broker;
    if (request.onlyRecoveryPoints) {
      const topic = request.connectorTopic;
      const isCopy =
        metadata.image.mirroredTopics.has(topic) &&
        access.isAllowed(context, AclOperation.DESCRIBE, ResourceType.TOPIC, topic);
      const urls = advertisedUrls(broker, context, config.schemaRegistry.advertisedUrls ?? []);
      return newDescribeMirrorsResponse({
        drillReason: isCopy ? explainCopy(topic) : (explainDrill(broker) ?? explainFullCopy(broker, context)),
        ownerEpoch: metadata.image.ownerEpoch,
        lastFailoverMs: metadata.image.lastFailoverMs,
        // What was acknowledged more than `ageMs` ago survives a restore. An unknown age is -1.
        recoveryPoints:
          mirrors.backup === undefined ? [] : [{ ageMs: Math.ceil(mirrors.backup.pointAgeMs ?? -1) }],
        schemaRegistryUrls: config.schemaRegistry.enabled ? urls : [],
        connectUrls: urls.flatMap((url) =>
          REGISTRY_PATH.test(url) ? url.replace(REGISTRY_PATH, '/connect') : [],
        ),
        deletedCopyDelayMs: findDeletedCopyDelay(broker),
        isSchemaRegistryUsed: metadata.image.topics.has(config.schemaRegistry.topic),
      });
    }
    const { host } = mirrors;
    // Even a denied client gets these. A mirror needs them to detect itself and to avoid producer ids.
    const response = newDescribeMirrorsResponse({
      ownerEpoch: metadata.image.ownerEpoch,
      processId: host?.processId ?? '',
      nextProducerId: metadata.image.nextProducerId - (metadata.image.nextProducerId % PRODUCER_ID_RANGE),
    });
    const operation = request.includeUsers ? AclOperation.CLUSTER_ACTION : AclOperation.DESCRIBE;
    if (!access.isAllowed(context, operation, ResourceType.CLUSTER, CLUSTER_NAME)) {
      audit.denied(context, enumName(AclOperation, operation), `cluster ${CLUSTER_NAME}`);
      return { ...response, errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED };
    }
    if (request.includeUsers) {
      const users = [...metadata.image.scramCredentials.values()];
      const overriddenUsers = Array.from(metadata.image.staticOverrides, ([user, override]) => ({
        user,
        isRemoved: override === 'removed',
      }));
      const isTrusted = context.principal === BROKER_PRINCIPAL || access.enabled;
      // A move token is valid only on the node that has issued it.
      const tokens = [...metadata.image.delegationTokens.values()]
        .filter(({ owner }) => isTrusted && !isMoveUser(owner))
        .map((token) => ({ ...token, renewers: [...token.renewers] }));
      const exported = { ...response, users, overriddenUsers, tokens };
      if (context.principal === BROKER_PRINCIPAL || users.length === 0) return exported;
      if (!access.enabled) {
        const errorMessage = 'A cluster exports its users only if it enforces ACLs. Start it with --secure.';
        return { ...response, errorCode: ErrorCode.SECURITY_DISABLED, errorMessage };
      }
      audit.recordRateLimited(context, 'user.export', ['all users']);
      return exported;
    }
    response.servesFiles = true;
    response.protections = [...(metadata.image.protections ?? [])];
    response.topicCount = metadata.image.topics.size;
    response.endpoints = listCoordinatorEndpoints(metadata.image, config.listeners);
    if (metadata.image.mirrors.size === 0) return response;
    const hosted = await host?.load();
    if (hosted === undefined) return { ...response, ...UNAVAILABLE };
    const isVisible = (type: number, name: string | null): boolean =>
      name === null || access.isAllowed(context, AclOperation.DESCRIBE, type, name);
    response.mirrors = hosted.describe(request.includePartitions ? brokerId : undefined).map((mirror) => ({
      ...mirror,
      topics: mirror.topics.filter(({ name }) => isVisible(ResourceType.TOPIC, name)),
      notices: mirror.notices.filter(
        ({ topic, group }) => isVisible(ResourceType.TOPIC, topic) && isVisible(ResourceType.GROUP, group),
      ),
    }));
    return response;
  },
});

const explainCopy = (topic: string): string =>
  `The topic ${topic} is a mirror's copy, which can be behind. Connect to the mirror's source, or complete ` +
  'the cut-over.';

/** A connector continues through a switch. Its requests wait, and then follow the redirect. */
function explainFullCopy(
  { metadata: { image }, fence }: BrokerContext,
  context: RequestContext,
): string | null {
  const followsSwitch = isFrozen(image) || fence.findRedirect(context) !== undefined;
  return isFullCopy(image) && !followsSwitch ? FULL_COPY_REASON : null;
}

/** Returns why the original of this cluster can still be in use, with the remedy. */
export function explainDrill({ logs, owner }: BrokerContext): string | undefined {
  if (logs.readOnly === true)
    return (
      'The broker runs with --read-only. Connect to the original. If this copy replaces it, run ' +
      '"moldau takeover".'
    );
  return owner.suspension;
}
