// Online upgrade converts a non-empty classic group to a consumer group when the first consumer-protocol
// member joins. Existing members keep their assignments and continue to use the classic protocol. Pending
// JoinGroup and SyncGroup requests fail with REBALANCE_IN_PROGRESS.
import type { Reply } from '../../coordinator-shard.ts';
import { memberMetadata, type ClassicGroup } from '../classic-group.ts';
import { CONSUMER_PROTOCOL_TYPE } from '../consumer-subscription.ts';
import type { JoinGroupResult, SyncGroupResult } from '../group-answer.ts';
import { groupTombstone } from '../group-records.ts';
import { groupError, type GroupError } from './consumer-answer.ts';
import { newConsumerMember, type ConsumerMember } from './consumer-member.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { byTopicId, readAssignment, readSubscription } from './embedded-protocol.ts';
import { computeMetadataHash } from './subscriptions.ts';
import type { TargetPartitions } from './member-partitions.ts';

/** Converts the classic group. Returns an error if it cannot be upgraded. */
export function upgrade(transition: ConsumerGroupTransition, classic: ClassicGroup): GroupError | undefined {
  const { groupId, config } = transition;
  const upgradeError = (reason: string): GroupError =>
    groupError(
      'GROUP_ID_NOT_FOUND',
      `Cannot upgrade classic group ${groupId} to consumer group because ${reason}.`,
    );
  const { migrationPolicy, maxSize } = config.consumer;
  if (migrationPolicy !== 'upgrade' && migrationPolicy !== 'bidirectional')
    return upgradeError('online upgrade is disabled');
  if (classic.protocolType !== CONSUMER_PROTOCOL_TYPE)
    return upgradeError('the group does not use the consumer embedded protocol');
  if (classic.members.size > maxSize)
    return upgradeError('the group size exceeds the consumer group maximum size');
  const converted = convertMembers(transition, classic);
  if (typeof converted === 'string') return upgradeError(converted);
  transition.records.push(groupTombstone(groupId));
  for (const reply of failPendingRequests(classic)) transition.replies.push(reply);
  storeConvertedGroup(transition, classic.generationId, converted);
  return undefined;
}

interface ConvertedMember {
  readonly member: ConsumerMember;
  readonly target: TargetPartitions;
}

function convertMembers(transition: ConsumerGroupTransition, classic: ClassicGroup): ConvertedMember[] | string {
  const converted: ConvertedMember[] = [];
  const { generationId } = classic;
  for (const member of classic.members.values()) {
    const subscription = readSubscription(
      memberMetadata(member, classic.protocolName ?? member.protocols[0]?.name ?? ''),
    );
    const assignment = readAssignment(member.assignment);
    if (subscription === undefined || assignment === undefined)
      return 'the embedded consumer protocol is malformed';
    if ((assignment.userData?.byteLength ?? 0) > 0)
      return 'an unsupported custom assignor is in use. Please refer to the documentation or switch to a default assignor before re-attempting the upgrade';
    const target = byTopicId(transition.topics, assignment.assignedPartitions);
    converted.push({
      target,
      member: {
        ...newConsumerMember(member.memberId),
        groupInstanceId: member.groupInstanceId,
        rackId: subscription.rackId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopics: [...new Set(subscription.topics)].toSorted(),
        rebalanceTimeoutMs: member.rebalanceTimeoutMs,
        classic: { sessionTimeoutMs: member.sessionTimeoutMs, protocols: member.protocols },
        memberEpoch: generationId,
        previousMemberEpoch: generationId,
        assigned: new Map(
          [...target].map(([topicId, partitions]) => [
            topicId,
            new Map([...partitions].map((partition) => [partition, generationId])),
          ]),
        ),
      },
    });
  }
  return converted;
}

function storeConvertedGroup(transition: ConsumerGroupTransition, generationId: number, members: readonly ConvertedMember[]): void {
  for (const { member } of members) transition.putMetadata(member);
  const epochs = { ...transition.epochs, groupEpoch: generationId, assignmentEpoch: generationId };
  transition.adoptEpochs({ ...epochs, metadataHash: computeMetadataHash(transition), assignedAtMs: 0 });
  transition.storeEpoch();
  for (const { member, target } of members) transition.putTarget(member.memberId, target);
  transition.storeTargetEpoch();
  for (const { member } of members) {
    transition.storeAssignment(member);
    transition.startTimer({
      memberId: member.memberId,
      kind: 'session',
      timeoutMs: member.classic?.sessionTimeoutMs,
    });
  }
}

function* failPendingRequests(classic: ClassicGroup): Generator<Reply> {
  for (const { memberId, awaitingJoin, awaitingSync } of classic.members.values()) {
    const error = 'REBALANCE_IN_PROGRESS';
    if (awaitingJoin !== undefined)
      yield { to: awaitingJoin, response: { error, memberId } satisfies JoinGroupResult };
    if (awaitingSync !== undefined) yield { to: awaitingSync, response: { error } satisfies SyncGroupResult };
  }
}
