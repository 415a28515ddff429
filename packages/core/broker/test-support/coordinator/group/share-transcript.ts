// Sends share group (KIP-932) requests and records them, with their responses, as a transcript:
//
//   a joins orders                           a request
//     a: epoch 3, reads 3 of orders          its response
//   a beats                                  a heartbeat
//     a: epoch 3
//
// Only partition counts are recorded, because Kafka chooses the partitions by hash. Kafka sends the
// assignment in the second heartbeat, after it has initialized the topics. A subscription therefore sends two
// heartbeats and records their combined result.
import {
  newAlterShareGroupOffsetsRequest,
  newAlterShareGroupOffsetsRequestPartition,
  newAlterShareGroupOffsetsRequestTopic,
} from '@moldau/protocol/messages/alter-share-group-offsets';
import {
  newDeleteShareGroupOffsetsRequest,
  newDeleteShareGroupOffsetsRequestTopic,
} from '@moldau/protocol/messages/delete-share-group-offsets';
import { ErrorCode, errorName, uuidToString } from '@moldau/protocol';
import { newShareGroupDescribeRequest } from '@moldau/protocol/messages/share-group-describe';
import {
  newShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import type { GroupCoordinator } from '../../../src/coordinator/group/group-coordinator.ts';
import { ModernGroupTranscript, type OffsetCoordinator } from './modern-group-transcript.ts';

export type ShareGroupApi = OffsetCoordinator &
  Pick<
    GroupCoordinator,
    'shareGroupHeartbeat' | 'shareGroupDescribe' | 'alterShareGroupOffsets' | 'deleteShareGroupOffsets'
  >;

const TOPICS = ['orders', 'payments'];

const formatCounts = (topics: readonly (readonly [topic: string, partitions: readonly number[]])[]): string =>
  topics
    .map(([topic, { length }]) => `${length} of ${topic}`)
    .toSorted()
    .join(', ') || 'nothing';

export class ShareTranscript extends ModernGroupTranscript<ShareGroupApi> {
  readonly #epochs = new Map<string, number>();

  override getEpoch(name: string): number | undefined {
    return this.#epochs.get(name);
  }

  /** @param topics comma-separated topic names */
  async join(name: string, topics = 'orders'): Promise<void> {
    await this.#subscribe(`${name} joins ${topics}`, name, topics, 0);
  }

  async subscribe(name: string, topics: string): Promise<void> {
    await this.#subscribe(`${name} subscribes to ${topics}`, name, topics, this.getEpoch(name) ?? 1);
  }

  async heartbeat(
    name: string,
    overrides: { readonly memberEpoch?: number } = {},
    suffix = '',
  ): Promise<void> {
    const request = { memberEpoch: this.getEpoch(name) ?? 1, ...overrides };
    await this.logRequest(`${name} beats${suffix}`, this.#send(name, request), (response) =>
      this.#onHeartbeatResponse(name, response),
    );
  }

  async leave(name: string): Promise<void> {
    await this.logRequest(`${name} leaves`, this.#send(name, { memberEpoch: -1 }), (response) =>
      this.#onHeartbeatResponse(name, response),
    );
  }

  /** Resets the start offset of `orders-0`. The coordinator rejects this while the group has members. */
  async alterOffsets(startOffset: number): Promise<void> {
    const partitions = [newAlterShareGroupOffsetsRequestPartition({ partitionIndex: 0, startOffset })];
    const topics = [newAlterShareGroupOffsetsRequestTopic({ topicName: 'orders', partitions })];
    const request = newAlterShareGroupOffsetsRequest({ groupId: this.groupId, topics });
    await this.logRequest(
      `orders-0 is to begin at ${startOffset}`,
      this.env.coordinator.alterShareGroupOffsets(request),
      ({ errorCode, responses }) =>
        [errorCode, ...responses.flatMap((topic) => topic.partitions.map((result) => result.errorCode))]
          .map(errorName)
          .join(' '),
    );
  }

  async deleteOffsets(): Promise<void> {
    const topics = [newDeleteShareGroupOffsetsRequestTopic({ topicName: 'orders' })];
    const request = newDeleteShareGroupOffsetsRequest({ groupId: this.groupId, topics });
    await this.logRequest(
      'orders is to be forgotten',
      this.env.coordinator.deleteShareGroupOffsets(request),
      ({ errorCode, responses }) =>
        [errorCode, ...responses.map((topic) => topic.errorCode)].map(errorName).join(' '),
    );
  }

  async describe(): Promise<void> {
    const request = newShareGroupDescribeRequest({ groupIds: [this.groupId] });
    await this.logRequest(
      'describe',
      this.env.coordinator.shareGroupDescribe(request),
      ({ groups: [group] }) => {
        if (group === undefined || group.errorCode !== ErrorCode.NONE)
          return errorName(group?.errorCode ?? 0);
        const members = group.members
          .map(({ memberId, memberEpoch, assignment, subscribedTopicNames }) => {
            const assigned = formatCounts(
              assignment.topicPartitions.map(({ topicName, partitions }) => [topicName, partitions]),
            );
            return `${memberId}(${memberEpoch}: ${assigned}; ${subscribedTopicNames.toSorted().join(',')})`;
          })
          .toSorted();
        const { groupState, groupEpoch, assignmentEpoch } = group;
        return `${groupState}, epoch ${groupEpoch}, assigned ${assignmentEpoch} ${members.join(' ')}`;
      },
    );
  }

  async #subscribe(line: string, name: string, topics: string, memberEpoch: number): Promise<void> {
    const first = this.#send(name, { memberEpoch, subscribedTopicNames: topics.split(',') });
    await this.env.waitUntilIdle();
    const response = await first;
    this.#onHeartbeatResponse(name, response);
    const succeeded = response.errorCode === ErrorCode.NONE;
    const second = succeeded ? this.#send(name, { memberEpoch: response.memberEpoch }) : first;
    await this.logRequest(line, second, (last) => {
      const { assignment } = last.assignment === null ? response : last;
      if (last.errorCode !== ErrorCode.NONE) return this.#onHeartbeatResponse(name, last);
      const assigned = (assignment?.topicPartitions ?? []).map(
        ({ topicId, partitions }) => [this.#topicName(topicId), partitions] as const,
      );
      return `${this.#onHeartbeatResponse(name, last)}, reads ${formatCounts(assigned)}`;
    });
  }

  #topicName(topicId: Uint8Array): string {
    return TOPICS.find((topic) => this.env.getTopicId(topic) === uuidToString(topicId)) ?? '?';
  }

  #send(
    memberId: string,
    overrides: Partial<ShareGroupHeartbeatRequest>,
  ): Promise<ShareGroupHeartbeatResponse> {
    const request = newShareGroupHeartbeatRequest({ groupId: this.groupId, memberId, ...overrides });
    return this.env.coordinator.shareGroupHeartbeat(request, this.client(1));
  }

  #onHeartbeatResponse(name: string, response: ShareGroupHeartbeatResponse): string {
    const { errorCode, errorMessage, memberEpoch } = response;
    if (errorCode !== ErrorCode.NONE)
      return `${name}: ${errorName(errorCode)} ${errorMessage ?? ''}`.trimEnd();
    this.#epochs.set(name, memberEpoch);
    return `${name}: epoch ${memberEpoch}`;
  }
}
