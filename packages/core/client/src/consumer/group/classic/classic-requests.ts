// Builds the requests of a classic-protocol member.

import { newHeartbeatRequest, type HeartbeatRequest } from '@moldau/protocol/messages/heartbeat';
import {
  newJoinGroupRequest,
  newJoinGroupRequestProtocol,
  type JoinGroupRequest,
} from '@moldau/protocol/messages/join-group';
import {
  newSyncGroupRequest,
  newSyncGroupRequestAssignment,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '@moldau/protocol/messages/sync-group';

import type { TopicPartition } from '../../../record.ts';
import type { GroupMetadata, GroupOptions } from '../../membership.ts';
import type { Assignor, AsyncAssignor, MemberAssignment } from '../assignor/assignor.ts';
import { encodeAssignment, decodeAssignment, encodeSubscription } from './subscription-codec.ts';

const PROTOCOL_TYPE = 'consumer';

export function buildJoinGroupRequest(
  options: GroupOptions,
  member: GroupMetadata,
  assignors: readonly (Assignor | AsyncAssignor)[],
  subscription: { readonly topics: readonly string[]; readonly owned: readonly TopicPartition[] },
  reason: string,
): JoinGroupRequest {
  return newJoinGroupRequest({
    groupId: options.groupId,
    sessionTimeoutMs: options.sessionTimeout,
    rebalanceTimeoutMs: options.rebalanceTimeout,
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
    protocolType: PROTOCOL_TYPE,
    reason,
    protocols: assignors.map((assignor) =>
      newJoinGroupRequestProtocol({
        name: assignor.name,
        metadata: encodeSubscription({
          ...subscription,
          generation: member.generationId,
          userData: assignor.userData(member.generationId),
          rack: options.rack ?? null,
        }),
      }),
    ),
  });
}

export const buildSyncGroupRequest = (
  member: GroupMetadata,
  protocolName: string,
  assignments: readonly (readonly [string, readonly TopicPartition[]])[],
): SyncGroupRequest =>
  newSyncGroupRequest({
    groupId: member.groupId,
    generationId: member.generationId,
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
    protocolType: PROTOCOL_TYPE,
    protocolName,
    assignments: assignments.map(([memberId, partitions]) =>
      newSyncGroupRequestAssignment({ memberId, assignment: encodeAssignment(partitions) }),
    ),
  });

/** Returns the assigned partitions, or undefined if the response is malformed or for another protocol. */
export const parseAssignment = (
  { protocolName, assignment }: SyncGroupResponse,
  protocol: string,
): MemberAssignment | undefined =>
  protocolName === null || protocolName === protocol ? decodeAssignment(assignment) : undefined;

export const buildHeartbeatRequest = (member: GroupMetadata): HeartbeatRequest =>
  newHeartbeatRequest({
    groupId: member.groupId,
    generationId: member.generationId,
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
  });
