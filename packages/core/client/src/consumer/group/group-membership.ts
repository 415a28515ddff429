// Implements `Membership`. Chooses the group protocol at startup and delegates to that protocol's member.
// With `auto`, falls back to the classic protocol if the brokers reject KIP-848.
//
// `protocol: 'auto'` resolves as follows:
//
//   brokers lack ConsumerGroupHeartbeat, or group.version < 1   classic
//   the group has classic members                               classic
//   otherwise                                                   consumer
//
// When a KIP-848 member joins a classic group, the brokers convert the group
// (group.consumer.migration.policy). The conversion overrides the other clients' assignors, so it happens
// only with an explicit `protocol: 'consumer'`.
//
// Invariants:
// - The handler is not called after `leave()`.
// - A commit is sent only for partitions that the member has owned continuously since the commit began.

import { backoff } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  describeGroupsRequest,
  describeGroupsResponse,
  newDescribeGroupsRequest,
} from '@moldau/protocol/messages/describe-groups';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../../cluster/cluster.ts';
import { rebalanceChannel } from '../../diagnostics/channels.ts';
import { clientError, type KafkaError } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import type {
  CommitGuard,
  CommittedOffsetsResult,
  GroupMetadata,
  GroupOptions,
  Membership,
  MembershipHandler,
  MembershipState,
  OffsetToCommit,
} from '../membership.ts';
import { resolveAssignor } from './assignor/assignors.ts';
import { RunningClassicMember } from './classic/running-classic-member.ts';
import {
  CONSUMER_GROUP_HEARTBEAT,
  RunningConsumerProtocolMember,
} from './consumer-protocol/running-consumer-protocol-member.ts';
import { asKafkaError, groupError, isCoordinatorMoved, isRetriableGroupError } from './group-requests.ts';
import type { Member } from './member.ts';
import { GroupOffsets } from './offset-store.ts';

export { createOffsetStore } from './offset-store.ts';

/** Number of consecutive failures after which the membership reports the state `stalled`. */
const STALL_THRESHOLD = 3;

/**
 * Creates a membership that is idle until `start()`.
 *
 * @throws KafkaError INVALID_ARGUMENT if the group options are invalid
 */
export function createMembership(cluster: Cluster, options: GroupOptions): Membership {
  if (options.groupId === '') throw clientError('INVALID_ARGUMENT', 'a group id must not be empty');
  if (options.assignors.length === 0) throw clientError('INVALID_ARGUMENT', '`assignors` must not be empty');
  options.assignors.forEach(resolveAssignor);
  if (options.protocol === 'consumer' && hasCustomAssignor(options)) {
    throw clientError('INVALID_ARGUMENT', 'a custom assignor requires the classic protocol', {
      hint: 'With KIP-848 the brokers assign partitions. Remove `protocol` or `assignors`.',
    });
  }
  if (options.heartbeatInterval >= options.sessionTimeout) {
    throw clientError(
      'INVALID_ARGUMENT',
      `heartbeatInterval (${options.heartbeatInterval} ms) must be less than sessionTimeout (${options.sessionTimeout} ms)`,
      { hint: 'Use about a third of sessionTimeout.' },
    );
  }
  return new GroupMembership(cluster, options);
}

const hasCustomAssignor = ({ assignors }: GroupOptions): boolean =>
  assignors.some((assignor) => typeof assignor === 'object');

class GroupMembership implements Membership {
  readonly #cluster: Cluster;
  readonly #options: GroupOptions;
  readonly #offsets: GroupOffsets;
  #handler: MembershipHandler | undefined;
  #topics: readonly string[] = [];
  #member: Member | undefined;
  #state: MembershipState = { state: 'joining' };
  #retryTimer: Timer | undefined;
  #leaving: Promise<void> | undefined;

  constructor(cluster: Cluster, options: GroupOptions) {
    this.#cluster = cluster;
    this.#options = options;
    const nonMember = { groupId: options.groupId, generationId: -1, memberId: '', groupInstanceId: null };
    const metadata = (): GroupMetadata => this.#member?.metadata ?? nonMember;
    const validatesOffsetFetch = (): boolean => this.#member?.validatesOffsetFetch === true;
    this.#offsets = new GroupOffsets(cluster, options.groupId, {
      get metadata() {
        return metadata();
      },
      get validatesOffsetFetch() {
        return validatesOffsetFetch();
      },
      onRejected: (errorCode, member) => this.#onRejected(errorCode, member),
    });
  }

  get state(): MembershipState {
    return this.#state;
  }

  get metadata(): GroupMetadata | undefined {
    return this.#member?.metadata;
  }

  start(handler: MembershipHandler): void {
    if (this.#handler !== undefined)
      throw clientError('INVALID_STATE', 'the member has already been started');
    this.#handler = this.#wrapHandler(handler);
    if (hasCustomAssignor(this.#options)) this.#startMember('classic');
    else if (this.#options.protocol === 'auto') this.#selectProtocol(0);
    else this.#startMember(this.#options.protocol);
  }

  subscribe(topics: readonly string[]): void {
    this.#topics = topics;
    this.#member?.subscribe(topics);
  }

  committed(partitions: readonly TopicPartition[], signal?: AbortSignal): Promise<readonly OffsetToCommit[]> {
    return this.#offsets.committed(partitions, signal);
  }

  tryFetchCommitted(
    partitions: readonly TopicPartition[],
    signal?: AbortSignal,
  ): Promise<CommittedOffsetsResult> {
    return this.#offsets.tryFetchCommitted(partitions, signal);
  }

  commit(
    offsets: readonly OffsetToCommit[],
    signal?: AbortSignal,
    timeout?: number,
    guard?: CommitGuard,
  ): Promise<void> {
    const assignmentIds = offsets.map((offset) => this.#member?.ownership.assignmentId(offset));
    const check = (): void => {
      guard?.check();
      for (const [index, offset] of offsets.entries()) {
        const assignmentId = this.#member?.ownership.assignmentId(offset);
        const owned =
          this.#leaving === undefined && assignmentId !== undefined && assignmentId === assignmentIds[index];
        if (!owned) throw this.#notOwnedError(offset);
      }
    };
    return this.#offsets.commit(offsets, signal, timeout, {
      check,
      onWrite: () => guard?.onWrite(),
      release: () => guard?.release(),
    });
  }

  leave(notify = true): Promise<void> {
    this.#leaving ??= this.#leave(notify);
    return this.#leaving;
  }

  async #leave(notify: boolean): Promise<void> {
    this.#retryTimer?.cancel();
    this.#state = { state: 'left' };
    await this.#member?.leave(notify);
  }

  #selectProtocol(failures: number): void {
    chooseProtocol(this.#cluster, this.#options.groupId).then(
      (protocol) => {
        if (this.#leaving === undefined) this.#startMember(protocol);
      },
      (reason: unknown) => {
        if (this.#leaving === undefined) this.#retrySelectProtocol(failures + 1, asKafkaError(reason));
      },
    );
  }

  #retrySelectProtocol(failures: number, error: KafkaError): void {
    const { clock, random, retryBackoff } = this.#cluster;
    if (!error.retriable) {
      this.#handler?.changed({ state: 'failed', error });
      return;
    }
    // After a timeout, report `stalled` immediately, because the member has already waited a long time.
    if (failures >= STALL_THRESHOLD || error.code === 'TIMED_OUT') {
      this.#handler?.changed({
        state: 'stalled',
        reason: `the group coordinator cannot be reached: ${error.message}`,
        error,
      });
    }
    this.#retryTimer = clock.setTimer(backoff(retryBackoff, failures, random), () =>
      this.#selectProtocol(failures),
    );
  }

  #startMember(protocol: 'classic' | 'consumer'): void {
    const handler = this.#handler!;
    this.#member =
      protocol === 'classic'
        ? new RunningClassicMember(this.#cluster, this.#options, handler, this.#topics)
        : new RunningConsumerProtocolMember(this.#cluster, this.#options, handler, this.#topics, (error) => {
            if (this.#leaving !== undefined) return;
            if (this.#options.protocol === 'auto') this.#startMember('classic');
            else handler.changed({ state: 'failed', error });
          });
  }

  /** Wraps the handler to publish diagnostics events and to mute it after `leave()`. */
  #wrapHandler(handler: MembershipHandler): MembershipHandler {
    const hasLeft = (): boolean => this.#leaving !== undefined;
    return {
      assigned: (partitions) => {
        if (hasLeft()) return;
        this.#publish({ assigned: partitions });
        handler.assigned(partitions);
      },
      revoke: async (partitions, deadline) => {
        if (hasLeft()) return;
        this.#publish({ revoked: partitions });
        await handler.revoke(partitions, deadline);
      },
      lost: (partitions) => {
        if (hasLeft()) return;
        this.#publish({ lost: partitions });
        handler.lost(partitions);
      },
      changed: (state) => {
        if (hasLeft()) return;
        this.#state = state;
        handler.changed(state);
      },
    };
  }

  #publish(change: {
    readonly assigned?: readonly TopicPartition[];
    readonly revoked?: readonly TopicPartition[];
    readonly lost?: readonly TopicPartition[];
  }): void {
    if (!rebalanceChannel.hasSubscribers) return;
    const metadata = this.#member?.metadata;
    rebalanceChannel.publish({
      clientId: this.#cluster.clientId,
      group: this.#options.groupId,
      memberId: metadata?.memberId ?? '',
      generation: metadata?.generationId ?? -1,
      assigned: change.assigned ?? [],
      revoked: change.revoked ?? [],
      lost: change.lost ?? [],
    });
  }

  /** Handles an OffsetCommit or OffsetFetch that was rejected because of the member's id or generation. */
  async #onRejected(errorCode: number, member: GroupMetadata): Promise<void> {
    const { groupId } = this.#options;
    if (this.#member === undefined || this.#leaving !== undefined) throw groupError(errorCode, groupId);
    this.#member.onCommitRejected(errorCode, member);
    if (this.#state.state === 'failed') throw this.#state.error;
  }

  #notOwnedError({ topic, partition }: TopicPartition): KafkaError {
    return groupError(ErrorCode.ILLEGAL_GENERATION, this.#options.groupId, {
      message: `cannot commit ${topic}-${partition}: this member no longer owns the partition`,
    });
  }
}

/**
 * Returns the protocol to use for the group.
 *
 * @throws KafkaError if a request fails. The error can be retriable.
 */
async function chooseProtocol(cluster: Cluster, groupId: string): Promise<'classic' | 'consumer'> {
  const coordinator = { coordinator: 'group', key: groupId } as const;
  const version = await cluster.version(coordinator, CONSUMER_GROUP_HEARTBEAT, { connectionKey: 'group' });
  if (version === undefined || cluster.feature('group.version') < 1) return 'classic';
  const { message } = await cluster.request(
    coordinator,
    { request: describeGroupsRequest, response: describeGroupsResponse },
    newDescribeGroupsRequest({ groups: [groupId] }),
    { connectionKey: 'group' },
  );
  const group = message.groups[0];
  if (group === undefined) return 'consumer';
  if (isCoordinatorMoved(group.errorCode)) cluster.invalidateCoordinator('group', groupId);
  if (isRetriableGroupError(group.errorCode)) throw groupError(group.errorCode, groupId, { retriable: true });
  // If DescribeGroups does not find the group, the group is new or uses KIP-848. Other errors are ignored
  // here, because they surface when the member joins.
  return group.errorCode === ErrorCode.NONE && group.members.length > 0 ? 'classic' : 'consumer';
}
