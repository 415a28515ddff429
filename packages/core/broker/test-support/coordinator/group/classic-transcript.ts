// Sends classic group requests and records them, with their responses, as a readable transcript:
//
//   a joins                                  a request
//     a joined: MEMBER_ID_REQUIRED           a response, listed when it arrives
//   3000 ms                                  elapsed time
//
// Members are addressed by short names, which the transcript maps to member IDs. The coordinator is either
// the one under test or Apache Kafka over TCP. Both must produce the same transcript.
import { ErrorCode, errorName, ZERO_UUID } from '@moldau/protocol';
import { newHeartbeatRequest } from '@moldau/protocol/messages/heartbeat';
import { newJoinGroupRequest } from '@moldau/protocol/messages/join-group';
import { newLeaveGroupRequest } from '@moldau/protocol/messages/leave-group';
import { newDeleteGroupsRequest } from '@moldau/protocol/messages/delete-groups';
import { newDescribeGroupsRequest } from '@moldau/protocol/messages/describe-groups';
import { newListGroupsRequest } from '@moldau/protocol/messages/list-groups';
import { newOffsetCommitRequest } from '@moldau/protocol/messages/offset-commit';
import { newOffsetDeleteRequest } from '@moldau/protocol/messages/offset-delete';
import { newOffsetFetchRequest } from '@moldau/protocol/messages/offset-fetch';
import { newSyncGroupRequest } from '@moldau/protocol/messages/sync-group';
import { newTxnOffsetCommitRequest } from '@moldau/protocol/messages/txn-offset-commit';
import type { TransactionalProducer } from '../../../src/coordinator/runtime/coordinator-log.ts';
import type { GroupCoordinator } from '../../../src/coordinator/group/group-coordinator.ts';

/** The classic group APIs, served by Moldau or by Apache Kafka. */
export type ClassicGroupApi = Pick<
  GroupCoordinator,
  | 'joinGroup'
  | 'syncGroup'
  | 'heartbeat'
  | 'leaveGroup'
  | 'offsetCommit'
  | 'txnOffsetCommit'
  | 'offsetFetch'
  | 'offsetDelete'
  | 'describeGroups'
  | 'listGroups'
  | 'deleteGroups'
>;

/** The environment in which a scenario runs. */
export interface ScenarioEnv {
  coordinator: ClassicGroupApi;
  /** Waits for all work that does not depend on the clock. */
  waitUntilIdle(): Promise<void>;
  advance(ms: number): Promise<void>;
  /** Multiplier for all durations, so that a real broker has time to respond. */
  readonly timeScale: number;
  readonly transactions: ScenarioTransactions;
}

/** The transaction coordinator that a scenario uses. */
export interface ScenarioTransactions {
  init(transactionalId: string): Promise<TransactionalProducer>;
  addGroup(transactionalId: string, groupId: string): Promise<void>;
  /** Resolves once the markers are written. */
  end(transactionalId: string, committed: boolean): Promise<void>;
}

export interface TransactionalCommitOptions {
  /** The member whose IDs and generation the commit carries. Default: no member. */
  readonly member?: string;
  readonly memberOptions?: MemberOptions;
  readonly topic?: string;
  readonly metadata?: string;
  readonly version?: number;
  readonly transactionalId?: string;
  readonly producerId?: number;
  readonly producerEpoch?: number;
}

export interface JoinOptions {
  readonly instance?: string;
  /** `name` or `name:topic,topic`; in order of preference. */
  readonly protocols?: readonly string[];
  readonly type?: string;
  readonly version?: number;
  /** Overrides the member ID that the name maps to. */
  readonly memberId?: string;
  readonly session?: number;
  readonly rebalance?: number;
}

export interface MemberOptions {
  readonly instance?: string;
  readonly generation?: number;
  readonly memberId?: string;
  readonly version?: number;
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const decodeText = (content: Uint8Array): string => new TextDecoder().decode(content);

/** Encodes a version 0 ConsumerProtocolSubscription for the topics. */
export function subscription(...topics: string[]): Uint8Array {
  const parts = topics.flatMap((topic) => [0, topic.length, ...bytes(topic)]);
  return Uint8Array.from([0, 0, 0, 0, 0, topics.length, ...parts, 255, 255, 255, 255]);
}

const error = (code: number): string => errorName(code);

export class GroupTranscript {
  readonly groupId: string;
  readonly #env: ScenarioEnv;
  /** Responses are formatted lazily, because member names may be unknown when they arrive. */
  readonly #lines: (string | (() => string))[] = [];
  readonly #ids = new Map<string, string>();
  /** Maps every issued member ID to its name. A member's second and later IDs get a numeric suffix. */
  readonly #names = new Map<string, string>();
  readonly #generations = new Map<string, number>();
  readonly #producers = new Map<string, TransactionalProducer>();

  constructor(env: ScenarioEnv, groupId = 'g') {
    this.#env = env;
    this.groupId = groupId;
  }

  /**
   * Returns the transcript since the last call. Responses that arrived together are sorted alphabetically.
   */
  read(): string {
    const lines: string[] = [];
    let responses: string[] = [];
    for (const line of this.#lines.splice(0)) {
      if (typeof line === 'function') responses.push(`  ${line()}`);
      else {
        lines.push(...responses.toSorted(), line);
        responses = [];
      }
    }
    return [...lines, ...responses.toSorted()].join('\n');
  }

  getMemberId(name: string): string {
    return this.#ids.get(name) ?? '';
  }

  async advance(ms: number): Promise<void> {
    this.#lines.push(`${ms} ms`);
    await this.#env.advance(ms * this.#env.timeScale);
  }

  async join(name: string, options: JoinOptions = {}): Promise<void> {
    const { version = 9, protocols = ['range'], rebalance = 2_000 } = options;
    const memberId = options.memberId ?? this.getMemberId(name);
    const request = newJoinGroupRequest({
      groupId: this.groupId,
      sessionTimeoutMs: (options.session ?? 10_000) * this.#env.timeScale,
      rebalanceTimeoutMs: version === 0 ? -1 : rebalance * this.#env.timeScale,
      memberId,
      groupInstanceId: options.instance ?? null,
      protocolType: options.type ?? 'consumer',
      protocols: protocols.map((protocol) => {
        const [protocolName = '', topics = 'orders'] = protocol.split(':');
        return { name: protocolName, metadata: subscription(...topics.split(',')) };
      }),
    });
    await this.#logRequest(
      `${name} joins`,
      this.#env.coordinator.joinGroup(request, this.#client(name, version)),
      (response) => {
        if (response.errorCode !== ErrorCode.NONE) return `${name} joined: ${error(response.errorCode)}`;
        const members = response.members
          .map(
            (member) => `${this.#findName(member.memberId)}(${decodeText(member.metadata.subarray(8, -4))})`,
          )
          .toSorted();
        const skip = response.skipAssignment ? ', skip assignment' : '';
        const all = members.length === 0 ? '' : `, members ${members.join(' ')}`;
        return `${name} joined: generation ${response.generationId} of ${response.protocolType ?? '-'}, ${response.protocolName}, leader ${this.#findName(response.leader)}${all}${skip}`;
      },
      (response) => {
        if (response.errorCode === ErrorCode.NONE) this.#generations.set(name, response.generationId);
        else if (response.errorCode !== ErrorCode.MEMBER_ID_REQUIRED) return;
        this.#name(response.memberId, name);
      },
    );
  }

  /** @param assignments by member name. Only the leader sends them. */
  async sync(
    name: string,
    assignments: Record<string, string> = {},
    options: MemberOptions & { protocol?: string } = {},
  ): Promise<void> {
    const request = newSyncGroupRequest({
      ...this.#member(name, options),
      protocolType: 'consumer',
      protocolName: options.protocol ?? 'range',
      assignments: Object.entries(assignments).map(([memberName, assignment]) => ({
        memberId: this.getMemberId(memberName),
        assignment: bytes(assignment),
      })),
    });
    await this.#logRequest(
      `${name} syncs`,
      this.#env.coordinator.syncGroup(request, this.#client(name, 5)),
      (response) =>
        response.errorCode === ErrorCode.NONE
          ? `${name} is assigned: ${decodeText(response.assignment)}`
          : `${name} synced: ${error(response.errorCode)}`,
    );
  }

  async heartbeat(name: string, options: MemberOptions = {}): Promise<void> {
    const request = newHeartbeatRequest(this.#member(name, options));
    await this.#logRequest(
      `${name} beats`,
      this.#env.coordinator.heartbeat(request, this.#client(name, 4)),
      (response) => `${name}: ${error(response.errorCode)}`,
    );
  }

  /** @param members member names, or `=instance` to address a static member by its instance ID */
  async leave(...members: readonly string[]): Promise<void> {
    const request = newLeaveGroupRequest({
      groupId: this.groupId,
      members: members.map((name) => {
        if (name.startsWith('=')) return { memberId: '', groupInstanceId: name.slice(1), reason: null };
        return { memberId: this.getMemberId(name), groupInstanceId: null, reason: 'done' };
      }),
    });
    await this.#logRequest(
      `${members.join(' and ')} leave`,
      this.#env.coordinator.leaveGroup(request, this.#client('admin', 5)),
      (response) =>
        [
          error(response.errorCode),
          ...response.members.map((member, index) => `${members[index] ?? ''} ${error(member.errorCode)}`),
        ].join(', '),
    );
  }

  /** Commits `offset` for partition 0 of the topic. If `name` is undefined, commits without a member ID. */
  async commit(
    name: string | undefined,
    offset: number,
    options: MemberOptions & { topic?: string; metadata?: string } = {},
  ): Promise<void> {
    const { generationId, ...ids } =
      name === undefined
        ? { generationId: -1, groupId: this.groupId, memberId: '' }
        : this.#member(name, options);
    const request = newOffsetCommitRequest({
      ...ids,
      generationIdOrMemberEpoch: generationId,
      topics: [
        {
          name: options.topic ?? 'orders',
          topicId: ZERO_UUID,
          partitions: [
            {
              partitionIndex: 0,
              committedOffset: offset,
              committedLeaderEpoch: -1,
              committedMetadata: options.metadata ?? null,
            },
          ],
        },
      ],
    });
    const version = options.version ?? 9;
    await this.#logRequest(
      `${name ?? 'someone'} commits ${offset}`,
      this.#env.coordinator.offsetCommit(request, this.#client(name ?? 'x', version)),
      (response) =>
        `committed: ${response.topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => error(errorCode))).join()}`,
    );
  }

  /** Initializes the producer, which aborts its open transaction. */
  async init(producer: string): Promise<void> {
    this.#lines.push(`${producer} begins`);
    this.#producers.set(producer, await this.#env.transactions.init(this.#transactionalId(producer)));
  }

  /** Adds the group to the producer's transaction (AddOffsetsToTxn). */
  async addGroup(producer: string): Promise<void> {
    this.#lines.push(`${producer} adds the group`);
    await this.#env.transactions.addGroup(this.#transactionalId(producer), this.groupId);
  }

  async end(producer: string, outcome: 'commit' | 'abort'): Promise<void> {
    this.#lines.push(`${producer}: ${outcome}`);
    await this.#env.transactions.end(this.#transactionalId(producer), outcome === 'commit');
    await this.#env.waitUntilIdle();
  }

  /** Commits `offset` for partition 0 of the topic as part of the producer's transaction. */
  async commitInTransaction(
    producer: string,
    offset: number,
    options: TransactionalCommitOptions = {},
  ): Promise<void> {
    const { member, topic = 'orders', metadata = null, version = 4 } = options;
    const { producerId, producerEpoch } = this.#producers.get(producer) ?? {
      producerId: -1,
      producerEpoch: -1,
    };
    const { generationId, ...ids } =
      member === undefined
        ? { groupId: this.groupId, generationId: -1 }
        : this.#member(member, options.memberOptions ?? {});
    const request = newTxnOffsetCommitRequest({
      ...ids,
      generationIdOrMemberEpoch: generationId,
      transactionalId: options.transactionalId ?? this.#transactionalId(producer),
      producerId: options.producerId ?? producerId,
      producerEpoch: options.producerEpoch ?? producerEpoch,
      topics: [
        {
          name: topic,
          topicId: new Uint8Array(16),
          partitions: [
            {
              partitionIndex: 0,
              committedOffset: offset,
              committedLeaderEpoch: -1,
              committedMetadata: metadata,
            },
          ],
        },
      ],
    });
    await this.#logRequest(
      `${producer} commits ${offset} in its transaction`,
      this.#env.coordinator.txnOffsetCommit(request, this.#client(producer, version)),
      (response) =>
        `committed: ${response.topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => error(errorCode))).join()}`,
    );
  }

  /** Fetches the offset of partition 0 of the topic. */
  async fetchOne(topic: string, requireStable: boolean): Promise<void> {
    const topics = [{ name: topic, topicId: ZERO_UUID, partitionIndexes: [0] }];
    const request = newOffsetFetchRequest({
      groups: [{ groupId: this.groupId, memberId: null, memberEpoch: -1, topics }],
      requireStable,
    });
    await this.#logRequest(
      `fetch ${topic}${requireStable ? ', stable' : ''}`,
      this.#env.coordinator.offsetFetch(request, this.#client('admin', 9)),
      ({ groups }) =>
        groups
          .flatMap((group) => group.topics.flatMap(({ partitions }) => partitions))
          .map(({ committedOffset, errorCode }) => `${error(errorCode)} ${committedOffset}`)
          .join(),
    );
  }

  /** Fetches all offsets of the group. */
  async fetch(requireStable = true): Promise<void> {
    const request = newOffsetFetchRequest({
      groups: [{ groupId: this.groupId, memberId: null, memberEpoch: -1, topics: null }],
      requireStable,
    });
    await this.#logRequest(
      requireStable ? 'fetch' : 'fetch, stable or not',
      this.#env.coordinator.offsetFetch(request, this.#client('admin', 9)),
      (response) => {
        const group = response.groups[0];
        const offsets = group?.topics.flatMap(({ name, partitions }) =>
          partitions.map(({ partitionIndex, committedOffset, errorCode }) => {
            const description = errorCode === ErrorCode.NONE ? String(committedOffset) : error(errorCode);
            return `${name}-${partitionIndex}=${description}`;
          }),
        );
        return `offsets: ${group?.errorCode === ErrorCode.NONE ? (offsets?.toSorted().join(' ') ?? '') : error(group?.errorCode ?? 0)}`;
      },
    );
  }

  async deleteOffsets(topic: string): Promise<void> {
    const request = newOffsetDeleteRequest({
      groupId: this.groupId,
      topics: [{ name: topic, partitions: [{ partitionIndex: 0 }] }],
    });
    await this.#logRequest(
      `delete offsets of ${topic}`,
      this.#env.coordinator.offsetDelete(request, this.#client('admin', 0)),
      (response) =>
        [
          error(response.errorCode),
          ...response.topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => error(errorCode))),
        ].join(', '),
    );
  }

  async describe(version = 6): Promise<void> {
    const request = newDescribeGroupsRequest({ groups: [this.groupId] });
    await this.#logRequest(
      'describe',
      this.#env.coordinator.describeGroups(request, this.#client('admin', version)),
      ({ groups }) =>
        groups
          .map((group) => {
            const members = group.members
              .map(
                (member) =>
                  `${this.#findName(member.memberId)}(${decodeText(member.memberMetadata.subarray(8, -4))}|${decodeText(member.memberAssignment)}${member.clientHost})`,
              )
              .toSorted();
            return `${error(group.errorCode)} ${group.groupState} type '${group.protocolType}' protocol '${group.protocolData}' ${group.errorMessage?.replace(this.groupId, 'g') ?? ''} ${members.join(' ')}`.trim();
          })
          .join('; '),
    );
  }

  /** Lists this group if it matches the state and type filters. */
  async list(statesFilter: string[] = [], typesFilter: string[] = []): Promise<void> {
    await this.#logRequest(
      `list ${[...statesFilter, ...typesFilter].join()}`,
      this.#env.coordinator.listGroups(
        newListGroupsRequest({ statesFilter, typesFilter }),
        this.#client('admin', 5),
      ),
      (response) =>
        [
          error(response.errorCode),
          ...response.groups
            .filter(({ groupId }) => groupId === this.groupId)
            .map((group) => `${group.protocolType}/${group.groupState}/${group.groupType}`),
        ].join(' '),
    );
  }

  async deleteGroup(): Promise<void> {
    const request = newDeleteGroupsRequest({ groupsNames: [this.groupId] });
    await this.#logRequest(
      'delete',
      this.#env.coordinator.deleteGroups(request, this.#client('admin', 2)),
      ({ results }) => `deleted: ${results.map(({ errorCode }) => error(errorCode)).join()}`,
    );
  }

  /** Transactional IDs are unique per scenario. */
  #transactionalId(producer: string): string {
    return `${this.groupId}-${producer}`;
  }

  #client(name: string, apiVersion: number) {
    return { apiVersion, clientId: name, clientHost: '/127.0.0.1' };
  }

  #member(name: string, { instance, generation, memberId }: MemberOptions) {
    return {
      groupId: this.groupId,
      memberId: memberId ?? this.getMemberId(name),
      generationId: generation ?? this.#generations.get(name) ?? -1,
      groupInstanceId: instance ?? null,
    };
  }

  #name(memberId: string, name: string): void {
    this.#ids.set(name, memberId);
    if (this.#names.has(memberId)) return;
    const earlier = [...this.#names.values()].filter((other) => other.startsWith(name)).length;
    this.#names.set(memberId, earlier === 0 ? name : `${name}${earlier + 1}`);
  }

  #findName(memberId: string): string {
    return this.#names.get(memberId) ?? (memberId === '' ? '-' : 'unnamed');
  }

  async #logRequest<Response>(
    description: string,
    response: Promise<Response>,
    describe: (response: Response) => string,
    onResponse?: (response: Response) => void,
  ): Promise<void> {
    this.#lines.push(description);
    void response.then(
      (response) => {
        onResponse?.(response);
        this.#lines.push(() => describe(response));
      },
      (failure: unknown) => this.#lines.push(() => `${description} failed: ${String(failure)}`),
    );
    await this.#env.waitUntilIdle();
  }
}
