// The base class for transcripts of consumer, share and streams groups. It handles logging, time and offsets.
//
//   a commits 7                    a request
//     committed: NONE              its response
//
// A member's name is also its member ID. The coordinator is either the one under test or Apache Kafka, and
// both must produce the same transcript.
import { errorName, uuidFromString } from '@moldau/protocol';
import { newOffsetCommitRequest } from '@moldau/protocol/messages/offset-commit';
import { newOffsetFetchRequest } from '@moldau/protocol/messages/offset-fetch';
import type { ConsumerClient } from '../../../src/coordinator/group/consumer/consumer-requests.ts';
import type { GroupCoordinator } from '../../../src/coordinator/group/group-coordinator.ts';

export type OffsetCoordinator = Pick<GroupCoordinator, 'offsetCommit' | 'offsetFetch'>;

/** The environment in which a scenario runs. */
export interface ModernGroupEnv<Coordinator extends OffsetCoordinator> {
  readonly coordinator: Coordinator;
  /** Waits for all work that does not depend on the clock. */
  waitUntilIdle(): Promise<void>;
  advance(ms: number): Promise<void>;
  readonly timeScale: number;
  /** Returns the base64url ID of `orders` or `payments`. Both topics have 3 partitions. */
  getTopicId(name: string): string;
}

export abstract class ModernGroupTranscript<Coordinator extends OffsetCoordinator> {
  readonly groupId: string;
  readonly env: ModernGroupEnv<Coordinator>;
  readonly #lines: string[] = [];

  constructor(env: ModernGroupEnv<Coordinator>, groupId = 'g') {
    this.env = env;
    this.groupId = groupId;
  }

  /** Returns the last epoch that the member received. */
  abstract getEpoch(name: string): number | undefined;

  read(): string {
    // Group IDs are unique per run, so normalize them.
    return this.#lines.splice(0).join('\n').replaceAll(this.groupId, 'g');
  }

  async advance(ms: number): Promise<void> {
    this.#lines.push(`${ms} ms`);
    await this.env.advance(ms * this.env.timeScale);
  }

  async commit(
    name: string,
    offset: number,
    options: { epoch?: number; partition?: number } = {},
  ): Promise<void> {
    const request = newOffsetCommitRequest({
      groupId: this.groupId,
      memberId: name,
      generationIdOrMemberEpoch: options.epoch ?? this.getEpoch(name) ?? -1,
      topics: [
        {
          name: '',
          topicId: uuidFromString(this.env.getTopicId('orders')),
          partitions: [
            {
              partitionIndex: options.partition ?? 0,
              committedOffset: offset,
              committedLeaderEpoch: -1,
              committedMetadata: null,
            },
          ],
        },
      ],
    });
    await this.logRequest(
      `${name} commits ${offset}${options.epoch === undefined ? '' : ` in epoch ${options.epoch}`}`,
      this.env.coordinator.offsetCommit(request, this.client(10)),
      ({ topics }) => `committed: ${errorName(topics[0]?.partitions[0]?.errorCode ?? 0)}`,
    );
  }

  async fetch(name: string | null, epoch = -1): Promise<void> {
    const request = newOffsetFetchRequest({
      groups: [{ groupId: this.groupId, memberId: name, memberEpoch: epoch, topics: null }],
    });
    await this.logRequest(
      `${name ?? 'unnamed'} fetches offsets`,
      this.env.coordinator.offsetFetch(request, this.client(9)),
      ({ groups }) => {
        const offsets = (groups[0]?.topics ?? []).flatMap((topic) =>
          topic.partitions.map(
            ({ partitionIndex, committedOffset }) => `${topic.name}-${partitionIndex}=${committedOffset}`,
          ),
        );
        return [errorName(groups[0]?.errorCode ?? 0), ...offsets.toSorted()].join(' ');
      },
    );
  }

  async logRequest<Response>(
    line: string,
    response: Promise<Response>,
    format: (response: Response) => string,
  ): Promise<void> {
    this.#lines.push(line);
    await this.env.waitUntilIdle();
    this.#lines.push(`  ${format(await response)}`);
  }

  client(apiVersion: number): ConsumerClient {
    return {
      apiVersion,
      clientId: 'client',
      clientHost: '/127.0.0.1',
      mayDescribe: () => true,
      yieldIfNeeded: () => undefined,
    };
  }
}
