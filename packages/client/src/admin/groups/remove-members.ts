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
import { nonEmpty } from '../core/arguments.ts';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import { askEach, type Outcome } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { Results } from '../core/results.ts';
import { describeGroups } from './describe-groups.ts';

/** Identifies a member by its group instance ID or its member ID. */
export type MemberRef = { readonly instanceId: string } | { readonly memberId: string };

const api = { request: leaveGroupRequest, response: leaveGroupResponse };
const MANY = 3;

/** Per-member errors: UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND, GROUP_AUTHORIZATION_FAILED. */
export async function removeMembers(
  door: AdminDoor,
  group: string,
  members: 'all' | readonly MemberRef[],
  options: CallOptions & { readonly reason?: string } = {},
): Promise<Results<MemberRef, void>> {
  const key = nonEmpty(group, 'a group id');
  const items = members === 'all' ? await allMembers(door, key, options) : members;
  for (const member of items) {
    if (!('instanceId' in member) && !('memberId' in member)) {
      throw clientError('INVALID_ARGUMENT', 'a member must be { instanceId } or { memberId }', {
        group: key,
      });
    }
  }
  if (items.length === 0) return new Results<MemberRef, void>([]);
  return askEach<MemberRef, void>(
    door,
    {
      what: `removing members of group ${key}`,
      items,
      route: (some) => Promise.resolve(some.map(() => ({ target: { coordinator: 'group', key } }))),
      moved: (_, errorCode) => {
        if (errorCode === ErrorCode.NOT_COORDINATOR) door.cluster.coordinatorMoved('group', key);
      },
      send: async (target, some, request) => {
        if (((await door.cluster.version(target, api, request)) ?? MANY) < MANY)
          return oneByOne(door, target, key, some, request);
        const identities = some.map((member) =>
          newMemberIdentity({
            memberId: 'memberId' in member ? member.memberId : '',
            groupInstanceId: 'instanceId' in member ? member.instanceId : null,
            reason: options.reason ?? 'removed by an administrator',
          }),
        );
        const message = newLeaveGroupRequest({ groupId: key, members: identities });
        const answer = await door.ask(target, api, message, { ...request, minVersion: MANY });
        if (answer.message.errorCode !== 0) return some.map(() => ({ errorCode: answer.message.errorCode }));
        return some.map((member) => {
          const found = answer.message.members.find((one) =>
            'instanceId' in member
              ? one.groupInstanceId === member.instanceId
              : one.memberId === member.memberId,
          );
          const errorCode = found?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return errorCode === 0 ? { value: undefined } : { errorCode };
        });
      },
      place: () => ({ group: key }),
    },
    options,
  );
}

async function oneByOne(
  door: AdminDoor,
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
    const { errorCode } = (await door.ask(target, api, message, { ...request, maxVersion: MANY - 1 }))
      .message;
    outcomes.push(errorCode === 0 ? { value: undefined } : { errorCode });
  }
  return outcomes;
}

async function allMembers(
  door: AdminDoor,
  group: string,
  options: CallOptions,
): Promise<readonly MemberRef[]> {
  const { members } = await describeGroups(door)(group, options);
  return members.map(({ instanceId, memberId }) =>
    instanceId === undefined ? { memberId } : { instanceId },
  );
}
