// One-line helpers for the classic group protocol.
import { ErrorCode } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
  type Coordinator,
} from '@moldau/protocol/messages/find-coordinator';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
} from '@moldau/protocol/messages/heartbeat';
import {
  joinGroupRequest,
  joinGroupResponse,
  newJoinGroupRequest,
  newJoinGroupRequestProtocol,
  type JoinGroupRequest,
  type JoinGroupResponse,
} from '@moldau/protocol/messages/join-group';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  newOffsetFetchRequestTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import {
  newSyncGroupRequest,
  newSyncGroupRequestAssignment,
  syncGroupRequest,
  syncGroupResponse,
  type SyncGroupResponse,
} from '@moldau/protocol/messages/sync-group';
import type { SimulatedClient } from '../simulation/simulated-client.ts';

/** The last OffsetCommit and OffsetFetch version that identifies topics by name. */
const BY_NAME = 9;

export interface GroupMembership {
  readonly groupId: string;
  readonly memberId: string;
  readonly generationId: number;
}

export async function findCoordinator(client: SimulatedClient, group: string): Promise<Coordinator> {
  const message = newFindCoordinatorRequest({ coordinatorKeys: [group] });
  return (await client.request(findCoordinatorRequest, findCoordinatorResponse, message)).coordinators[0]!;
}

/** Joins a group, repeating the request if the broker requires a member ID. */
export async function joinGroup(
  client: SimulatedClient,
  groupId: string,
  init: Partial<JoinGroupRequest> = {},
): Promise<JoinGroupResponse> {
  const message = newJoinGroupRequest({
    groupId,
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 10_000,
    protocolType: 'consumer',
    protocols: [newJoinGroupRequestProtocol({ name: 'range', metadata: new Uint8Array(4) })],
    ...init,
  });
  const response = await client.request(joinGroupRequest, joinGroupResponse, message);
  if (response.errorCode !== ErrorCode.MEMBER_ID_REQUIRED) return response;
  return client.request(joinGroupRequest, joinGroupResponse, { ...message, memberId: response.memberId });
}

export async function syncGroup(
  client: SimulatedClient,
  member: GroupMembership,
  assignments: Readonly<Record<string, string>> = {},
): Promise<SyncGroupResponse> {
  const message = newSyncGroupRequest({
    ...member,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: Object.entries(assignments).map(([memberId, text]) =>
      newSyncGroupRequestAssignment({ memberId, assignment: Buffer.from(text) }),
    ),
  });
  return client.request(syncGroupRequest, syncGroupResponse, message);
}

/** Creates a stable group with one member. Calls FindCoordinator first, so that the offsets topic exists. */
export async function joinAsOnlyMember(client: SimulatedClient, groupId: string): Promise<GroupMembership> {
  await findCoordinator(client, groupId);
  const joined = await joinGroup(client, groupId);
  const member = { groupId, memberId: joined.memberId, generationId: joined.generationId };
  await syncGroup(client, member, { [joined.memberId]: 'all' });
  return member;
}

export async function heartbeat(client: SimulatedClient, member: GroupMembership): Promise<ErrorCode> {
  return (await client.request(heartbeatRequest, heartbeatResponse, newHeartbeatRequest(member)))
    .errorCode as ErrorCode;
}

export async function commitOffset(
  client: SimulatedClient,
  member: GroupMembership,
  topic: string,
  partition: number,
  offset: number,
): Promise<ErrorCode> {
  const partitions = [
    newOffsetCommitRequestPartition({ partitionIndex: partition, committedOffset: offset }),
  ];
  const message = newOffsetCommitRequest({
    groupId: member.groupId,
    memberId: member.memberId,
    generationIdOrMemberEpoch: member.generationId,
    topics: [newOffsetCommitRequestTopic({ name: topic, partitions })],
  });
  const response = await client.request(offsetCommitRequest, offsetCommitResponse, message, BY_NAME);
  return response.topics[0]!.partitions[0]!.errorCode as ErrorCode;
}

/** Returns the committed offset (-1 if there is none) and the error code. */
export async function committedOffset(
  client: SimulatedClient,
  groupId: string,
  topic: string,
  partition: number,
): Promise<{ offset: number; error: ErrorCode }> {
  const topics = [newOffsetFetchRequestTopics({ name: topic, partitionIndexes: [partition] })];
  const message = newOffsetFetchRequest({
    groups: [newOffsetFetchRequestGroup({ groupId, memberId: null, memberEpoch: -1, topics })],
    requireStable: true,
  });
  const group = (await client.request(offsetFetchRequest, offsetFetchResponse, message, BY_NAME)).groups[0]!;
  const found = group.topics[0]?.partitions[0];
  return {
    offset: found?.committedOffset ?? -1,
    error: (group.errorCode || (found?.errorCode ?? 0)) as ErrorCode,
  };
}
