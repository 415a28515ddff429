// What members of groups of the newer kinds are refused with, whichever kind it is: texts are Kafka's.
import { refused, type Refusal } from './consumer/consumer-answer.ts';

export const NO_ROOM: Refusal = refused(
  'GROUP_MAX_SIZE_REACHED',
  'The coordinator has no room for more members.',
);

export const unknownMember = (groupId: string, memberId: string): Refusal =>
  refused('UNKNOWN_MEMBER_ID', `Member ${memberId} is not a member of group ${groupId}.`);

/**
 * @param claimed the epoch that the member believes to be in
 * @param previousMemberEpoch of members of share groups, who are told that too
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
