// Derives audit log entries from requests and their responses, per API. Only successful changes are audited.
// Entries name resources and configs, but never contain config values.
import { ApiKey, uuidToString } from '@moldau/protocol';
import type {
  AlterClientQuotasRequest,
  AlterClientQuotasResponse,
} from '@moldau/protocol/generated/alter-client-quotas.ts';
import type { AlterConfigsRequest, AlterConfigsResponse } from '@moldau/protocol/generated/alter-configs.ts';
import type { AlterPartitionReassignmentsResponse } from '@moldau/protocol/generated/alter-partition-reassignments.ts';
import type {
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/alter-share-group-offsets.ts';
import type {
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse,
} from '@moldau/protocol/generated/alter-user-scram-credentials.ts';
import type { CreateAclsRequest, CreateAclsResponse } from '@moldau/protocol/generated/create-acls.ts';
import type { CreateDelegationTokenResponse } from '@moldau/protocol/generated/create-delegation-token.ts';
import type {
  CreatePartitionsRequest,
  CreatePartitionsResponse,
} from '@moldau/protocol/generated/create-partitions.ts';
import type { CreateTopicsRequest, CreateTopicsResponse } from '@moldau/protocol/generated/create-topics.ts';
import type { DeleteAclsResponse } from '@moldau/protocol/generated/delete-acls.ts';
import type { DeleteGroupsResponse } from '@moldau/protocol/generated/delete-groups.ts';
import type { DeleteRecordsResponse } from '@moldau/protocol/generated/delete-records.ts';
import type {
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/delete-share-group-offsets.ts';
import type { DeleteTopicsResponse } from '@moldau/protocol/generated/delete-topics.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type {
  ExpireDelegationTokenRequest,
  ExpireDelegationTokenResponse,
} from '@moldau/protocol/generated/expire-delegation-token.ts';
import type { OffsetCommitRequest, OffsetCommitResponse } from '@moldau/protocol/generated/offset-commit.ts';
import type { OffsetDeleteRequest, OffsetDeleteResponse } from '@moldau/protocol/generated/offset-delete.ts';
import { AclOperation, PatternType, PermissionType, ResourceType } from '../metadata/image/acl-binding.ts';
import { extractTokenId } from '../security/tokens/token-hmac.ts';
import { ConfigResourceType } from '../config/config-resource.ts';

export interface AuditEntry {
  readonly action: string;
  readonly resources: readonly string[];
  /** Set for actions that clients may perform constantly. */
  readonly rateLimited?: boolean;
}

type AuditExtractor<Request, Response> = (request: Request, response: Response) => readonly AuditEntry[];

const EXTRACTORS = new Map<number, AuditExtractor<never, never>>();

function registerAudit<Request, Response>(
  apiKey: number,
  extractor: AuditExtractor<Request, Response>,
): void {
  EXTRACTORS.set(apiKey, extractor);
}

/** Returns the function that derives an API's audit entries, or undefined if the API is not audited. */
export function findAuditExtractor(apiKey: number): AuditExtractor<unknown, unknown> | undefined {
  return EXTRACTORS.get(apiKey) as AuditExtractor<unknown, unknown> | undefined;
}

const succeeded = ({ errorCode }: { readonly errorCode: number }): boolean => errorCode === ErrorCode.NONE;

registerAudit<CreateTopicsRequest, CreateTopicsResponse>(
  ApiKey.CreateTopics,
  ({ validateOnly }, { topics }) => [
    {
      action: 'topic.create',
      resources: validateOnly ? [] : topics.filter(succeeded).map(({ name }) => name),
    },
  ],
);
registerAudit<unknown, DeleteTopicsResponse>(ApiKey.DeleteTopics, (_, { responses }) => [
  {
    action: 'topic.delete',
    resources: responses.filter(succeeded).map(({ name, topicId }) => name ?? uuidToString(topicId)),
  },
]);
registerAudit<CreatePartitionsRequest, CreatePartitionsResponse>(
  ApiKey.CreatePartitions,
  ({ validateOnly }, { results }) => [
    {
      action: 'topic.add-partitions',
      resources: validateOnly ? [] : results.filter(succeeded).map(({ name }) => name),
    },
  ],
);
registerAudit<unknown, DeleteRecordsResponse>(ApiKey.DeleteRecords, (_, { topics }) => [
  {
    action: 'topic.delete-records',
    resources: topics.flatMap(({ name, partitions }) =>
      partitions.filter(succeeded).map(({ partitionIndex }) => `${name}-${partitionIndex}`),
    ),
  },
]);
registerAudit<unknown, AlterPartitionReassignmentsResponse>(
  ApiKey.AlterPartitionReassignments,
  (_, { responses }) => [
    {
      action: 'topic.reassign',
      resources: responses.flatMap(({ name, partitions }) =>
        partitions.filter(succeeded).map(({ partitionIndex }) => `${name}-${partitionIndex}`),
      ),
    },
  ],
);

/**
 * For AlterConfigs and IncrementalAlterConfigs. Lists only the config names, because a value may be a
 * password.
 */
const configChanges: AuditExtractor<AlterConfigsRequest, AlterConfigsResponse> = (
  { validateOnly, resources },
  { responses },
) => {
  const altered = validateOnly ? [] : responses.filter(succeeded);
  return [
    {
      action: 'config.alter',
      resources: altered.map(({ resourceType, resourceName }) => {
        const requested = resources.find(
          (candidate) => candidate.resourceType === resourceType && candidate.resourceName === resourceName,
        );
        const names = (requested?.configs ?? []).map(({ name }) => name).join(', ');
        return `${enumName(ConfigResourceType, resourceType)} ${resourceName}: ${names}`;
      }),
    },
  ];
};
registerAudit(ApiKey.AlterConfigs, configChanges);
registerAudit(ApiKey.IncrementalAlterConfigs, configChanges);

registerAudit<CreateAclsRequest, CreateAclsResponse>(ApiKey.CreateAcls, ({ creations }, { results }) => [
  {
    action: 'acl.add',
    resources: creations
      .filter((_, index) => results[index]?.errorCode === ErrorCode.NONE)
      .map(({ resourcePatternType, ...acl }) => formatAcl({ ...acl, patternType: resourcePatternType })),
  },
]);
registerAudit<unknown, DeleteAclsResponse>(ApiKey.DeleteAcls, (_, { filterResults }) => [
  {
    action: 'acl.remove',
    resources: filterResults.flatMap(({ matchingAcls }) => matchingAcls.filter(succeeded).map(formatAcl)),
  },
]);

registerAudit<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>(
  ApiKey.AlterUserScramCredentials,
  ({ upsertions }, { results }) => {
    const users = results.filter(succeeded).map(({ user }) => user);
    const isSet = (user: string): boolean => upsertions.some(({ name }) => name === user);
    return [
      { action: 'user.set', resources: users.filter(isSet) },
      { action: 'user.remove', resources: users.filter((user) => !isSet(user)) },
    ];
  },
);
/** Tokens are identified by their ID, which is not secret. */
registerAudit<unknown, CreateDelegationTokenResponse>(ApiKey.CreateDelegationToken, (_, response) => [
  {
    action: 'token.create',
    resources: succeeded(response) ? [`${response.tokenId} for ${response.principalName}`] : [],
  },
]);
for (const [apiKey, action] of [
  [ApiKey.RenewDelegationToken, 'token.renew'],
  [ApiKey.ExpireDelegationToken, 'token.expire'],
] as const)
  registerAudit<ExpireDelegationTokenRequest, ExpireDelegationTokenResponse>(apiKey, ({ hmac }, response) => [
    { action, resources: succeeded(response) ? [extractTokenId(hmac)] : [] },
  ]);

registerAudit<AlterClientQuotasRequest, AlterClientQuotasResponse>(
  ApiKey.AlterClientQuotas,
  ({ validateOnly }, { entries }) => [
    {
      action: 'quota.alter',
      resources: (validateOnly ? [] : entries.filter(succeeded)).map(({ entity }) =>
        entity.map(({ entityType, entityName }) => `${entityType} ${entityName ?? '(default)'}`).join(', '),
      ),
    },
  ],
);

registerAudit<unknown, DeleteGroupsResponse>(ApiKey.DeleteGroups, (_, { results }) => [
  { action: 'group.delete', resources: results.filter(succeeded).map(({ groupId }) => groupId) },
]);
registerAudit<OffsetDeleteRequest, OffsetDeleteResponse>(
  ApiKey.OffsetDelete,
  ({ groupId }, { errorCode, topics }) => [
    {
      action: 'group.delete-offsets',
      resources:
        errorCode === ErrorCode.NONE
          ? topics
              .filter(({ partitions }) => partitions.some(succeeded))
              .map(({ name }) => `${groupId}: ${name}`)
          : [],
    },
  ],
);

/** Audits only commits from non-members: administrators and standalone consumers. */
registerAudit<OffsetCommitRequest, OffsetCommitResponse>(
  ApiKey.OffsetCommit,
  ({ groupId, memberId }, { topics }) => [
    {
      action: 'group.set-offsets',
      rateLimited: true,
      resources:
        memberId === ''
          ? topics
              .filter(({ partitions }) => partitions.some(succeeded))
              .map(({ name, topicId }) => `${groupId}: ${name === '' ? uuidToString(topicId) : name}`)
          : [],
    },
  ],
);
registerAudit<AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse>(
  ApiKey.AlterShareGroupOffsets,
  ({ groupId }, { responses }) => [
    {
      action: 'group.set-offsets',
      resources: responses
        .filter(({ partitions }) => partitions.some(succeeded))
        .map(({ topicName }) => `${groupId}: ${topicName}`),
    },
  ],
);
registerAudit<DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse>(
  ApiKey.DeleteShareGroupOffsets,
  ({ groupId }, { responses }) => [
    {
      action: 'group.delete-offsets',
      resources: responses.filter(succeeded).map(({ topicName }) => `${groupId}: ${topicName}`),
    },
  ],
);

interface AclFields {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

/** Formats an ACL like `User:alice allow read topic orders* from *`. */
function formatAcl(acl: AclFields): string {
  const suffix = acl.patternType === PatternType.PREFIXED ? '*' : '';
  return [
    acl.principal,
    enumName(PermissionType, acl.permissionType),
    enumName(AclOperation, acl.operation),
    enumName(ResourceType, acl.resourceType),
    `${acl.resourceName}${suffix}`,
    'from',
    acl.host,
  ].join(' ');
}

/** Returns the name of an enum code in kebab case, such as `alter-configs`. */
export function enumName(codes: Readonly<Record<string, number>>, code: number): string {
  const name = Object.entries(codes).find(([, candidate]) => candidate === code)?.[0] ?? String(code);
  return name.toLowerCase().replaceAll('_', '-');
}
