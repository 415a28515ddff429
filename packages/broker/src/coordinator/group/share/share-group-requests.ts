// Handles ShareGroupHeartbeat, ShareGroupDescribe and the admin requests for share group offsets.
//
// If a heartbeat finds uninitialized partitions, the handler initializes them at the share coordinator,
// records that, and repeats the heartbeat before it responds. A joining member therefore gets its assignment
// in the first response.
import { ErrorCode, type ErrorName } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  newMember,
  newShareGroupDescribeResponse,
  type DescribedGroup,
  type ShareGroupDescribeRequest,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/generated/share-group-describe.ts';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import { unanswered } from '../../unanswered.ts';
import { isRefusal, refused, type Refusal } from '../consumer/consumer-answer.ts';
import { describeEach } from '../describe-each.ts';
import type { GroupShards } from '../group-shards.ts';
import { type GroupState } from '../group-state.ts';
import type { ClientContext } from '../membership-requests.ts';
import { stateOf, type SharedTopics, type ShareMember } from './share-group.ts';
import {
  decideBegun,
  decideShareHeartbeat,
  decideShareLeave,
  isOther,
  type SharePlace,
} from './share-group-decisions.ts';
import type { ShareHeartbeat } from './share-membership.ts';
import type { ShareStates } from './share-states.ts';

const LEAVE_EPOCH = -1;
const ASSIGNOR = 'simple';

export async function handleShareGroupHeartbeat(
  shards: GroupShards,
  states: ShareStates,
  message: ShareGroupHeartbeatRequest,
  client: ClientContext,
): Promise<ShareGroupHeartbeatResponse> {
  const { groupId, memberId, memberEpoch } = message;
  const invalid = problemOf(message);
  if (invalid !== undefined) return failed(invalid.error, invalid.message);
  try {
    if (memberEpoch === LEAVE_EPOCH) {
      const refusal = await shards.decide<Refusal | undefined>(groupId, (state, context) =>
        decideShareLeave(state, context, groupId, memberId),
      );
      return refusal === undefined
        ? newShareGroupHeartbeatResponse({ memberId, memberEpoch })
        : failed(refusal.error, refusal.message);
    }
    const place = await placeOf(shards, states, groupId, {
      memberId,
      memberEpoch,
      rackId: message.rackId ?? undefined,
      clientId: client.clientId,
      clientHost: client.clientHost,
      subscribedTopics:
        message.subscribedTopicNames === null
          ? undefined
          : [...new Set(message.subscribedTopicNames)].toSorted(),
    });
    return isRefusal(place) ? failed(place.error, place.message) : responseOf(place);
  } catch (error) {
    return failed(unanswered(error), '');
  }
}

async function placeOf(
  shards: GroupShards,
  states: ShareStates,
  groupId: string,
  request: ShareHeartbeat,
): Promise<SharePlace | Refusal> {
  const ask = (heartbeat: ShareHeartbeat): Promise<SharePlace | Refusal> =>
    shards.decide(groupId, (state, context) => decideShareHeartbeat(state, context, groupId, heartbeat));
  const place = await ask(request);
  if (isRefusal(place) || place.unbegun.size === 0) return place;
  const begun = await begin(states, groupId, place);
  if (begun.size === 0) return place;
  await shards.decide<void>(groupId, (state, context) => decideBegun(state, context, groupId, begun));
  const again = await ask({ ...request, memberEpoch: place.memberEpoch, subscribedTopics: undefined });
  return isRefusal(again) ? again : { ...again, assigned: again.assigned ?? place.assigned };
}

/**
 * Returns the partitions that the share coordinator initialized. The others are retried on the next
 * heartbeat.
 */
async function begin(
  states: ShareStates,
  groupId: string,
  { unbegun, groupEpoch: stateEpoch }: SharePlace,
): Promise<SharedTopics> {
  const begun = new Map<string, { name: string; partitions: Set<number> }>();
  const all = [...unbegun].flatMap(([topicId, { name, partitions }]) =>
    [...partitions].map(async (partition) => {
      const error = await states.begin({ groupId, topicId, partition, stateEpoch, startOffset: -1 });
      if (error !== ErrorCode.NONE) return;
      const topic = begun.get(topicId) ?? { name, partitions: new Set() };
      topic.partitions.add(partition);
      begun.set(topicId, topic);
    }),
  );
  await Promise.all(all);
  return begun;
}

/** Validates the fields that do not depend on the group's state. */
function problemOf(message: ShareGroupHeartbeatRequest): Refusal | undefined {
  const { groupId, memberId, memberEpoch, rackId, subscribedTopicNames } = message;
  const invalid = (text: string): Refusal => refused('INVALID_REQUEST', text);
  if (memberId.trim() === '') return invalid("MemberId can't be empty.");
  if (groupId.trim() === '') return invalid("GroupId can't be empty.");
  if (rackId?.trim() === '') return invalid("RackId can't be empty.");
  if (memberEpoch < LEAVE_EPOCH) return invalid('MemberEpoch is invalid.');
  if (memberEpoch === 0 && (subscribedTopicNames === null || subscribedTopicNames.length === 0))
    return invalid('SubscribedTopicNames must be set in first request.');
  return undefined;
}

const failed = (error: ErrorName, text: string): ShareGroupHeartbeatResponse =>
  newShareGroupHeartbeatResponse({ errorCode: ErrorCode[error], errorMessage: text === '' ? null : text });

const partitionsOf = (assigned: ShareMember['assigned']): { topicId: Uint8Array; partitions: number[] }[] =>
  [...assigned].map(([topicId, partitions]) => ({
    topicId: uuidFromString(topicId),
    partitions: [...partitions],
  }));

const responseOf = ({ memberId, memberEpoch, heartbeatIntervalMs, assigned }: SharePlace) =>
  newShareGroupHeartbeatResponse({
    memberId,
    memberEpoch,
    heartbeatIntervalMs,
    assignment: assigned === undefined ? null : newAssignment({ topicPartitions: partitionsOf(assigned) }),
  });

export async function handleShareGroupDescribe(
  shards: GroupShards,
  message: ShareGroupDescribeRequest,
): Promise<ShareGroupDescribeResponse> {
  const groups = await describeEach(shards, message.groupIds, describe, newDescribedGroup);
  return newShareGroupDescribeResponse({ groups });
}

function describe(state: GroupState, groupId: string): DescribedGroup {
  const group = state.shares.get(groupId);
  if (group === undefined)
    return newDescribedGroup({
      groupId,
      errorCode: ErrorCode.GROUP_ID_NOT_FOUND,
      errorMessage: `Group ${groupId} ${isOther(state, groupId) ? 'is not a share group' : 'not found'}.`,
    });
  const { groupEpoch, assignmentEpoch, members } = group;
  return newDescribedGroup({
    groupId,
    groupState: stateOf(group),
    groupEpoch,
    assignmentEpoch,
    assignorName: ASSIGNOR,
    members: [...members.values()].map(({ assigned, subscribedTopics, ...member }) =>
      newMember({
        memberId: member.memberId,
        rackId: member.rackId,
        memberEpoch: member.memberEpoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: [...subscribedTopics],
        assignment: {
          // Omit deleted topics.
          topicPartitions: partitionsOf(assigned).flatMap((one, at) => {
            const topicName = state.topics.topicName([...assigned.keys()][at] ?? '');
            return topicName === undefined ? [] : [{ ...one, topicName }];
          }),
        },
      }),
    ),
  });
}
