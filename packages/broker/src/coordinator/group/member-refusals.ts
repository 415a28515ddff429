// Errors shared by consumer, share and streams groups. Except for the memory limit, the messages are Kafka's.
import { refused, type Refusal } from './consumer/consumer-answer.ts';

export const NO_ROOM: Refusal = refused(
  'GROUP_MAX_SIZE_REACHED',
  'The group coordinator has reached its memory limit for group members.',
);

export const unknownMember = (groupId: string, memberId: string): Refusal =>
  refused('UNKNOWN_MEMBER_ID', `Member ${memberId} is not a member of group ${groupId}.`);

/**
 * @param receivedEpoch the epoch in the request
 * @param previousMemberEpoch only for share groups, whose message includes it
 */
export function fencedEpoch(
  kind: 'consumer' | 'share' | 'streams',
  claimed: number,
  memberEpoch: number,
  previousMemberEpoch?: number,
): Refusal {
  const comparison = claimed > memberEpoch ? 'greater' : 'smaller';
  const isOlder = previousMemberEpoch !== undefined && claimed < memberEpoch;
  const previous = isOlder
    ? `, and it does not match the previous member epoch (${previousMemberEpoch})`
    : '';
  return refused(
    'FENCED_MEMBER_EPOCH',
    `The ${kind} group member has a ${comparison} member epoch (${claimed}) than the one known by the group coordinator (${memberEpoch})${previous}. The member must abandon all its partitions and rejoin.`,
  );
}
