// The state machine of a classic-protocol group member. It receives inputs and the current time, and returns
// effects (actions for the caller to perform). It performs no I/O itself.
//
//               ┌──────────── error: retry with backoff ────────────┐
//               v                                                   │
//   idle ──> joining ──response──> (leader: finding topics) ──> syncing ──response──> stable
//               ^                                                                       │
//               └── revoked ── revoking <── rebalance, or changed subscription or topics┘
//
// An eager member revokes all its partitions before it joins. Before joining, a cooperative member revokes
// only the partitions of topics that it no longer subscribes to. If SyncGroup then returns an assignment that
// lacks some of its partitions, the cooperative member revokes those and rejoins. JoinRetry decides when
// JoinGroup and SyncGroup are resent.
//
// Heartbeats are sent in every state while the member has a generation, even while a JoinGroup is pending.
// The session expires `sessionTimeout` after the last acknowledged heartbeat was sent. The member then loses
// all its partitions, because the coordinator might have removed it.
//
// JoinGroup and SyncGroup responses do not prove that the session is alive. They might have been delayed, and
// a SyncGroup to a stable group does not extend the session. The first heartbeat of a generation is therefore
// sent right after the JoinGroup response. The assignment is applied only after both that heartbeat's
// response and the SyncGroup response have arrived.
//
// Invariants:
// - Every owned partition is either reported in the next JoinGroup, revoked before that JoinGroup, or lost.
// - A JoinGroup or SyncGroup response applies only to the attempt that sent the request. A heartbeat response
//   applies only to the member id and generation of its request.
// - `failed` and `left` are final.

import { ErrorCode } from '@moldau/protocol';
import type { HeartbeatRequest } from '@moldau/protocol/messages/heartbeat';
import type { JoinGroupRequest, JoinGroupResponse } from '@moldau/protocol/messages/join-group';
import type { SyncGroupRequest, SyncGroupResponse } from '@moldau/protocol/messages/sync-group';
import type { KafkaError } from '../../../errors/kafka-error.ts';
import type { TopicPartition } from '../../../record.ts';
import type { GroupMetadata, GroupOptions, MembershipState } from '../../membership.ts';
import type { Assignor, AsyncAssignor, GroupAssignment, GroupTopics } from '../assignor/assignor.ts';
import { resolveAssignor } from '../assignor/assignors.ts';
import { groupError, isCoordinatorMoved, isRetriableGroupError } from '../group-requests.ts';
import { ReportedState } from '../member.ts';
import { Ownership, type OwnershipEffect } from '../ownership.ts';
import { PartitionSet } from '../partition-set.ts';
import {
  buildHeartbeatRequest,
  buildJoinGroupRequest,
  buildSyncGroupRequest,
  parseAssignment,
} from './classic-requests.ts';
import { ClassicSession } from './classic-session.ts';
import { GroupLeader } from './group-leader.ts';
import { classifyJoinError, JoinRetry } from './join-retry.ts';
import { JoinedSubscription } from './joined-subscription.ts';

/**
 * An input to the state machine. `attempt` is copied from the effect that caused the request, and `sentAt` is
 * the time at which the request was sent. Responses to earlier attempts are ignored.
 */
export type ClassicInput =
  | { readonly type: 'start'; readonly topics: readonly string[] }
  | { readonly type: 'subscribe'; readonly topics: readonly string[] }
  /** The assignor requests a rebalance. */
  | { readonly type: 'rebalance' }
  /** The `due` time has been reached. */
  | { readonly type: 'tick' }
  | {
      readonly type: 'joined';
      readonly attempt: number;
      readonly sentAt: number;
      readonly response: JoinGroupResponse;
    }
  | {
      readonly type: 'synced';
      readonly attempt: number;
      readonly sentAt: number;
      readonly response: SyncGroupResponse;
    }
  | {
      readonly type: 'heartbeat response';
      readonly request: HeartbeatRequest;
      readonly sentAt: number;
      readonly errorCode: number;
    }
  /** A JoinGroup request, a SyncGroup request or the `find topics` effect failed. */
  | { readonly type: 'failed'; readonly attempt: number; readonly error: KafkaError }
  | { readonly type: 'heartbeat failed'; readonly error: KafkaError }
  /** The result of a `find topics` or `watch topics` effect. Topics that do not exist are omitted. */
  | {
      readonly type: 'topics';
      readonly attempt: number;
      readonly topics: GroupTopics;
      /** The result of `assignAsync`. */
      readonly customAssignment?: GroupAssignment | undefined;
    }
  /** The consumer has completed this revocation. */
  | { readonly type: 'revoked'; readonly revocation: number }
  /** A commit by this member was rejected with a membership error. */
  | {
      readonly type: 'commit rejected';
      readonly errorCode: number;
      readonly memberId: string;
      readonly generation: number;
    }
  /** The consumer is closing. `notify` says whether to send LeaveGroup. */
  | { readonly type: 'leave'; readonly notify: boolean };

export type ClassicEffect =
  | OwnershipEffect
  | { readonly type: 'join'; readonly attempt: number; readonly request: JoinGroupRequest }
  | { readonly type: 'sync'; readonly attempt: number; readonly request: SyncGroupRequest }
  | { readonly type: 'heartbeat'; readonly request: HeartbeatRequest }
  | { readonly type: 'leave'; readonly memberId: string; readonly reason: string }
  | {
      readonly type: 'find topics';
      readonly attempt: number;
      readonly topics: readonly string[];
      /** Runs a custom assignor on the topics that were found. The assignor can be asynchronous. */
      readonly assignAsync: (topics: GroupTopics) => Promise<GroupAssignment | undefined>;
    }
  /**
   * Asks the caller to watch `topics` for partition changes, which only the group leader does. An empty list
   * stops watching.
   */
  | { readonly type: 'watch topics'; readonly attempt: number; readonly topics: readonly string[] }
  | { readonly type: 'coordinator moved' }
  /** Passes the leader's user data to a custom assignor. */
  | { readonly type: 'notify assignor'; readonly notify: (rebalance: () => void) => void }
  | { readonly type: 'state'; readonly state: MembershipState };

type Phase =
  | 'idle'
  | 'waiting'
  | 'revoking'
  | 'joining'
  | 'finding topics'
  | 'syncing'
  | 'stable'
  | 'left'
  | 'failed';

/** The number of consecutive join failures after which the state is `stalled`. */
const STALL_THRESHOLD = 3;

export class ClassicMember {
  readonly ownership = new Ownership();
  readonly #options: GroupOptions;
  readonly #backoff: (failures: number) => number;
  readonly #joinRetry: JoinRetry;
  readonly #assignors: readonly (Assignor | AsyncAssignor)[];
  readonly #cooperative: boolean;
  /** The assignor that the coordinator selected for this generation. */
  #assignor: Assignor | AsyncAssignor;
  #phase: Phase = 'idle';
  readonly #topics = new JoinedSubscription();
  #memberId = '';
  #generation = -1;
  #reason = 'the consumer is starting';
  /** Set while this member is the group leader. */
  #leadership: GroupLeader | undefined;
  #syncRequest: SyncGroupRequest | undefined;
  readonly #session: ClassicSession;
  /** A SyncGroup response that is waiting for the first heartbeat response of its generation. */
  #synced: { readonly response: SyncGroupResponse; readonly sentAt: number } | undefined;
  #everStable = false;
  readonly #reportedState = new ReportedState();
  #effects: ClassicEffect[] = [];
  #now = 0;

  /** @param backoff returns the delay in ms for a number of consecutive failures */
  constructor(options: GroupOptions, backoff: (failures: number) => number) {
    this.#options = options;
    this.#backoff = backoff;
    this.#joinRetry = new JoinRetry(backoff);
    this.#session = new ClassicSession(options.heartbeatInterval, options.sessionTimeout);
    this.#assignors = options.assignors.map(resolveAssignor);
    this.#assignor = this.#assignors[0]!;
    this.#cooperative = this.#assignors.every((assignor) => assignor.cooperative);
  }

  get state(): MembershipState {
    return this.#reportedState.current;
  }

  get metadata(): GroupMetadata {
    return {
      groupId: this.#options.groupId,
      generationId: this.#generation,
      memberId: this.#memberId,
      groupInstanceId: this.#options.groupInstanceId ?? null,
    };
  }

  /** Monotonic time of the next `tick`, in ms. */
  get due(): number {
    return Math.min(this.#joinRetry.due, this.#session.due, this.ownership.deadline, this.#ownershipDeadline);
  }

  /**
   * Monotonic time at which the member loses its partitions if it is still joining. If the coordinator has
   * not received the member's JoinGroup by then, it might remove the member, even if the member's heartbeats
   * arrive.
   */
  get #ownershipDeadline(): number {
    const isJoining = this.#phase === 'joining' || this.#phase === 'waiting' || this.#phase === 'syncing';
    if (!isJoining || this.ownership.owned.size === 0) return Infinity;
    return this.#session.lastStableAt + this.#options.rebalanceTimeout;
  }

  handle(input: ClassicInput, now: number): ClassicEffect[] {
    this.#effects = [];
    this.#now = now;
    if (this.#phase !== 'left' && this.#phase !== 'failed') {
      this.#process(input);
      this.#reportState();
    }
    return this.#effects;
  }

  #process(input: ClassicInput): void {
    switch (input.type) {
      case 'start':
        this.#topics.set(input.topics);
        this.#rejoin(this.#reason);
        break;
      case 'subscribe':
        // A JoinGroup in flight carries the old topics. In that case, the member rejoins after it has applied
        // the resulting assignment.
        if (this.#topics.set(input.topics) && this.#phase === 'stable')
          this.#rejoin('the subscription has changed');
        break;
      case 'rebalance':
        if (this.#phase === 'stable') this.#rejoin('the assignor has requested a rebalance');
        break;
      case 'tick':
        this.#tick();
        break;
      case 'joined':
        if (this.#phase === 'joining' && this.#joinRetry.tryComplete(input.attempt)) {
          this.#handleJoinResponse(input.response, input.sentAt);
        }
        break;
      case 'topics':
        if (input.attempt === this.#joinRetry.attempt)
          this.#handleTopics(input.topics, input.customAssignment);
        break;
      case 'synced':
        if (this.#phase === 'syncing' && this.#joinRetry.tryComplete(input.attempt)) {
          if (input.response.errorCode === ErrorCode.NONE) this.#synced = input;
          else this.#handleJoinError(input.response.errorCode);
          this.#applyAssignment();
        }
        break;
      case 'failed':
        if (this.#joinRetry.tryComplete(input.attempt)) this.#handleRequestFailure(input.error);
        break;
      case 'heartbeat response':
        if (input.request.memberId === this.#memberId && input.request.generationId === this.#generation) {
          this.#session.heartbeatCompleted();
          this.#handleHeartbeatOrCommitCode(input.errorCode, input.sentAt);
        } else {
          this.#session.staleHeartbeatCompleted(this.#now);
        }
        break;
      case 'heartbeat failed':
        this.#session.heartbeatCompleted();
        // Heartbeats have their own connection, so joining can succeed while they fail to authenticate.
        if (input.error.retriable) this.#session.retryBy(this.#now + this.#backoff(1));
        else this.#fail(input.error);
        break;
      case 'revoked':
        if (this.ownership.completeRevocation(input.revocation)) this.#onRevoked();
        break;
      case 'commit rejected':
        if (input.memberId === this.#memberId && input.generation === this.#generation) {
          // Pass 0 as `sentAt`, because a commit does not extend the session.
          if (input.errorCode !== ErrorCode.REBALANCE_IN_PROGRESS)
            this.#handleHeartbeatOrCommitCode(input.errorCode, 0);
          else if (this.#phase === 'stable') this.#rejoin('the group is rebalancing');
        }
        break;
      case 'leave':
        if (input.notify) this.#sendLeave();
        this.#end('left');
        break;
    }
  }

  #tick(): void {
    if (this.#now >= this.#session.expiresAt) {
      this.#resetGeneration();
      if (this.#phase !== 'joining' && this.#phase !== 'waiting') this.#rejoin('the session timed out');
    }
    if (this.#now >= this.ownership.deadline) {
      this.#effects.push(...this.ownership.expire(this.#now));
      this.#onRevoked();
    }
    if (this.#now >= this.#ownershipDeadline) this.#effects.push(...this.ownership.loseAll());
    if (this.#now >= this.#joinRetry.due) {
      if (this.#phase === 'syncing' && this.#joinRetry.overdue) this.#rejoin('the group is rebalancing');
      else if (this.#phase === 'syncing') this.#sendSync();
      // The JoinGroup response is overdue, which means that the group has moved on to a newer generation. The
      // group leader might have assigned this member's partitions to other members, so drop them.
      else if (this.#joinRetry.overdue) this.#resetAndRejoin('the JoinGroup response was lost');
      else this.#join();
    }
    if (this.#session.tryStartHeartbeat(this.#now)) {
      this.#effects.push({ type: 'heartbeat', request: buildHeartbeatRequest(this.metadata) });
    }
  }

  // Joining

  /**
   * Revokes the partitions that the member must not keep while joining, then sends JoinGroup. An eager member
   * revokes all partitions. A cooperative member revokes only those of topics that it no longer subscribes
   * to.
   */
  #rejoin(reason: string): void {
    this.#reason = reason;
    this.#joinRetry.cancel();
    this.#synced = undefined;
    this.#watch([]);
    if (!this.ownership.revoking) {
      const toRevoke = this.ownership.owned
        .sorted()
        .filter((partition) => !this.#cooperative || !this.#topics.has(partition));
      if (toRevoke.length === 0) {
        this.#join();
        return;
      }
      // The coordinator's rebalance timeout started no earlier than `lastStableAt`, so this revocation
      // deadline is no later than the coordinator's deadline.
      this.#effects.push(
        ...this.ownership.revoke(toRevoke, this.#session.lastStableAt + this.#options.rebalanceTimeout),
      );
    }
    this.#phase = 'revoking';
  }

  #onRevoked(): void {
    if (this.#phase === 'revoking') this.#rejoin(this.#reason);
  }

  #join(): void {
    this.#phase = 'joining';
    this.#topics.markSent();
    // A dynamic member's JoinGroup without a member id gets an immediate response, so it is not resent on a
    // timer. Resending it would make the coordinator allocate another member id.
    const mayBlock = this.#memberId !== '' || this.#options.groupInstanceId !== undefined;
    const attempt = this.#joinRetry.startAttempt(this.#now, mayBlock);
    const request = buildJoinGroupRequest(
      this.#options,
      this.metadata,
      this.#assignors,
      { topics: this.#topics.current, owned: this.ownership.owned.sorted() },
      this.#reason,
    );
    this.#effects.push({ type: 'join', attempt, request });
  }

  #joinLater(reason: string): void {
    this.#phase = 'waiting';
    this.#joinRetry.scheduleRetry(this.#now, reason);
  }

  #handleJoinResponse(response: JoinGroupResponse, sentAt: number): void {
    if (response.errorCode === ErrorCode.MEMBER_ID_REQUIRED) {
      this.#memberId = response.memberId;
      this.#rejoin('the coordinator assigned a member id');
      return;
    }
    if (response.errorCode !== ErrorCode.NONE) {
      this.#handleJoinError(response.errorCode);
      return;
    }
    const assignor = this.#assignors.find(({ name }) => name === response.protocolName);
    if (assignor === undefined) {
      this.#fail(groupError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, this.#options.groupId, { fatal: true }));
      return;
    }
    // If the member missed a generation, its old partitions might now belong to other members.
    if (response.generationId !== this.#generation + 1) this.#effects.push(...this.ownership.loseAll());
    this.#memberId = response.memberId;
    this.#generation = response.generationId;
    this.#assignor = assignor;
    this.#synced = undefined;
    this.#session.begin(sentAt, this.#now);
    const leadership = response.leader === response.memberId ? new GroupLeader(response) : undefined;
    this.#leadership = leadership;
    if (leadership === undefined) {
      this.#sync([]);
      return;
    }
    this.#phase = 'finding topics';
    this.#effects.push({
      type: 'find topics',
      attempt: this.#joinRetry.attempt,
      topics: leadership.topics,
      assignAsync: (topics) => leadership.assignAsync(assignor, topics),
    });
  }

  #handleTopics(topics: GroupTopics, customAssignment: GroupAssignment | undefined): void {
    if (this.#phase === 'finding topics')
      this.#sync(this.#leadership!.assign(this.#assignor, topics, customAssignment));
    else if (this.#phase === 'stable' && this.#leadership?.topicsChanged(topics) === true) {
      this.#rejoin('the partitions of the topics have changed');
    }
  }

  #sync(assignments: readonly (readonly [string, readonly TopicPartition[]])[]): void {
    this.#phase = 'syncing';
    this.#syncRequest = buildSyncGroupRequest(this.metadata, this.#assignor.name, assignments);
    this.#sendSync();
  }

  #sendSync(): void {
    const attempt = this.#joinRetry.startAttempt(this.#now, true);
    this.#effects.push({ type: 'sync', attempt, request: this.#syncRequest! });
  }

  /**
   * Applies the assignment if the SyncGroup response has arrived and a heartbeat of the same generation has
   * been acknowledged. Otherwise does nothing.
   */
  #applyAssignment(): void {
    if (this.#synced === undefined || !this.#session.confirmed) return;
    const { response, sentAt } = this.#synced;
    this.#synced = undefined;
    const received = parseAssignment(response, this.#assignor.name);
    if (received === undefined) {
      this.#fail(groupError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, this.#options.groupId, { fatal: true }));
      return;
    }
    // If the leader's assignor ignores subscriptions, rejoining would yield the same assignment forever. Drop
    // the partitions of unsubscribed topics instead, as KafkaJS does.
    const partitions =
      this.#assignor.ignoresSubscriptions === true
        ? received.filter((partition) => this.#topics.has(partition))
        : received;
    if (!partitions.every((partition) => this.#topics.has(partition))) {
      // The assignment was computed for an earlier subscription.
      this.#reason = 'the assignment does not match the subscription';
      this.#joinLater(this.#reason);
      return;
    }
    this.#joinRetry.succeeded();
    this.#everStable = true;
    this.#phase = 'stable';
    const { onAssignment } = this.#assignor;
    if (onAssignment !== undefined)
      this.#effects.push({
        type: 'notify assignor',
        notify: (rebalance) => onAssignment(received.userData ?? null, rebalance),
      });
    const assigned = new PartitionSet(partitions);
    const { owned } = this.ownership;
    const revoked = owned.minus(assigned);
    this.#effects.push(...this.ownership.assign(assigned.minus(owned)));
    if (revoked.length > 0) {
      this.#reason = 'partitions were revoked';
      this.#phase = 'revoking';
      this.#effects.push(...this.ownership.revoke(revoked, sentAt + this.#options.rebalanceTimeout));
    } else if (this.#topics.changed) {
      this.#rejoin('the subscription has changed');
    } else if (this.#leadership !== undefined) {
      this.#watch(this.#leadership.topics);
    }
  }

  /** Handles an error code in a JoinGroup or SyncGroup response. */
  #handleJoinError(code: number): void {
    if (isCoordinatorMoved(code)) this.#effects.push({ type: 'coordinator moved' });
    const { resets, rejoins, reason } = classifyJoinError(code);
    const error = groupError(code, this.#options.groupId, { fatal: rejoins === 'never' });
    this.#reason = reason ?? this.#reason;
    if (resets === 'id') this.#memberId = '';
    if (resets !== 'nothing') this.#resetGeneration();
    if (rejoins === 'immediately') this.#rejoin(this.#reason);
    else if (rejoins === 'later') this.#joinLater(error.message);
    else this.#fail(error);
  }

  #handleRequestFailure(error: KafkaError): void {
    if (!error.retriable) {
      // If the leader cannot compute the assignment, it leaves the group, so that the other members need not
      // wait for its session to expire.
      if (this.#phase === 'finding topics') this.#sendLeave();
      this.#fail(error);
    }
    // The SyncGroup might have reached the coordinator, but resending it is harmless. Sending a JoinGroup
    // instead would trigger another rebalance.
    else if (this.#phase === 'syncing') this.#joinRetry.scheduleRetry(this.#now, error.message);
    else this.#joinLater(error.message);
  }

  // Heartbeats

  #handleHeartbeatOrCommitCode(code: number, sentAt: number): void {
    this.#joinRetry.resetBackoff();
    if (isCoordinatorMoved(code)) this.#effects.push({ type: 'coordinator moved' });
    switch (code) {
      case ErrorCode.NONE:
        this.#session.confirm(sentAt, true);
        this.#applyAssignment();
        break;
      case ErrorCode.REBALANCE_IN_PROGRESS: {
        // Brokers before Kafka 2.3 also return this code between JoinGroup and SyncGroup. It signals a new
        // rebalance only if the member was already stable.
        const wasStable = this.#phase === 'stable';
        this.#session.confirm(sentAt, false);
        this.#applyAssignment();
        if (wasStable) this.#rejoin('the group is rebalancing');
        // The coordinator responds to pending SyncGroup requests when a new rebalance starts, so this
        // member's SyncGroup response should have arrived by now.
        else if (this.#phase === 'syncing' && this.#synced === undefined)
          this.#joinRetry.markOverdue(this.#now);
        break;
      }
      case ErrorCode.ILLEGAL_GENERATION:
        // The group might have just advanced its generation, with the JoinGroup response still in transit.
        if (this.#phase === 'joining') this.#joinRetry.markOverdue(this.#now);
        else this.#resetAndRejoin('the generation is stale');
        break;
      case ErrorCode.UNKNOWN_MEMBER_ID:
        if (this.#phase === 'joining') {
          this.#resetGeneration();
          this.#joinRetry.markOverdue(this.#now);
        } else {
          this.#memberId = '';
          this.#resetAndRejoin('the member id is unknown to the coordinator');
        }
        break;
      default:
        if (isRetriableGroupError(code)) this.#session.retryBy(this.#now + this.#backoff(1));
        else this.#fail(groupError(code, this.#options.groupId, { fatal: true }));
    }
  }

  #resetAndRejoin(reason: string): void {
    this.#resetGeneration();
    this.#rejoin(reason);
  }

  /** Drops the generation and all partitions, which the coordinator may have reassigned. */
  #resetGeneration(): void {
    this.#generation = -1;
    this.#session.close();
    this.#effects.push(...this.ownership.loseAll());
  }

  // Shutdown

  #sendLeave(): void {
    // A static member does not leave. It keeps its assignment until the session expires, so that it can
    // rejoin without a rebalance.
    if (this.#memberId !== '' && this.#options.groupInstanceId === undefined) {
      this.#effects.push({ type: 'leave', memberId: this.#memberId, reason: 'the consumer is being closed' });
    }
  }

  #fail(error: KafkaError): void {
    this.#effects.push(...this.ownership.loseAll());
    this.#end('failed');
    this.#setState({ state: 'failed', error });
  }

  #end(phase: 'left' | 'failed'): void {
    this.#phase = phase;
    this.#joinRetry.cancel();
    this.#session.close();
    this.#generation = -1;
    this.#watch([]);
    if (phase === 'left') this.#setState({ state: 'left' });
  }

  // Notifications

  #watch(topics: readonly string[]): void {
    this.#effects.push({ type: 'watch topics', attempt: this.#joinRetry.attempt, topics });
  }

  #reportState(): void {
    if (this.#phase === 'left' || this.#phase === 'failed') return;
    if (this.#phase === 'stable') this.#setState({ state: 'running' });
    else if (this.#joinRetry.failures.count >= STALL_THRESHOLD) {
      this.#setState({
        state: 'stalled',
        reason:
          `could not join group ${this.#options.groupId} after ${STALL_THRESHOLD} attempts: ` +
          this.#joinRetry.failures.reason,
      });
    } else this.#setState({ state: this.#everStable ? 'rebalancing' : 'joining' });
  }

  #setState(state: MembershipState): void {
    if (this.#reportedState.change(state)) this.#effects.push({ type: 'state', state });
  }
}
