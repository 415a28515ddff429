// Lists and describes groups of any type. Each type has its own describe API, and not all brokers can report
// a group's type in advance. We therefore try the APIs that the coordinator supports in the order below.
// After GROUP_ID_NOT_FOUND or UNSUPPORTED_VERSION, we move on to the next API.
//
//   ConsumerGroupDescribe --> ShareGroupDescribe --> StreamsGroupDescribe --> DescribeGroups
//   (KIP-848)                 (KIP-932)              (KIP-1071)               (classic)

import { type Codec, ErrorCode, Reader } from '@moldau/protocol';
import {
  type Assignment,
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
  type DescribedGroup as DescribedConsumerGroup,
  newConsumerGroupDescribeRequest,
} from '@moldau/protocol/messages/consumer-group-describe';
import {
  type DescribedGroup as DescribedClassicGroup,
  describeGroupsRequest,
  describeGroupsResponse,
  newDescribeGroupsRequest,
} from '@moldau/protocol/messages/describe-groups';
import {
  listGroupsRequest,
  listGroupsResponse,
  newListGroupsRequest,
} from '@moldau/protocol/messages/list-groups';
import { consumerProtocolAssignment } from '@moldau/protocol/messages/records/consumer-protocol-assignment';
import { consumerProtocolSubscription } from '@moldau/protocol/messages/records/consumer-protocol-subscription';
import {
  type DescribedGroup as DescribedShareGroup,
  newShareGroupDescribeRequest,
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
} from '@moldau/protocol/messages/share-group-describe';
import {
  type DescribedGroup as DescribedStreamsGroup,
  newStreamsGroupDescribeRequest,
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
} from '@moldau/protocol/messages/streams-group-describe';
import type { ApiCodecs, RequestOptions, Target } from '../../cluster/cluster.ts';
import type { TopicPartition } from '../../record.ts';
import type { AdminContext } from '../core/admin-context.ts';
import { requireNonEmpty } from '../core/arguments.ts';
import type { CallOptions } from '../core/call-options.ts';
import {
  executeBatch,
  executeOnBrokers,
  fetchBrokerIds,
  createGroupCoordinatorInvalidator,
  type Outcome,
  routeToCoordinators,
} from '../core/executor.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { type AclOperation, decodeOperations } from '../security/operations.ts';

/** The group protocol: `classic`, `consumer` (KIP-848), `share` (KIP-932) or `streams` (KIP-1071). */
type GroupType = 'classic' | 'consumer' | 'share' | 'streams';

const listGroupsApi = { request: listGroupsRequest, response: listGroupsResponse };
const STATES_FILTER_MIN_VERSION = 4;
const TYPES_FILTER_MIN_VERSION = 5;

interface GroupMember {
  readonly memberId: string;
  /** The group instance ID of a static member (KIP-345). */
  readonly instanceId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rack: string | undefined;
  /** The member epoch. Undefined in classic groups. */
  readonly memberEpoch: number | undefined;
  readonly subscribedTopics: readonly string[];
  readonly subscribedPattern: string | undefined;
  readonly assignment: readonly TopicPartition[];
  /** The assignment that the member is converging to. Undefined in classic and share groups. */
  readonly targetAssignment: readonly TopicPartition[] | undefined;
  /** What the member's assignor sent with its subscription. Only in classic groups, and if requested. */
  readonly userData?: Uint8Array;
}

export interface GroupDescription {
  readonly group: string;
  readonly type: GroupType;
  readonly state: string;
  /** The protocol type, for example `consumer`. */
  readonly protocolType: string;
  /** The name of the partition assignor, for example `range` or `uniform`. */
  readonly assignor: string;
  /** The group epoch. Undefined in classic groups. */
  readonly epoch: number | undefined;
  readonly members: readonly GroupMember[];
  /**
   * Only in streams groups: the topics that each subtopology reads, by subtopology ID. The assignments of a
   * streams group have that ID as their `topic`.
   */
  readonly subtopologies?: Readonly<Record<string, readonly string[]>>;
  /** The operations that the caller is allowed to perform on the group. Undefined unless requested. */
  readonly authorizedOperations?: readonly AclOperation[] | undefined;
}

export interface DescribeGroupsOptions extends CallOptions {
  /** Includes the authorized operations of the caller (KIP-430). Requires Kafka 2.3. Defaults to false. */
  readonly authorizedOperations?: boolean;
  /** Includes the `userData` of each member of a classic consumer group. Defaults to false. */
  readonly userData?: boolean;
}

const consumerApi = { request: consumerGroupDescribeRequest, response: consumerGroupDescribeResponse };
const shareApi = { request: shareGroupDescribeRequest, response: shareGroupDescribeResponse };
const streamsApi = { request: streamsGroupDescribeRequest, response: streamsGroupDescribeResponse };
const classicApi = { request: describeGroupsRequest, response: describeGroupsResponse };
const CLASSIC_OPERATIONS_MIN_VERSION = 3;

export function describeGroups(
  context: AdminContext,
): OneOrMany<string, GroupDescription, DescribeGroupsOptions> {
  return oneOrMany((groups, options = {}) =>
    executeBatch<string, GroupDescription>(
      context,
      {
        description: 'describing groups',
        items: groups.map((group) => requireNonEmpty(group, 'a group id')),
        route: routeToCoordinators(context, 'group', (group) => group),
        onRetry: createGroupCoordinatorInvalidator(context),
        send: async (target, batch, requestOptions) => {
          const found = new Map<string, Outcome<GroupDescription>>();
          for (const describer of DESCRIBERS) {
            const unresolved = batch.filter((group) => isUnresolved(found.get(group)));
            if (unresolved.length > 0)
              await describer(context, target, unresolved, options, requestOptions, found);
          }
          return batch.map((group) => found.get(group) ?? { errorCode: ErrorCode.GROUP_ID_NOT_FOUND });
        },
        errorDetails: (group) => ({ group }),
      },
      options,
    ),
  );
}

type GroupDescriber = (
  context: AdminContext,
  target: Target,
  groups: string[],
  options: DescribeGroupsOptions,
  requestOptions: RequestOptions,
  found: Map<string, Outcome<GroupDescription>>,
) => Promise<void>;

export interface ListedGroup {
  readonly group: string;
  /** The group state, for example `Stable`, `Empty` or `PreparingRebalance`. Undefined before Kafka 2.6. */
  readonly state: string | undefined;
  /** The group type. Undefined if the broker is too old to report it (before ListGroups version 5). */
  readonly type: GroupType | undefined;
  /**
   * The protocol type, for example `consumer` or `connect`. Empty for a group that only has committed
   * offsets.
   */
  readonly protocolType: string;
  /** The broker ID of the coordinator. */
  readonly coordinator: number;
}

export interface ListGroupsOptions extends CallOptions {
  /** Returns only groups in these states, for example `Stable` (KIP-518). Requires Kafka 2.6. */
  readonly states?: readonly string[];
  readonly types?: readonly GroupType[];
  /** Returns only groups with these protocol types, for example `consumer` or `connect`. */
  readonly protocolTypes?: readonly string[];
}

/**
 * Sends ListGroups to every broker, because each reports only the groups that it coordinates.
 *
 * @throws KafkaError if any broker does not respond in time, because the list would be incomplete
 */
export async function listGroups(
  context: AdminContext,
  options: ListGroupsOptions = {},
): Promise<readonly ListedGroup[]> {
  const states = [...(options.states ?? [])];
  const types = [...(options.types ?? [])];
  const minVersion =
    types.length > 0 ? TYPES_FILTER_MIN_VERSION : states.length > 0 ? STATES_FILTER_MIN_VERSION : 0;
  const results = await executeOnBrokers(
    context,
    'listing groups',
    await fetchBrokerIds(context, 'listing groups', options),
    async (broker, requestOptions) => {
      const message = newListGroupsRequest({ statesFilter: states, typesFilter: types });
      const response = await context.request(broker, listGroupsApi, message, {
        ...requestOptions,
        minVersion,
      });
      if (response.message.errorCode !== 0) return { errorCode: response.message.errorCode };
      return {
        value: response.message.groups.map((group) => ({
          group: group.groupId,
          state: group.groupState === '' ? undefined : group.groupState,
          type: group.groupType === '' ? undefined : (group.groupType.toLowerCase() as GroupType),
          protocolType: group.protocolType,
          coordinator: broker,
        })),
      };
    },
    options,
  );
  // If a coordinator moved during the call, two brokers might report the same group.
  const byName = new Map(results.orThrow().flatMap((groups) => groups.map((group) => [group.group, group])));
  const { protocolTypes } = options;
  const matching = [...byName.values()].filter(
    ({ protocolType }) => protocolTypes === undefined || protocolTypes.includes(protocolType),
  );
  return matching.sort((a, b) => (a.group < b.group ? -1 : 1));
}

/** Whether none of the APIs tried so far has recognized the group. */
function isUnresolved(outcome: Outcome<GroupDescription> | undefined): boolean {
  return (
    outcome === undefined ||
    ('errorCode' in outcome &&
      (outcome.errorCode === ErrorCode.GROUP_ID_NOT_FOUND ||
        outcome.errorCode === ErrorCode.UNSUPPORTED_VERSION))
  );
}

interface DescribedGroup {
  readonly groupId: string;
  readonly errorCode: number;
  readonly errorMessage: string | null;
  readonly authorizedOperations: number;
}

function createDescriber<Request, Group extends DescribedGroup>(
  api: ApiCodecs<Request, { readonly groups: readonly Group[] }>,
  message: (groups: string[], includeAuthorizedOperations: boolean) => Request,
  describe: (group: Group, options: DescribeGroupsOptions) => GroupDescription | undefined,
): GroupDescriber {
  return async (context, target, groups, options, requestOptions, found) => {
    const withOperations = options.authorizedOperations ?? false;
    if ((await context.cluster.version(target, api, requestOptions)) === undefined) return;
    const isClassic = api.request.apiKey === classicApi.request.apiKey;
    const minVersion = withOperations && isClassic ? CLASSIC_OPERATIONS_MIN_VERSION : 0;
    const response = await context.request(target, api, message(groups, withOperations), {
      ...requestOptions,
      minVersion,
    });
    for (const group of response.message.groups) {
      const value = group.errorCode === 0 ? describe(group, options) : undefined;
      const operations = withOperations
        ? { authorizedOperations: decodeOperations(group.authorizedOperations) }
        : {};
      if (value !== undefined) found.set(group.groupId, { value: { ...value, ...operations } });
      else {
        const errorCode = group.errorCode === 0 ? ErrorCode.GROUP_ID_NOT_FOUND : group.errorCode;
        found.set(group.groupId, { errorCode, message: group.errorMessage });
      }
    }
  };
}

const DESCRIBERS: readonly GroupDescriber[] = [
  createDescriber(
    consumerApi,
    (groupIds, includeAuthorizedOperations) =>
      newConsumerGroupDescribeRequest({ groupIds, includeAuthorizedOperations }),
    describeConsumer,
  ),
  createDescriber(
    shareApi,
    (groupIds, includeAuthorizedOperations) =>
      newShareGroupDescribeRequest({ groupIds, includeAuthorizedOperations }),
    describeShare,
  ),
  createDescriber(
    streamsApi,
    (groupIds, includeAuthorizedOperations) =>
      newStreamsGroupDescribeRequest({ groupIds, includeAuthorizedOperations }),
    describeStreams,
  ),
  createDescriber(
    classicApi,
    (groups, includeAuthorizedOperations) =>
      newDescribeGroupsRequest({ groups, includeAuthorizedOperations }),
    describeClassic,
  ),
];

function describeConsumer(group: DescribedConsumerGroup): GroupDescription {
  return {
    group: group.groupId,
    type: 'consumer',
    state: group.groupState,
    protocolType: 'consumer',
    assignor: group.assignorName,
    epoch: group.groupEpoch,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId ?? undefined,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rack: member.rackId ?? undefined,
      memberEpoch: member.memberEpoch,
      subscribedTopics: member.subscribedTopicNames,
      subscribedPattern: member.subscribedTopicRegex ?? undefined,
      assignment: toTopicPartitions(member.assignment),
      targetAssignment: toTopicPartitions(member.targetAssignment),
    })),
  };
}

function describeShare(group: DescribedShareGroup): GroupDescription {
  return {
    group: group.groupId,
    type: 'share',
    state: group.groupState,
    protocolType: 'share',
    assignor: group.assignorName,
    epoch: group.groupEpoch,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      instanceId: undefined,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rack: member.rackId ?? undefined,
      memberEpoch: member.memberEpoch,
      subscribedTopics: member.subscribedTopicNames,
      subscribedPattern: undefined,
      assignment: toTopicPartitions(member.assignment),
      targetAssignment: undefined,
    })),
  };
}

/**
 * Describes a streams group. In the assignments, each active task is reported as a TopicPartition whose
 * `topic` is the task's subtopology ID.
 */
function describeStreams(group: DescribedStreamsGroup): GroupDescription {
  const tasks = (
    ids: readonly { subtopologyId: string; partitions: readonly number[] }[],
  ): TopicPartition[] =>
    ids.flatMap(({ subtopologyId, partitions }) =>
      partitions.map((partition) => ({ topic: subtopologyId, partition })),
    );
  return {
    group: group.groupId,
    type: 'streams',
    state: group.groupState,
    protocolType: 'streams',
    subtopologies: Object.fromEntries(
      (group.topology?.subtopologies ?? []).map(
        ({ subtopologyId, sourceTopics, repartitionSourceTopics }) => [
          subtopologyId,
          [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)],
        ],
      ),
    ),
    assignor: group.assignorName ?? '',
    epoch: group.groupEpoch,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId ?? undefined,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rack: member.rackId ?? undefined,
      memberEpoch: member.memberEpoch,
      subscribedTopics: (group.topology?.subtopologies ?? []).flatMap(({ sourceTopics }) => sourceTopics),
      subscribedPattern: undefined,
      assignment: tasks(member.assignment.activeTasks),
      targetAssignment: tasks(member.targetAssignment.activeTasks),
    })),
  };
}

/** The state that DescribeGroups reports for a group that does not exist. */
const DEAD = 'Dead';

function describeClassic(
  group: DescribedClassicGroup,
  options: DescribeGroupsOptions,
): GroupDescription | undefined {
  if (group.groupState === DEAD) return undefined;
  const isConsumerGroup = group.protocolType === 'consumer';
  return {
    group: group.groupId,
    type: 'classic',
    state: group.groupState,
    protocolType: group.protocolType,
    assignor: group.protocolData,
    epoch: undefined,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.groupInstanceId ?? undefined,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rack: undefined,
      memberEpoch: undefined,
      subscribedTopics: isConsumerGroup
        ? (decodeEmbedded(consumerProtocolSubscription, member.memberMetadata)?.topics ?? [])
        : [],
      subscribedPattern: undefined,
      assignment: isConsumerGroup
        ? (
            decodeEmbedded(consumerProtocolAssignment, member.memberAssignment)?.assignedPartitions ?? []
          ).flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })))
        : [],
      targetAssignment: undefined,
      ...(isConsumerGroup && options.userData === true && decodeUserData(member.memberMetadata)),
    })),
  };
}

function decodeUserData(subscription: Uint8Array): Pick<GroupMember, 'userData'> {
  const userData = decodeEmbedded(consumerProtocolSubscription, subscription)?.userData;
  return userData ? { userData } : {};
}

/**
 * Decodes a version-prefixed message of the classic consumer protocol. Returns undefined if it is empty or
 * malformed.
 */
function decodeEmbedded<T>(codec: Codec<T>, bytes: Uint8Array): T | undefined {
  if (bytes.length < 2) return undefined;
  try {
    const reader = new Reader(bytes);
    const version = Math.min(reader.int16('version'), codec.highestVersion);
    return codec.decode(reader, version);
  } catch {
    return undefined;
  }
}

function toTopicPartitions(assignment: Assignment): TopicPartition[] {
  return assignment.topicPartitions.flatMap(({ topicName, partitions }) =>
    partitions.map((partition) => ({ topic: topicName, partition })),
  );
}
