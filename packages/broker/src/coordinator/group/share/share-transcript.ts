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
} from '@moldau/protocol/generated/alter-share-group-offsets.ts';
import {
  newDeleteShareGroupOffsetsRequest,
  newDeleteShareGroupOffsetsRequestTopic,
} from '@moldau/protocol/generated/delete-share-group-offsets.ts';
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import { newShareGroupDescribeRequest } from '@moldau/protocol/generated/share-group-describe.ts';
import {
  newShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import type { GroupCoordinator } from '../group-coordinator.ts';
import { MemberTranscript, type OffsetCoordinator } from '../member-transcript.ts';

export type AnyShareCoordinator = OffsetCoordinator &
  Pick<
    GroupCoordinator,
    'shareGroupHeartbeat' | 'shareGroupDescribe' | 'alterShareGroupOffsets' | 'deleteShareGroupOffsets'
  >;

const TOPICS = ['orders', 'payments'];

const inWords = (topics: readonly (readonly [topic: string, partitions: readonly number[]])[]): string =>
  topics
    .map(([topic, { length }]) => `${length} of ${topic}`)
    .toSorted()
    .join(', ') || 'nothing';

export class ShareTranscript extends MemberTranscript<AnyShareCoordinator> {
  readonly #told = new Map<string, number>();

  override epochOf(name: string): number | undefined {
    return this.#told.get(name);
  }

  /** @param topics comma-separated topic names */
  async join(name: string, topics = 'orders'): Promise<void> {
    await this.#subscribe(`${name} joins ${topics}`, name, topics, 0);
  }

  async subscribe(name: string, topics: string): Promise<void> {
    await this.#subscribe(`${name} subscribes to ${topics}`, name, topics, this.epochOf(name) ?? 1);
  }

  async beat(name: string, more: { readonly memberEpoch?: number } = {}, how = ''): Promise<void> {
    const request = { memberEpoch: this.epochOf(name) ?? 1, ...more };
    await this.tell(`${name} beats${how}`, this.#ask(name, request), (response) =>
      this.#hear(name, response),
    );
  }

  async leave(name: string): Promise<void> {
    await this.tell(`${name} leaves`, this.#ask(name, { memberEpoch: -1 }), (response) =>
      this.#hear(name, response),
    );
  }

  /** Resets the start offset of `orders-0`. The coordinator rejects this while the group has members. */
  async alterOffsets(startOffset: number): Promise<void> {
    const partitions = [newAlterShareGroupOffsetsRequestPartition({ partitionIndex: 0, startOffset })];
    const topics = [newAlterShareGroupOffsetsRequestTopic({ topicName: 'orders', partitions })];
    const request = newAlterShareGroupOffsetsRequest({ groupId: this.groupId, topics });
    await this.tell(
      `orders-0 is to begin at ${startOffset}`,
      this.stage.coordinator.alterShareGroupOffsets(request),
      ({ errorCode, responses }) =>
        [errorCode, ...responses.flatMap((topic) => topic.partitions.map((one) => one.errorCode))]
          .map(errorName)
          .join(' '),
    );
  }

  async deleteOffsets(): Promise<void> {
    const topics = [newDeleteShareGroupOffsetsRequestTopic({ topicName: 'orders' })];
    const request = newDeleteShareGroupOffsetsRequest({ groupId: this.groupId, topics });
    await this.tell(
      'orders is to be forgotten',
      this.stage.coordinator.deleteShareGroupOffsets(request),
      ({ errorCode, responses }) =>
        [errorCode, ...responses.map((topic) => topic.errorCode)].map(errorName).join(' '),
    );
  }

  async describe(): Promise<void> {
    const request = newShareGroupDescribeRequest({ groupIds: [this.groupId] });
    await this.tell('describe', this.stage.coordinator.shareGroupDescribe(request), ({ groups: [group] }) => {
      if (group === undefined || group.errorCode !== ErrorCode.NONE) return errorName(group?.errorCode ?? 0);
      const members = group.members
        .map(({ memberId, memberEpoch, assignment, subscribedTopicNames }) => {
          const reads = inWords(
            assignment.topicPartitions.map(({ topicName, partitions }) => [topicName, partitions]),
          );
          return `${memberId}(${memberEpoch}: ${reads}; ${subscribedTopicNames.toSorted().join(',')})`;
        })
        .toSorted();
      const { groupState, groupEpoch, assignmentEpoch } = group;
      return `${groupState}, epoch ${groupEpoch}, assigned ${assignmentEpoch} ${members.join(' ')}`;
    });
  }

  async #subscribe(line: string, name: string, topics: string, memberEpoch: number): Promise<void> {
    const first = this.#ask(name, { memberEpoch, subscribedTopicNames: topics.split(',') });
    await this.stage.quiet();
    const response = await first;
    this.#hear(name, response);
    const isTold = response.errorCode === ErrorCode.NONE;
    const second = isTold ? this.#ask(name, { memberEpoch: response.memberEpoch }) : first;
    await this.tell(line, second, (last) => {
      const { assignment } = last.assignment === null ? response : last;
      if (last.errorCode !== ErrorCode.NONE) return this.#hear(name, last);
      const reads = (assignment?.topicPartitions ?? []).map(
        ({ topicId, partitions }) => [this.#nameOf(topicId), partitions] as const,
      );
      return `${this.#hear(name, last)}, reads ${inWords(reads)}`;
    });
  }

  #nameOf(topicId: Uint8Array): string {
    return TOPICS.find((topic) => this.stage.topicIdOf(topic) === uuidToString(topicId)) ?? '?';
  }

  #ask(memberId: string, more: Partial<ShareGroupHeartbeatRequest>): Promise<ShareGroupHeartbeatResponse> {
    const request = newShareGroupHeartbeatRequest({ groupId: this.groupId, memberId, ...more });
    return this.stage.coordinator.shareGroupHeartbeat(request, this.client(1));
  }

  #hear(name: string, response: ShareGroupHeartbeatResponse): string {
    const { errorCode, errorMessage, memberEpoch } = response;
    if (errorCode !== ErrorCode.NONE)
      return `${name}: ${errorName(errorCode)} ${errorMessage ?? ''}`.trimEnd();
    this.#told.set(name, memberEpoch);
    return `${name}: epoch ${memberEpoch}`;
  }
}
