// Removes members with LeaveGroup. From Kafka 2.4 (KIP-345), one request can remove several members,
// including static ones. Older brokers accept one member ID per request.

import { ErrorCode } from '@moldau/protocol';
import {
  leaveGroupRequest,
  leaveGroupResponse,
  newLeaveGroupRequest,
  newMemberIdentity,
} from '@moldau/protocol/generated/leave-group.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { requireNonEmpty } from '../core/arguments.ts';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import { executeBatch, type Outcome } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { Results } from '../core/results.ts';
import { describeGroups } from './describe-groups.ts';

/** Identifies a member by its group instance ID or its member ID. */
export type MemberRef = { readonly instanceId: string } | { readonly memberId: string };

const leaveGroupApi = { request: leaveGroupRequest, response: leaveGroupResponse };
const BATCHED_LEAVE_MIN_VERSION = 3;

/** Per-member errors: UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND, GROUP_AUTHORIZATION_FAILED. */
export async function removeMembers(
  context: AdminContext,
  group: string,
  members: 'all' | readonly MemberRef[],
  options: CallOptions & { readonly reason?: string } = {},
): Promise<Results<MemberRef, void>> {
  const key = requireNonEmpty(group, 'a group id');
  const items = members === 'all' ? await listMembers(context, key, options) : members;
  for (const member of items) {
    if (!('instanceId' in member) && !('memberId' in member)) {
      throw clientError('INVALID_ARGUMENT', 'a member must be { instanceId } or { memberId }', {
        group: key,
      });
    }
  }
  if (items.length === 0) return new Results<MemberRef, void>([]);
  return executeBatch<MemberRef, void>(
    context,
    {
      description: `removing members of group ${key}`,
      items,
      route: (batch) => Promise.resolve(batch.map(() => ({ target: { coordinator: 'group', key } }))),
      onRetry: (_, errorCode) => {
        if (errorCode === ErrorCode.NOT_COORDINATOR) context.cluster.invalidateCoordinator('group', key);
      },
      send: async (target, batch, request) => {
        if (((await context.cluster.version(target, leaveGroupApi, request)) ?? BATCHED_LEAVE_MIN_VERSION) < BATCHED_LEAVE_MIN_VERSION)
          return removeIndividually(context, target, key, batch, request);
        const identities = batch.map((member) =>
          newMemberIdentity({
            memberId: 'memberId' in member ? member.memberId : '',
            groupInstanceId: 'instanceId' in member ? member.instanceId : null,
            reason: options.reason ?? 'removed by an administrator',
          }),
        );
        const message = newLeaveGroupRequest({ groupId: key, members: identities });
        const response = await context.request(target, leaveGroupApi, message, { ...request, minVersion: BATCHED_LEAVE_MIN_VERSION });
        if (response.message.errorCode !== 0) return batch.map(() => ({ errorCode: response.message.errorCode }));
        return batch.map((member) => {
          const found = response.message.members.find((candidate) =>
            'instanceId' in member
              ? candidate.groupInstanceId === member.instanceId
              : candidate.memberId === member.memberId,
          );
          const errorCode = found?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return errorCode === 0 ? { value: undefined } : { errorCode };
        });
      },
      errorDetails: () => ({ group: key }),
    },
    options,
  );
}

async function removeIndividually(
  context: AdminContext,
  target: Target,
  groupId: string,
  members: readonly MemberRef[],
  request: RequestOptions,
): Promise<readonly Outcome<void>[]> {
  const outcomes: Outcome<void>[] = [];
  for (const member of members) {
    if ('instanceId' in member) {
      outcomes.push({
        errorCode: ErrorCode.UNSUPPORTED_VERSION,
        message: 'removing a member by instance ID requires Kafka 2.4',
      });
      continue;
    }
    const message = newLeaveGroupRequest({ groupId, memberId: member.memberId });
    const { errorCode } = (await context.request(target, leaveGroupApi, message, { ...request, maxVersion: BATCHED_LEAVE_MIN_VERSION - 1 }))
      .message;
    outcomes.push(errorCode === 0 ? { value: undefined } : { errorCode });
  }
  return outcomes;
}

async function listMembers(
  context: AdminContext,
  group: string,
  options: CallOptions,
): Promise<readonly MemberRef[]> {
  const { members } = await describeGroups(context)(group, options);
  return members.map(({ instanceId, memberId }) =>
    instanceId === undefined ? { memberId } : { instanceId },
  );
}
