// The result types and common errors of consumer, share and streams group heartbeats. These APIs return a
// message with each error. The messages are Kafka's, except that of `MEMORY_LIMIT_ERROR`.
import type { ErrorName } from '@moldau/protocol';
import type { OwnedPartitions } from './member-partitions.ts';

export interface GroupError {
  readonly error: ErrorName;
  readonly message: string;
}

export type HeartbeatResult =
  | GroupError
  | {
      readonly memberId: string;
      readonly memberEpoch: number;
      readonly heartbeatIntervalMs: number;
      /** The member's new assignment, or undefined if it is unchanged. */
      readonly assigned: OwnedPartitions | undefined;
    };

export const groupError = (error: ErrorName, message: string): GroupError => ({ error, message });

export const isGroupError = (result: object): result is GroupError => 'error' in result;

export const MEMORY_LIMIT_ERROR: GroupError = groupError(
  'GROUP_MAX_SIZE_REACHED',
  'The group coordinator has reached its memory limit for group members.',
);

export const unknownMemberError = (groupId: string, memberId: string): GroupError =>
  groupError('UNKNOWN_MEMBER_ID', `Member ${memberId} is not a member of group ${groupId}.`);

/**
 * Returns the FENCED_MEMBER_EPOCH error.
 *
 * @param receivedEpoch the member epoch in the request
 * @param previousMemberEpoch the member's previous epoch. Pass it only for share groups, because Kafka
 *   includes it only in the error message for share groups.
 */
export function fencedEpochError(
  groupType: 'consumer' | 'share' | 'streams',
  receivedEpoch: number,
  memberEpoch: number,
  previousMemberEpoch?: number,
): GroupError {
  const comparison = receivedEpoch > memberEpoch ? 'greater' : 'smaller';
  const isOlder = previousMemberEpoch !== undefined && receivedEpoch < memberEpoch;
  const previous = isOlder
    ? `, and it does not match the previous member epoch (${previousMemberEpoch})`
    : '';
  return groupError(
    'FENCED_MEMBER_EPOCH',
    `The ${groupType} group member has a ${comparison} member epoch (${receivedEpoch}) than the one known by the group coordinator (${memberEpoch})${previous}. The member must abandon all its partitions and rejoin.`,
  );
}
