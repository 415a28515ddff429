// Handles StreamsGroupHeartbeat and StreamsGroupDescribe. Converts between wire and internal types.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newStreamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
} from '@moldau/protocol/generated/streams-group-heartbeat.ts';
import { unanswered } from '../../unanswered.ts';
import { isRefusal, refused, type Refusal } from '../consumer/consumer-answer.ts';
import { AWAY_EPOCH, LEAVE_EPOCH } from '../consumer/consumer-member.ts';
import type { GroupShards } from '../group-shards.ts';
import type { ClientContext } from '../membership-requests.ts';
import type { InternalTopic } from './configured-topology.ts';
import { decideStreamsHeartbeat, decideStreamsLeave, type StreamsPlace } from './streams-decisions.ts';
import type { StreamsHeartbeat } from './streams-membership.ts';
import { problemOfStreamsHeartbeat } from './streams-request-problem.ts';
import { listTasks, readTasks } from './tasks.ts';

export interface StreamsHeartbeatAnswer {
  readonly response: StreamsGroupHeartbeatResponse;
  /** Internal topics to create, if the client is authorized to create them. */
  readonly missing: readonly InternalTopic[];
}

export async function handleStreamsGroupHeartbeat(
  shards: GroupShards,
  message: StreamsGroupHeartbeatRequest,
  client: ClientContext,
): Promise<StreamsHeartbeatAnswer> {
  const { groupId, memberId, memberEpoch } = message;
  const problem = problemOfStreamsHeartbeat(message);
  if (problem !== undefined) return failed(problem);
  const request = requestOf(message, client);
  try {
    if (memberEpoch === LEAVE_EPOCH || memberEpoch === AWAY_EPOCH) {
      const refusal = await shards.decide<Refusal | undefined>(groupId, (state, context) =>
        decideStreamsLeave(state, context, groupId, request),
      );
      if (refusal !== undefined) return failed(refusal);
      return {
        response: newStreamsGroupHeartbeatResponse({ memberId, memberEpoch, status: [] }),
        missing: [],
      };
    }
    const place = await shards.decide<StreamsPlace | Refusal>(groupId, (state, context) =>
      decideStreamsHeartbeat(state, context, groupId, request),
    );
    return isRefusal(place) ? failed(place) : { response: responseOf(place), missing: place.missing };
  } catch (error) {
    return failed(refused(unanswered(error), ''));
  }
}

function requestOf(message: StreamsGroupHeartbeatRequest, client: ClientContext): StreamsHeartbeat {
  const { activeTasks, standbyTasks, warmupTasks, userEndpoint, clientTags, rebalanceTimeoutMs } = message;
  const saysTasks = activeTasks !== null && standbyTasks !== null && warmupTasks !== null;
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
    reported: saysTasks ? readTasks({ activeTasks, standbyTasks, warmupTasks }) : undefined,
    taskOffsets: message.taskOffsets ?? undefined,
    taskEndOffsets: message.taskEndOffsets ?? undefined,
    apiVersion: client.apiVersion,
    shutsDown: message.shutdownApplication,
  };
}

const failed = ({ error, message }: Refusal): StreamsHeartbeatAnswer => ({
  response: newStreamsGroupHeartbeatResponse({
    errorCode: ErrorCode[error],
    errorMessage: message === '' ? null : message,
  }),
  missing: [],
});

const responseOf = (place: StreamsPlace): StreamsGroupHeartbeatResponse =>
  newStreamsGroupHeartbeatResponse({
    memberId: place.memberId,
    memberEpoch: place.memberEpoch,
    heartbeatIntervalMs: place.heartbeatIntervalMs,
    taskOffsetIntervalMs: place.taskOffsetIntervalMs,
    acceptableRecoveryLag: place.acceptableRecoveryLag,
    topologyDescriptionRequired: place.requestsDescription,
    status: place.statuses.map((one) => ({ ...one })),
    ...(place.assigned === undefined ? {} : listTasks(place.assigned)),
    endpointInformationEpoch: place.endpointEpoch,
    partitionsByUserEndpoint:
      place.endpoints?.map((one) => ({ ...one, userEndpoint: { ...one.userEndpoint } })) ?? null,
  });
