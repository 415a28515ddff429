// Online upgrade converts a non-empty classic group to a consumer group when the first consumer-protocol
// member joins. Existing members keep their assignments and continue to use the classic protocol. Pending
// JoinGroup and SyncGroup requests fail with REBALANCE_IN_PROGRESS.
import type { Reply } from '../../coordinator-shard.ts';
import { memberMetadata, type ClassicGroup } from '../classic-group.ts';
import { CONSUMER_PROTOCOL_TYPE } from '../consumer-subscription.ts';
import type { JoinAnswer, SyncAnswer } from '../group-answer.ts';
import { groupTombstone } from '../group-records.ts';
import { refused, type Refusal } from './consumer-answer.ts';
import { newConsumerMember, type ConsumerMember } from './consumer-member.ts';
import type { ConsumerTransition } from './consumer-transition.ts';
import { byTopicId, readAssignment, readSubscription } from './embedded-protocol.ts';
import { metadataHash } from './subscriptions.ts';
import type { TargetPartitions } from './member-partitions.ts';

/** Converts the classic group. Returns an error if it cannot be upgraded. */
export function upgrade(transition: ConsumerTransition, classic: ClassicGroup): Refusal | undefined {
  const { groupId, settings } = transition;
  const problem = (why: string): Refusal =>
    refused(
      'GROUP_ID_NOT_FOUND',
      `Cannot upgrade classic group ${groupId} to consumer group because ${why}.`,
    );
  const { migrationPolicy, maxSize } = settings.consumer;
  if (migrationPolicy !== 'upgrade' && migrationPolicy !== 'bidirectional')
    return problem('online upgrade is disabled');
  if (classic.protocolType !== CONSUMER_PROTOCOL_TYPE)
    return problem('the group does not use the consumer embedded protocol');
  if (classic.members.size > maxSize)
    return problem('the group size exceeds the consumer group maximum size');
  const converted = convertMembers(transition, classic);
  if (typeof converted === 'string') return problem(converted);
  transition.records.push(groupTombstone(groupId));
  for (const reply of repliesToWaiting(classic)) transition.replies.push(reply);
  store(transition, classic.generationId, converted);
  return undefined;
}

interface Converted {
  readonly member: ConsumerMember;
  readonly target: TargetPartitions;
}

function convertMembers(transition: ConsumerTransition, classic: ClassicGroup): Converted[] | string {
  const converted: Converted[] = [];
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

function store(transition: ConsumerTransition, generationId: number, members: readonly Converted[]): void {
  for (const { member } of members) transition.putIdentity(member);
  const epochs = { ...transition.epochs, groupEpoch: generationId, assignmentEpoch: generationId };
  transition.adoptEpochs({ ...epochs, metadataHash: metadataHash(transition), assignedAtMs: 0 });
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

function* repliesToWaiting(classic: ClassicGroup): Generator<Reply> {
  for (const { memberId, awaitingJoin, awaitingSync } of classic.members.values()) {
    const error = 'REBALANCE_IN_PROGRESS';
    if (awaitingJoin !== undefined)
      yield { to: awaitingJoin, answer: { error, memberId } satisfies JoinAnswer };
    if (awaitingSync !== undefined) yield { to: awaitingSync, answer: { error } satisfies SyncAnswer };
  }
}
