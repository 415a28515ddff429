// Describes a group in KafkaJS's format, with the raw subscription and assignment bytes of each member.

import type { Kafka as Client } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import {
  describeGroupsRequest,
  describeGroupsResponse,
  newDescribeGroupsRequest,
} from '@moldau/protocol/messages/describe-groups';
import { errorMessage, errorName, isRetriable } from '@moldau/protocol';

import { KafkaJSProtocolError } from './errors.ts';
import { asBuffer } from './message.ts';

export type MemberDescription = {
  clientHost: string;
  clientId: string;
  memberId: string;
  /** The member's encoded assignment. Decode it with `AssignerProtocol.MemberAssignment.decode`. */
  memberAssignment: Buffer;
  /** The member's encoded subscription. Decode it with `AssignerProtocol.MemberMetadata.decode`. */
  memberMetadata: Buffer;
};

export type ConsumerGroupState =
  | 'Unknown'
  | 'PreparingRebalance'
  | 'CompletingRebalance'
  | 'Stable'
  | 'Dead'
  | 'Empty';

export type GroupDescription = {
  groupId: string;
  members: MemberDescription[];
  protocol: string;
  protocolType: string;
  state: ConsumerGroupState;
};

export type GroupDescriptions = { groups: GroupDescription[] };

const DESCRIBE_GROUPS = { request: describeGroupsRequest, response: describeGroupsResponse };
/**
 * The highest DescribeGroups version to use. From version 6, an unknown group is an error. Earlier versions
 * report an unknown group as `Dead`, and KafkaJS applications expect that.
 */
const MAX_VERSION = 5;
const MAX_ATTEMPTS = 10;
const RETRY_BACKOFF_MS = 200;

/** @throws KafkaJSProtocolError, KafkaError */
export async function describeGroup(client: Client, group: string): Promise<GroupDescription> {
  for (let attempt = 1; ; attempt++) {
    const { message } = await client.cluster.request(
      { coordinator: 'group', key: group },
      DESCRIBE_GROUPS,
      newDescribeGroupsRequest({ groups: [group] }),
      { maxVersion: MAX_VERSION },
    );
    const described = message.groups[0]!;
    if (described.errorCode === 0) {
      return {
        errorCode: 0,
        groupId: described.groupId,
        members: described.members.map((member) => ({
          memberId: member.memberId,
          clientId: member.clientId,
          clientHost: member.clientHost,
          memberMetadata: asBuffer(member.memberMetadata) as Buffer,
          memberAssignment: asBuffer(member.memberAssignment) as Buffer,
        })),
        protocol: described.protocolData,
        protocolType: described.protocolType,
        state: described.groupState as ConsumerGroupState,
      } as GroupDescription;
    }
    if (!isRetriable(described.errorCode) || attempt === MAX_ATTEMPTS)
      throw createProtocolError(described.errorCode);
    client.cluster.invalidateCoordinator('group', group);
    await sleep(client.cluster.clock, RETRY_BACKOFF_MS);
  }
}

/** Creates the KafkaJS error for a broker error code. */
export function createProtocolError(code: number, message?: string | null): KafkaJSProtocolError {
  const type = errorName(code);
  const text = message === undefined || message === null || message === '' ? errorMessage(code) : message;
  return new KafkaJSProtocolError(
    Object.assign(new Error(text), { type, code, retriable: isRetriable(code) }),
  );
}
