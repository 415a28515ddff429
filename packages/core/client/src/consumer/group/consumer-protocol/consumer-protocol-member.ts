// The state machine of a consumer-protocol (KIP-848) group member. The coordinator sends a target assignment,
// and the member reconciles towards it and reports what it owns. All of this uses ConsumerGroupHeartbeat.
//
//                ┌──── fenced, unknown or session expired: all partitions are lost ────┐
//                v                                                                     │
//   idle ──> joining (epoch 0) ──response: epoch n, target──> member ──────────────────┘
//                ^                                              │ target != owned
//                └── backoff after an error                     v
//                                    revoke removed partitions ──> assign new partitions ──> report
//
// The coordinator reassigns a partition only after a heartbeat reports it as no longer owned. A heartbeat
// normally carries only the fields that changed. After a failure, the next heartbeat carries all fields.
//
// Partitions belong to a topic id. If a topic is recreated, its old partitions are lost and the coordinator
// assigns the new ones.
//
// Invariants:
// - The reported partitions are exactly the owned ones.
// - At most one heartbeat is in flight.
// - No partition stays owned after the member is fenced.

import { ErrorCode, isTopicRecreated, uuidToString } from '@moldau/protocol';
import {
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
  newConsumerGroupHeartbeatRequest,
  newConsumerGroupHeartbeatRequestTopicPartitions,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { clientError, type KafkaError } from '../../../errors/kafka-error.ts';
import type { GroupMetadata, GroupOptions, MembershipState } from '../../membership.ts';
import { groupError, isCoordinatorMoved, isRetriableGroupError } from '../group-requests.ts';
import { HeartbeatSchedule } from '../heartbeat-schedule.ts';
import { ReportedState } from '../member.ts';
import { Ownership, type OwnershipEffect } from '../ownership.ts';
import { partitionsByTopic, PartitionSet } from '../partition-set.ts';

export type ConsumerMemberInput =
  | { readonly type: 'start'; readonly topics: readonly string[] }
  | { readonly type: 'subscribe'; readonly topics: readonly string[] }
  | { readonly type: 'tick' }
  | {
      readonly type: 'response';
      readonly attempt: number;
      readonly sentAt: number;
      readonly response: ConsumerGroupHeartbeatResponse;
    }
  | { readonly type: 'failed'; readonly attempt: number; readonly error: KafkaError }
  | { readonly type: 'revoked'; readonly revocation: number }
  /** The cluster metadata changed, so unknown topic ids might now resolve to names. */
  | { readonly type: 'metadata' }
  /** An OffsetCommit or OffsetFetch by this member was rejected with a membership error. */
  | {
      readonly type: 'commit rejected';
      readonly errorCode: number;
      readonly memberId: string;
      readonly generation: number;
    }
  /** The member stops. It sends the leave heartbeat only if `notify` is true. */
  | { readonly type: 'leave'; readonly notify: boolean };

export type ConsumerMemberEffect =
  | OwnershipEffect
  | {
      readonly type: 'heartbeat';
      readonly attempt: number;
      readonly request: ConsumerGroupHeartbeatRequest;
    }
  | { readonly type: 'leave'; readonly request: ConsumerGroupHeartbeatRequest }
  /** The assignment contains unknown topic ids. */
  | { readonly type: 'refresh metadata' }
  | { readonly type: 'coordinator moved' }
  /** The brokers do not allow this protocol for the group. */
  | { readonly type: 'unsupported'; readonly error: KafkaError }
  | { readonly type: 'state'; readonly state: MembershipState };

/** Special member epoch values. */
const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;
const LEAVE_STATIC_EPOCH = -2;

/** Number of consecutive failed heartbeats after which the member reports the state `stalled`. */
const STALL_THRESHOLD = 3;

/** Maps between topic names and ids, using the latest metadata. */
export interface TopicIdResolver {
  findName(id: Uint8Array): string | undefined;
  findId(name: string): Uint8Array | undefined;
}

interface TargetTopic {
  readonly id: Uint8Array;
  readonly partitions: readonly number[];
}

export class ConsumerProtocolMember {
  readonly ownership = new Ownership();
  readonly #options: GroupOptions;
  readonly #memberId: string;
  readonly #topicIds: TopicIdResolver;
  readonly #backoff: (failures: number) => number;
  #phase: 'idle' | 'joining' | 'member' | 'left' | 'failed' = 'idle';
  #topics: readonly string[] = [];
  /**
   * The member id that the coordinator assigned (ConsumerGroupHeartbeat v0). Version 1 uses the
   * client-generated `#memberId`.
   */
  #assignedMemberId: string | undefined;
  #epoch = JOIN_EPOCH;
  #hasEverJoined = false;
  readonly #schedule: HeartbeatSchedule;
  #attempt = 0;
  #inFlight = false;
  #failures = 0;
  /** Message of the last failure. */
  #lastFailureMessage = '';
  /**
   * An error that is likely to persist. While it is set, the member reports `stalled` without waiting for
   * `STALL_THRESHOLD` failures.
   */
  #stallError: KafkaError | undefined;
  #heartbeatAt = Infinity;
  #confirmedAt = 0;
  #sendAll = true;
  #sendTopics = false;
  #sendOwned = false;
  #target: readonly TargetTopic[] | undefined;
  /** The target of the last reconciliation, unless that had to revoke partitions. */
  #reached: readonly TargetTopic[] | undefined;
  /** The topic id of each assigned topic name. */
  readonly #ids = new Map<string, Uint8Array>();
  readonly #names = new Map<string, string>();
  readonly #reportedState = new ReportedState();
  #effects: ConsumerMemberEffect[] = [];
  #now = 0;

  constructor(
    options: GroupOptions,
    memberId: string,
    topicIds: TopicIdResolver,
    backoff: (failures: number) => number,
  ) {
    this.#options = options;
    this.#memberId = memberId;
    this.#topicIds = topicIds;
    this.#backoff = backoff;
    this.#schedule = new HeartbeatSchedule(options.heartbeatInterval);
  }

  get state(): MembershipState {
    return this.#reportedState.current;
  }

  get metadata(): GroupMetadata {
    return {
      groupId: this.#options.groupId,
      generationId: this.#phase === 'member' ? this.#epoch : -1,
      memberId: this.#assignedMemberId ?? this.#memberId,
      groupInstanceId: this.#options.groupInstanceId ?? null,
    };
  }

  get due(): number {
    return Math.min(this.#heartbeatAt, this.#sessionEnd(), this.ownership.deadline);
  }

  handle(input: ConsumerMemberInput, now: number): ConsumerMemberEffect[] {
    this.#effects = [];
    this.#now = now;
    if (this.#phase !== 'left' && this.#phase !== 'failed') {
      this.#process(input);
      this.#reportState();
    }
    return this.#effects;
  }

  #process(input: ConsumerMemberInput): void {
    switch (input.type) {
      case 'start':
        this.#topics = input.topics;
        this.#resetForJoin();
        this.#heartbeat();
        break;
      case 'subscribe':
        this.#topics = input.topics;
        this.#sendTopics = true;
        this.#schedule.reset();
        if (this.#phase === 'member') this.#heartbeatAt = this.#now;
        break;
      case 'tick':
        this.#tick();
        break;
      case 'response':
        if (input.attempt !== this.#attempt) break;
        this.#inFlight = false;
        this.#handleResponse(input.response, input.sentAt);
        break;
      case 'failed':
        if (input.attempt !== this.#attempt) break;
        this.#inFlight = false;
        if (input.error.retriable) this.#retryHeartbeat(input.error);
        else if (input.error.code === 'UNSUPPORTED_BY_BROKER' && !this.#hasEverJoined)
          this.#reportUnsupported(input.error);
        else this.#fail(input.error);
        break;
      case 'revoked':
        if (this.ownership.completeRevocation(input.revocation)) this.#onRevocationEnded();
        break;
      case 'metadata':
        if (this.#phase === 'member') this.#reconcile(this.#now);
        break;
      case 'commit rejected':
        if (input.generation === this.#epoch && input.errorCode !== ErrorCode.STALE_MEMBER_EPOCH)
          this.#loseAllAndRejoin();
        else this.#heartbeatAt = Math.min(this.#heartbeatAt, this.#now);
        break;
      case 'leave':
        this.#leave(input.notify);
        break;
    }
  }

  #tick(): void {
    if (this.#now >= this.#sessionEnd()) this.#loseAllAndRejoin();
    if (this.#now >= this.ownership.deadline) {
      this.#effects.push(...this.ownership.expire(this.#now));
      this.#onRevocationEnded();
    }
    if (this.#now >= this.#heartbeatAt) this.#heartbeat();
  }

  #sessionEnd(): number {
    return this.#phase === 'member' ? this.#confirmedAt + this.#options.sessionTimeout : Infinity;
  }

  // Heartbeats

  #heartbeat(): void {
    if (this.#inFlight) {
      this.#heartbeatAt = Infinity;
      return;
    }
    this.#inFlight = true;
    this.#heartbeatAt = Infinity;
    const sendAllFields = this.#sendAll || this.#phase === 'joining';
    const request = newConsumerGroupHeartbeatRequest({
      groupId: this.#options.groupId,
      memberId: this.#assignedMemberId ?? this.#memberId,
      memberEpoch: this.#epoch,
      instanceId: this.#options.groupInstanceId ?? null,
      rackId: sendAllFields ? (this.#options.rack ?? null) : null,
      rebalanceTimeoutMs: sendAllFields ? this.#options.rebalanceTimeout : -1,
      subscribedTopicNames: sendAllFields || this.#sendTopics ? [...this.#topics].toSorted() : null,
      serverAssignor: sendAllFields ? (this.#options.remoteAssignor ?? null) : null,
      topicPartitions: sendAllFields || this.#sendOwned ? this.#ownedById() : null,
    });
    this.#sendAll = false;
    this.#sendTopics = false;
    this.#sendOwned = false;
    this.#effects.push({ type: 'heartbeat', attempt: ++this.#attempt, request });
  }

  #ownedById(): NonNullable<ConsumerGroupHeartbeatRequest['topicPartitions']> {
    return partitionsByTopic(this.ownership.owned).map(({ topic, partitions }) =>
      newConsumerGroupHeartbeatRequestTopicPartitions({ topicId: this.#ids.get(topic)!, partitions }),
    );
  }

  #retryHeartbeat(error: KafkaError): void {
    this.#lastFailureMessage = error.message;
    this.#sendAll = true;
    this.#heartbeatAt = this.#now + this.#backoff(++this.#failures);
  }

  #handleResponse(response: ConsumerGroupHeartbeatResponse, sentAt: number): void {
    if (response.errorCode !== ErrorCode.NONE) {
      this.#handleError(response);
      return;
    }
    this.#failures = 0;
    this.#stallError = undefined;
    this.#hasEverJoined = true;
    this.#phase = 'member';
    this.#confirmedAt = sentAt;
    if (response.memberEpoch !== this.#epoch) this.#schedule.reset();
    this.#epoch = response.memberEpoch;
    if (response.memberId !== null && response.memberId !== '') this.#assignedMemberId = response.memberId;
    const changed = this.#sendAll || this.#sendTopics || this.#sendOwned;
    this.#heartbeatAt = this.#now + (changed ? 0 : this.#schedule.next(response.heartbeatIntervalMs));
    if (response.assignment !== null) {
      this.#target = response.assignment.topicPartitions.map(({ topicId, partitions }) => ({
        id: Uint8Array.from(topicId),
        partitions: [...partitions],
      }));
      this.#reportOwned();
    }
    this.#reconcile(sentAt);
  }

  #handleError(response: ConsumerGroupHeartbeatResponse): void {
    const code = response.errorCode;
    const error = groupError(code, this.#options.groupId, { message: response.errorMessage });
    if (isCoordinatorMoved(code)) this.#effects.push({ type: 'coordinator moved' });
    switch (code) {
      case ErrorCode.FENCED_MEMBER_EPOCH:
      case ErrorCode.UNKNOWN_MEMBER_ID:
        this.#loseAllAndRejoin();
        break;
      case ErrorCode.UNRELEASED_INSTANCE_ID:
      case ErrorCode.TOPIC_AUTHORIZATION_FAILED:
        // Both errors can clear later: when the other member with this instance id expires, or when an ACL
        // grants access to the topics.
        this.#stallError = error;
        this.#retryHeartbeat(error);
        break;
      case ErrorCode.GROUP_ID_NOT_FOUND:
      case ErrorCode.INCONSISTENT_GROUP_PROTOCOL:
      case ErrorCode.UNSUPPORTED_VERSION:
        if (this.#phase === 'joining')
          this.#reportUnsupported(
            code === ErrorCode.UNSUPPORTED_VERSION ? this.#disabledError(error) : error,
          );
        else this.#loseAllAndRejoin();
        break;
      default:
        if (isRetriableGroupError(code)) this.#retryHeartbeat(error);
        else
          this.#fail(
            groupError(code, this.#options.groupId, { message: response.errorMessage, fatal: true }),
          );
    }
  }

  /**
   * Reports all partitions as lost and rejoins, for example after the member was fenced or its session
   * expired.
   */
  #loseAllAndRejoin(): void {
    this.#effects.push(...this.ownership.loseAll());
    this.#resetForJoin();
    this.#heartbeatAt = this.#now;
    // Ignore the in-flight response, which belongs to the old membership.
    this.#attempt++;
    this.#inFlight = false;
  }

  #resetForJoin(): void {
    this.#phase = 'joining';
    this.#epoch = JOIN_EPOCH;
    this.#target = undefined;
    this.#sendAll = true;
  }

  // Reconciliation

  #reconcile(since: number): void {
    if (this.#target === undefined || this.ownership.revoking || this.#isReconciled(this.#target)) return;
    this.#reached = undefined;
    this.#loseRecreated();
    const target = new PartitionSet();
    let hasUnknownTopicId = false;
    for (const { id, partitions } of this.#target) {
      const topic = this.#resolve(id);
      if (topic === undefined) hasUnknownTopicId = true;
      else if (!this.#isRecreated(topic, id)) {
        this.#ids.set(topic, id);
        for (const partition of partitions) target.add({ topic, partition });
      }
    }
    if (hasUnknownTopicId) this.#effects.push({ type: 'refresh metadata' });
    const revoked = this.ownership.owned.minus(target);
    if (revoked.length > 0) {
      this.#effects.push(...this.ownership.revoke(revoked, since + this.#options.rebalanceTimeout));
      return;
    }
    const added = target.minus(this.ownership.owned);
    this.#reached = this.#target;
    if (added.length === 0) return;
    this.#effects.push(...this.ownership.assign(added));
    this.#reportOwned();
  }

  /** Whether the member still owns exactly its target. Each heartbeat asks, so this visits no partition. */
  #isReconciled(target: readonly TargetTopic[]): boolean {
    const count = target.reduce((sum, { partitions }) => sum + partitions.length, 0);
    if (target !== this.#reached || count !== this.ownership.owned.size) return false;
    return target.every(({ id }) => {
      const topic = this.#resolve(id);
      return topic !== undefined && !this.#isRecreated(topic, id);
    });
  }

  /**
   * Drops the partitions of recreated topics. Nothing is committed, because the old offsets would be applied
   * to the new topic.
   */
  #loseRecreated(): void {
    const recreated = this.ownership.owned
      .sorted()
      .filter(({ topic }) => this.#isRecreated(topic, this.#ids.get(topic)!));
    if (recreated.length === 0) return;
    this.#effects.push(...this.ownership.lose(recreated));
    this.#reportOwned();
  }

  /** Whether the topic has been recreated with another id. */
  #isRecreated(topic: string, id: Uint8Array): boolean {
    return isTopicRecreated(id, this.#topicIds.findId(topic));
  }

  #onRevocationEnded(): void {
    if (this.#phase !== 'member') return;
    this.#reportOwned();
    this.#reconcile(this.#now);
  }

  /** Reports the owned partitions in an immediate heartbeat. */
  #reportOwned(): void {
    this.#sendOwned = true;
    this.#schedule.reset();
    this.#heartbeatAt = this.#now;
  }

  #resolve(id: Uint8Array): string | undefined {
    const key = uuidToString(id);
    const name = this.#names.get(key) ?? this.#topicIds.findName(id);
    if (name !== undefined) this.#names.set(key, name);
    return name;
  }

  // Shutdown

  #leave(notify: boolean): void {
    // The coordinator may also know a member that is joining: its response was lost, or its session has
    // expired only here.
    if (notify && this.#phase !== 'idle') {
      const request = newConsumerGroupHeartbeatRequest({
        groupId: this.#options.groupId,
        memberId: this.#assignedMemberId ?? this.#memberId,
        memberEpoch: this.#options.groupInstanceId === undefined ? LEAVE_EPOCH : LEAVE_STATIC_EPOCH,
        instanceId: this.#options.groupInstanceId ?? null,
      });
      this.#effects.push({ type: 'leave', request });
    }
    this.#end('left');
    this.#setState({ state: 'left' });
  }

  /**
   * Creates the error for brokers that implement ConsumerGroupHeartbeat (since Kafka 3.7) but have not
   * enabled the consumer protocol as a cluster feature.
   */
  #disabledError(cause: KafkaError): KafkaError {
    return clientError('UNSUPPORTED_BY_BROKER', 'the consumer protocol is disabled on the brokers', {
      group: this.#options.groupId,
      cause,
      hint:
        'The consumer protocol requires Kafka 4.0 or later with the group.version feature enabled. On ' +
        "other brokers, use protocol 'classic' or 'auto'.",
    });
  }

  #reportUnsupported(error: KafkaError): void {
    this.#end('left');
    this.#effects.push({ type: 'unsupported', error });
  }

  #fail(error: KafkaError): void {
    this.#effects.push(...this.ownership.loseAll());
    this.#end('failed');
    this.#setState({ state: 'failed', error });
  }

  #end(phase: 'left' | 'failed'): void {
    this.#phase = phase;
    this.#attempt++;
    this.#heartbeatAt = Infinity;
  }

  #reportState(): void {
    if (this.#phase === 'left' || this.#phase === 'failed') return;
    if (this.#stallError !== undefined)
      this.#setState({ state: 'stalled', reason: this.#stallError.message, error: this.#stallError });
    else if (this.#failures >= STALL_THRESHOLD) {
      const reason =
        `could not reach the coordinator of group ${this.#options.groupId} after ${STALL_THRESHOLD} ` +
        `attempts: ${this.#lastFailureMessage}`;
      this.#setState({ state: 'stalled', reason });
    } else if (this.#phase === 'joining')
      this.#setState({ state: this.#hasEverJoined ? 'rebalancing' : 'joining' });
    else this.#setState({ state: this.ownership.revoking ? 'rebalancing' : 'running' });
  }

  #setState(state: MembershipState): void {
    if (this.#reportedState.change(state)) this.#effects.push({ type: 'state', state });
  }
}
