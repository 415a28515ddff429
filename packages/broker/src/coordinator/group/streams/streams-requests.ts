// Handles StreamsGroupHeartbeat and StreamsGroupDescribe. Converts between wire and internal types.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newStreamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
} from '@moldau/protocol/generated/streams-group-heartbeat.ts';
import { toKafkaError } from '../../unanswered.ts';
import { isGroupError, groupError, type GroupError } from '../consumer/consumer-answer.ts';
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH, LEAVE_GROUP_MEMBER_EPOCH } from '../consumer/consumer-member.ts';
import type { GroupShards } from '../group-shards.ts';
import type { ClientContext } from '../membership-requests.ts';
import type { InternalTopic } from './configured-topology.ts';
import { decideStreamsHeartbeat, decideStreamsLeave, type StreamsHeartbeatResult } from './streams-decisions.ts';
import type { StreamsHeartbeat } from './streams-membership.ts';
import { validateStreamsHeartbeat } from './streams-request-problem.ts';
import { listTasks, readTasks } from './tasks.ts';

export interface StreamsHeartbeatOutcome {
  readonly response: StreamsGroupHeartbeatResponse;
  /** Internal topics to create, if the client is authorized to create them. */
  readonly missing: readonly InternalTopic[];
}

export async function handleStreamsGroupHeartbeat(
  shards: GroupShards,
  message: StreamsGroupHeartbeatRequest,
  client: ClientContext,
): Promise<StreamsHeartbeatOutcome> {
  const { groupId, memberId, memberEpoch } = message;
  const validationError = validateStreamsHeartbeat(message);
  if (validationError !== undefined) return errorOutcome(validationError);
  const request = toStreamsHeartbeat(message, client);
  try {
    if (memberEpoch === LEAVE_GROUP_MEMBER_EPOCH || memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH) {
      const leaveError = await shards.decide<GroupError | undefined>(groupId, (state, context) =>
        decideStreamsLeave(state, context, groupId, request),
      );
      if (leaveError !== undefined) return errorOutcome(leaveError);
      return {
        response: newStreamsGroupHeartbeatResponse({ memberId, memberEpoch, status: [] }),
        missing: [],
      };
    }
    const result = await shards.decide<StreamsHeartbeatResult | GroupError>(groupId, (state, context) =>
      decideStreamsHeartbeat(state, context, groupId, request),
    );
    return isGroupError(result) ? errorOutcome(result) : { response: toHeartbeatResponse(result), missing: result.missing };
  } catch (error) {
    return errorOutcome(groupError(toKafkaError(error), ''));
  }
}

function toStreamsHeartbeat(message: StreamsGroupHeartbeatRequest, client: ClientContext): StreamsHeartbeat {
  const { activeTasks, standbyTasks, warmupTasks, userEndpoint, clientTags, rebalanceTimeoutMs } = message;
  const reportsTasks = activeTasks !== null && standbyTasks !== null && warmupTasks !== null;
  return {
    memberId: message.memberId,
    memberEpoch: message.memberEpoch,
    instanceId: message.instanceId ?? undefined,
    endpointEpoch: message.endpointInformationEpoch,
    rackId: message.rackId ?? undefined,
    clientId: client.clientId,
    clientHost: client.clientHost,
    rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? undefined : rebalanceTimeoutMs,
    topology: message.topology ?? undefined,
    processId: message.processId ?? undefined,
    userEndpoint: userEndpoint === null ? undefined : { host: userEndpoint.host, port: userEndpoint.port },
    clientTags: clientTags
      ?.map(({ key, value }) => ({ key, value }))
      .toSorted((left, right) => (left.key < right.key ? -1 : 1)),
    reported: reportsTasks ? readTasks({ activeTasks, standbyTasks, warmupTasks }) : undefined,
    taskOffsets: message.taskOffsets ?? undefined,
    taskEndOffsets: message.taskEndOffsets ?? undefined,
    apiVersion: client.apiVersion,
    shutdownApplication: message.shutdownApplication,
  };
}

const errorOutcome = ({ error, message }: GroupError): StreamsHeartbeatOutcome => ({
  response: newStreamsGroupHeartbeatResponse({
    errorCode: ErrorCode[error],
    errorMessage: message === '' ? null : message,
  }),
  missing: [],
});

const toHeartbeatResponse = (result: StreamsHeartbeatResult): StreamsGroupHeartbeatResponse =>
  newStreamsGroupHeartbeatResponse({
    memberId: result.memberId,
    memberEpoch: result.memberEpoch,
    heartbeatIntervalMs: result.heartbeatIntervalMs,
    taskOffsetIntervalMs: result.taskOffsetIntervalMs,
    acceptableRecoveryLag: result.acceptableRecoveryLag,
    topologyDescriptionRequired: result.requestsDescription,
    status: result.statuses.map((entry) => ({ ...entry })),
    ...(result.assigned === undefined ? {} : listTasks(result.assigned)),
    endpointInformationEpoch: result.endpointEpoch,
    partitionsByUserEndpoint:
      result.endpoints?.map((entry) => ({ ...entry, userEndpoint: { ...entry.userEndpoint } })) ?? null,
  });
