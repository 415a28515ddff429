// Sends consumer group (KIP-848) requests and records them, with their responses, as a transcript:
//
//   a joins orders                           a request
//     a: epoch 2, reads orders 0 1 2         its response
//   a beats                                  a heartbeat that reports the last assignment as owned
//     a: epoch 2
import {
  type Assignment,
  newConsumerGroupDescribeRequest,
} from '@moldau/protocol/messages/consumer-group-describe';
import {
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
  newConsumerGroupHeartbeatRequest,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { ErrorCode, errorName, uuidToString } from '@moldau/protocol';
import { newHeartbeatRequest } from '@moldau/protocol/messages/heartbeat';
import { newJoinGroupRequest } from '@moldau/protocol/messages/join-group';
import { newLeaveGroupRequest } from '@moldau/protocol/messages/leave-group';
import { consumerProtocolSubscription } from '@moldau/protocol/messages/records/consumer-protocol-subscription';
import { newSyncGroupRequest } from '@moldau/protocol/messages/sync-group';
import { readAssignment } from '../../../src/coordinator/group/consumer/online-migration.ts';
import type { GroupCoordinator } from '../../../src/coordinator/group/group-coordinator.ts';
import { encode } from '../../../src/coordinator/runtime/record-codec.ts';
import { type ModernGroupEnv, ModernGroupTranscript } from './modern-group-transcript.ts';

export type ConsumerGroupApi = Pick<
  GroupCoordinator,
  | 'consumerGroupHeartbeat'
  | 'consumerGroupDescribe'
  | 'offsetCommit'
  | 'offsetFetch'
  | 'joinGroup'
  | 'syncGroup'
  | 'heartbeat'
  | 'leaveGroup'
>;

export type ConsumerGroupEnv = ModernGroupEnv<ConsumerGroupApi>;

const TOPICS = ['orders', 'payments'];

/** ConsumerProtocolSubscription, version 1. */
const subscriptionTo = (topic: string, owned: readonly number[]): Uint8Array =>
  encode(consumerProtocolSubscription, 1, 1, {
    topics: [topic],
    userData: null,
    ownedPartitions: owned.length === 0 ? [] : [{ topic, partitions: [...owned] }],
    generationId: -1,
    rackId: null,
  });

const formatPartitions = (
  topics: readonly { readonly topic: string; readonly partitions: readonly number[] }[],
): string =>
  topics
    .map(({ topic, partitions }) => ` ${topic} ${partitions.toSorted((a, b) => a - b).join(' ')}`)
    .join(',') || ' nothing';

interface ReceivedState {
  epoch: number;
  owned: ConsumerGroupHeartbeatRequest['topicPartitions'];
}

export class ConsumerTranscript extends ModernGroupTranscript<ConsumerGroupApi> {
  readonly #received = new Map<string, ReceivedState>();
  /** State of the members that use the classic protocol. */
  readonly #classic = new Map<string, { readonly memberId: string; readonly generationId: number }>();
  readonly #names = new Map<string, string>();

  override getEpoch(name: string): number | undefined {
    return this.#received.get(name)?.epoch;
  }

  /** @param topics comma-separated topic names */
  async join(
    name: string,
    topics = 'orders',
    overrides: Partial<ConsumerGroupHeartbeatRequest> = {},
  ): Promise<void> {
    await this.#heartbeat(`${name} joins ${topics}`, name, {
      memberEpoch: 0,
      rebalanceTimeoutMs: 2_000 * this.env.timeScale,
      subscribedTopicNames: topics.split(',').filter((topic) => topic !== ''),
      serverAssignor: 'range',
      topicPartitions: [],
      ...overrides,
    });
  }

  /** Sends a heartbeat that reports the last received assignment as owned, unless `overrides` replaces it. */
  async heartbeat(
    name: string,
    overrides: Partial<ConsumerGroupHeartbeatRequest> = {},
    suffix = '',
  ): Promise<void> {
    const received = this.#received.get(name);
    await this.#heartbeat(`${name} beats${suffix}`, name, {
      memberEpoch: received?.epoch ?? 1,
      topicPartitions: received?.owned ?? [],
      ...overrides,
    });
  }

  heartbeatWithoutOwned(name: string, overrides: Partial<ConsumerGroupHeartbeatRequest> = {}): Promise<void> {
    return this.heartbeat(name, { topicPartitions: null, ...overrides }, ' without a word about what it has');
  }

  async leave(name: string, overrides: Partial<ConsumerGroupHeartbeatRequest> = {}): Promise<void> {
    await this.#heartbeat(`${name} leaves`, name, { memberEpoch: -1, ...overrides });
  }

  /**
   * Joins with the classic protocol, in which the coordinator generates the member ID.
   * @param owned the partitions of `orders` that the member owns
   */
  async joinClassic(name: string, owned: readonly number[] = []): Promise<void> {
    const version = 3;
    const request = newJoinGroupRequest({
      groupId: this.groupId,
      sessionTimeoutMs: 1_500 * this.env.timeScale,
      rebalanceTimeoutMs: 2_000 * this.env.timeScale,
      memberId: this.#classic.get(name)?.memberId ?? '',
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: subscriptionTo('orders', owned) }],
    });
    await this.logRequest(
      `${name} joins by the classic protocol`,
      this.env.coordinator.joinGroup(request, this.client(version)),
      ({ errorCode, memberId, generationId, leader, members }) => {
        if (errorCode !== ErrorCode.NONE) return `${name}: ${errorName(errorCode)}`;
        this.#classic.set(name, { memberId, generationId });
        this.#names.set(memberId, name);
        return `${name}: generation ${generationId}${leader === memberId ? `, leads ${members.length}` : ''}`;
      },
    );
  }

  async syncClassic(name: string): Promise<void> {
    const { memberId = '', generationId = 0 } = this.#classic.get(name) ?? {};
    const request = newSyncGroupRequest({ groupId: this.groupId, memberId, generationId });
    await this.logRequest(
      `${name} syncs`,
      this.env.coordinator.syncGroup(request, this.client(3)),
      ({ errorCode, assignment }) =>
        errorCode === ErrorCode.NONE
          ? `${name}: reads${formatPartitions(readAssignment(assignment)?.assignedPartitions ?? [])}`
          : `${name}: ${errorName(errorCode)}`,
    );
  }

  async heartbeatClassic(name: string): Promise<void> {
    const request = newHeartbeatRequest({ groupId: this.groupId, ...this.#classic.get(name) });
    await this.logRequest(
      `${name} beats`,
      this.env.coordinator.heartbeat(request, this.client(3)),
      ({ errorCode }) => `${name}: ${errorName(errorCode)}`,
    );
  }

  async leaveClassic(name: string): Promise<void> {
    const memberId = this.#classic.get(name)?.memberId ?? name;
    const request = newLeaveGroupRequest({
      groupId: this.groupId,
      members: [{ memberId, groupInstanceId: null, reason: null }],
    });
    await this.logRequest(
      `${name} leaves by the classic protocol`,
      this.env.coordinator.leaveGroup(request, this.client(5)),
      ({ errorCode, members }) => `${errorName(errorCode)}, ${errorName(members[0]?.errorCode ?? 0)}`,
    );
  }

  async describe(): Promise<void> {
    const request = newConsumerGroupDescribeRequest({ groupIds: [this.groupId] });
    const formatAssignment = ({ topicPartitions }: Assignment): string =>
      topicPartitions
        .map(({ topicName, partitions }) => `${topicName} ${partitions.toSorted((a, b) => a - b).join(' ')}`)
        .toSorted()
        .join(', ');
    await this.logRequest(
      'describe',
      this.env.coordinator.consumerGroupDescribe(request, this.client(1)),
      (response) => {
        const [group] = response.groups;
        if (group === undefined || group.errorCode !== ErrorCode.NONE)
          return errorName(group?.errorCode ?? 0);
        const members = group.members
          .map(
            (member) =>
              `${this.#names.get(member.memberId) ?? member.memberId}(${member.memberEpoch}: ${formatAssignment(member.assignment)}; to be: ${formatAssignment(member.targetAssignment)}; ${member.subscribedTopicNames.toSorted().join(',')}${member.subscribedTopicRegex ?? ''}${member.memberType === 0 ? '; classic' : ''})`,
          )
          .toSorted();
        return `${group.groupState}, epoch ${group.groupEpoch}, assigned ${group.assignmentEpoch} by ${group.assignorName} ${members.join(' ')}`;
      },
    );
  }

  async #heartbeat(
    line: string,
    name: string,
    overrides: Partial<ConsumerGroupHeartbeatRequest>,
  ): Promise<void> {
    const request = newConsumerGroupHeartbeatRequest({ groupId: this.groupId, memberId: name, ...overrides });
    await this.logRequest(
      line,
      this.env.coordinator.consumerGroupHeartbeat(request, this.client(1)),
      (response) => this.#onHeartbeatResponse(name, response),
    );
  }

  #onHeartbeatResponse(
    name: string,
    { errorCode, memberEpoch, assignment }: ConsumerGroupHeartbeatResponse,
  ): string {
    if (errorCode !== ErrorCode.NONE) return `${name}: ${errorName(errorCode)}`;
    const owned = assignment?.topicPartitions ?? this.#received.get(name)?.owned ?? null;
    this.#received.set(name, { epoch: memberEpoch, owned });
    if (assignment === null) return `${name}: epoch ${memberEpoch}`;
    const topicName = (topicId: Uint8Array): string =>
      TOPICS.find((topic) => this.env.getTopicId(topic) === uuidToString(topicId)) ?? '?';
    const topics = assignment.topicPartitions
      .map(
        ({ topicId, partitions }) =>
          ` ${topicName(topicId)} ${partitions.toSorted((a, b) => a - b).join(' ')}`,
      )
      .toSorted();
    return `${name}: epoch ${memberEpoch}, reads${topics.join(',') || ' nothing'}`;
  }
}
