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
import { AclOperation, PatternType, PermissionType, ResourceType } from '../../image/acl-binding.ts';
import { idIn } from '../../security/tokens/token-secret.ts';
import { ConfigResourceType } from '../../settings/config-resource.ts';

export interface Change {
  readonly action: string;
  readonly what: readonly string[];
  /** Set for actions that clients may perform constantly. */
  readonly often?: boolean;
}

type ChangesOf<Request, Response> = (request: Request, response: Response) => readonly Change[];

const TABLE = new Map<number, ChangesOf<never, never>>();

function changes<Request, Response>(apiKey: number, of: ChangesOf<Request, Response>): void {
  TABLE.set(apiKey, of);
}

/** Returns the function that derives an API's audit entries, or undefined if the API is not audited. */
export function changesOf(apiKey: number): ChangesOf<unknown, unknown> | undefined {
  return TABLE.get(apiKey) as ChangesOf<unknown, unknown> | undefined;
}

const done = ({ errorCode }: { readonly errorCode: number }): boolean => errorCode === ErrorCode.NONE;

changes<CreateTopicsRequest, CreateTopicsResponse>(ApiKey.CreateTopics, ({ validateOnly }, { topics }) => [
  { action: 'topic.create', what: validateOnly ? [] : topics.filter(done).map(({ name }) => name) },
]);
changes<unknown, DeleteTopicsResponse>(ApiKey.DeleteTopics, (_, { responses }) => [
  {
    action: 'topic.delete',
    what: responses.filter(done).map(({ name, topicId }) => name ?? uuidToString(topicId)),
  },
]);
changes<CreatePartitionsRequest, CreatePartitionsResponse>(
  ApiKey.CreatePartitions,
  ({ validateOnly }, { results }) => [
    {
      action: 'topic.add-partitions',
      what: validateOnly ? [] : results.filter(done).map(({ name }) => name),
    },
  ],
);
changes<unknown, DeleteRecordsResponse>(ApiKey.DeleteRecords, (_, { topics }) => [
  {
    action: 'topic.delete-records',
    what: topics.flatMap(({ name, partitions }) =>
      partitions.filter(done).map(({ partitionIndex }) => `${name}-${partitionIndex}`),
    ),
  },
]);
changes<unknown, AlterPartitionReassignmentsResponse>(
  ApiKey.AlterPartitionReassignments,
  (_, { responses }) => [
    {
      action: 'topic.reassign',
      what: responses.flatMap(({ name, partitions }) =>
        partitions.filter(done).map(({ partitionIndex }) => `${name}-${partitionIndex}`),
      ),
    },
  ],
);

/**
 * For AlterConfigs and IncrementalAlterConfigs. Lists only the config names, because a value may be a
 * password.
 */
const settings: ChangesOf<AlterConfigsRequest, AlterConfigsResponse> = (
  { validateOnly, resources },
  { responses },
) => {
  const altered = validateOnly ? [] : responses.filter(done);
  return [
    {
      action: 'settings.alter',
      what: altered.map(({ resourceType, resourceName }) => {
        const asked = resources.find(
          (each) => each.resourceType === resourceType && each.resourceName === resourceName,
        );
        const names = (asked?.configs ?? []).map(({ name }) => name).join(', ');
        return `${wordOf(ConfigResourceType, resourceType)} ${resourceName}: ${names}`;
      }),
    },
  ];
};
changes(ApiKey.AlterConfigs, settings);
changes(ApiKey.IncrementalAlterConfigs, settings);

changes<CreateAclsRequest, CreateAclsResponse>(ApiKey.CreateAcls, ({ creations }, { results }) => [
  {
    action: 'rule.add',
    what: creations
      .filter((_, index) => results[index]?.errorCode === ErrorCode.NONE)
      .map(({ resourcePatternType, ...rule }) => ruleText({ ...rule, patternType: resourcePatternType })),
  },
]);
changes<unknown, DeleteAclsResponse>(ApiKey.DeleteAcls, (_, { filterResults }) => [
  {
    action: 'rule.remove',
    what: filterResults.flatMap(({ matchingAcls }) => matchingAcls.filter(done).map(ruleText)),
  },
]);

changes<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>(
  ApiKey.AlterUserScramCredentials,
  ({ upsertions }, { results }) => {
    const users = results.filter(done).map(({ user }) => user);
    const isSet = (user: string): boolean => upsertions.some(({ name }) => name === user);
    return [
      { action: 'user.set', what: users.filter(isSet) },
      { action: 'user.remove', what: users.filter((user) => !isSet(user)) },
    ];
  },
);
/** Tokens are identified by their ID, which is not secret. */
changes<unknown, CreateDelegationTokenResponse>(ApiKey.CreateDelegationToken, (_, response) => [
  {
    action: 'token.create',
    what: done(response) ? [`${response.tokenId} for ${response.principalName}`] : [],
  },
]);
for (const [apiKey, action] of [
  [ApiKey.RenewDelegationToken, 'token.renew'],
  [ApiKey.ExpireDelegationToken, 'token.expire'],
] as const)
  changes<ExpireDelegationTokenRequest, ExpireDelegationTokenResponse>(apiKey, ({ hmac }, response) => [
    { action, what: done(response) ? [idIn(hmac)] : [] },
  ]);

changes<AlterClientQuotasRequest, AlterClientQuotasResponse>(
  ApiKey.AlterClientQuotas,
  ({ validateOnly }, { entries }) => [
    {
      action: 'quota.alter',
      what: (validateOnly ? [] : entries.filter(done)).map(({ entity }) =>
        entity.map(({ entityType, entityName }) => `${entityType} ${entityName ?? '(default)'}`).join(', '),
      ),
    },
  ],
);

changes<unknown, DeleteGroupsResponse>(ApiKey.DeleteGroups, (_, { results }) => [
  { action: 'group.delete', what: results.filter(done).map(({ groupId }) => groupId) },
]);
changes<OffsetDeleteRequest, OffsetDeleteResponse>(
  ApiKey.OffsetDelete,
  ({ groupId }, { errorCode, topics }) => [
    {
      action: 'group.delete-offsets',
      what:
        errorCode === ErrorCode.NONE
          ? topics.filter(({ partitions }) => partitions.some(done)).map(({ name }) => `${groupId}: ${name}`)
          : [],
    },
  ],
);

/** Audits only commits from non-members: administrators and standalone consumers. */
changes<OffsetCommitRequest, OffsetCommitResponse>(
  ApiKey.OffsetCommit,
  ({ groupId, memberId }, { topics }) => [
    {
      action: 'group.set-offsets',
      often: true,
      what:
        memberId === ''
          ? topics
              .filter(({ partitions }) => partitions.some(done))
              .map(({ name, topicId }) => `${groupId}: ${name === '' ? uuidToString(topicId) : name}`)
          : [],
    },
  ],
);
changes<AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse>(
  ApiKey.AlterShareGroupOffsets,
  ({ groupId }, { responses }) => [
    {
      action: 'group.set-offsets',
      what: responses
        .filter(({ partitions }) => partitions.some(done))
        .map(({ topicName }) => `${groupId}: ${topicName}`),
    },
  ],
);
changes<DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse>(
  ApiKey.DeleteShareGroupOffsets,
  ({ groupId }, { responses }) => [
    {
      action: 'group.delete-offsets',
      what: responses.filter(done).map(({ topicName }) => `${groupId}: ${topicName}`),
    },
  ],
);

interface Rule {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

/** Formats an ACL like `User:alice allow read topic orders* from *`. */
function ruleText(rule: Rule): string {
  const ending = rule.patternType === PatternType.PREFIXED ? '*' : '';
  return [
    rule.principal,
    wordOf(PermissionType, rule.permissionType),
    wordOf(AclOperation, rule.operation),
    wordOf(ResourceType, rule.resourceType),
    `${rule.resourceName}${ending}`,
    'from',
    rule.host,
  ].join(' ');
}

/** Returns the name of an enum code in kebab case, such as `alter-configs`. */
export function wordOf(codes: Readonly<Record<string, number>>, code: number): string {
  const name = Object.entries(codes).find(([, each]) => each === code)?.[0] ?? String(code);
  return name.toLowerCase().replaceAll('_', '-');
}
