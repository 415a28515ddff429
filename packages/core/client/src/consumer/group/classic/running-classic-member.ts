// Runs the ClassicMember state machine against a cluster: sends its requests, looks up topics and calls the
// consumer.

import { backoff } from '@moldau/primitives';
import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import { joinGroupRequest, joinGroupResponse } from '@moldau/protocol/messages/join-group';
import {
  leaveGroupRequest,
  leaveGroupResponse,
  newLeaveGroupRequest,
  newMemberIdentity,
} from '@moldau/protocol/messages/leave-group';
import { syncGroupRequest, syncGroupResponse } from '@moldau/protocol/messages/sync-group';
import type { Timer } from '@moldau/runtime';
import type { Cluster, RequestOptions, TopicInfo } from '../../../cluster/cluster.ts';
import { acquireConnectionKey, type ConnectionKeyLease } from '../../../cluster/connection-keys.ts';
import type { GroupMetadata, GroupOptions, MembershipHandler, MembershipState } from '../../membership.ts';
import type { GroupTopics } from '../assignor/assignor.ts';
import { asKafkaError, GroupRequests, heartbeatRequestOptions } from '../group-requests.ts';
import { applyOwnershipEffect, type Member, MemberRunner } from '../member.ts';
import type { Ownership } from '../ownership.ts';
import { type ClassicEffect, type ClassicInput, ClassicMember } from './classic-member.ts';

/** How often the group leader requests metadata for the group's topics, to detect when one is created. */
const WATCH_INTERVAL_MS = 30_000;

/** The first JoinGroup version that supports `group.instance.id`. */
const STATIC_JOIN_VERSION = 5;
/** The first SyncGroup and Heartbeat version that supports `group.instance.id`. */
const STATIC_SYNC_VERSION = 3;

/**
 * From this JoinGroup version on, the coordinator responds to a new member immediately with a member id. The
 * member must then rejoin with that id (KIP-394).
 */
const MEMBER_ID_REQUIRED_VERSION = 4;
/** Timeout of the JoinGroup that only obtains a member id. The coordinator responds to it immediately. */
const MEMBER_ID_TIMEOUT_MS = 4_000;

export class RunningClassicMember implements Member {
  readonly validatesOffsetFetch = false;
  readonly #cluster: Cluster;
  readonly #options: GroupOptions;
  readonly #handler: MembershipHandler;
  readonly #requests: GroupRequests;
  readonly #connectionLease: ConnectionKeyLease;
  /** Aborts the in-flight JoinGroup or SyncGroup. */
  #joinAbort = new AbortController();
  readonly #machine: ClassicMember;
  readonly #runner: MemberRunner<ClassicInput, ClassicEffect>;
  #watched: { readonly attempt: number; readonly topics: readonly string[] } = { attempt: 0, topics: [] };
  #watchTimer: Timer | undefined;
  readonly #removeMetadataListener: () => void;
  #leaving: Promise<void> = Promise.resolve();

  constructor(
    cluster: Cluster,
    options: GroupOptions,
    handler: MembershipHandler,
    topics: readonly string[],
  ) {
    this.#cluster = cluster;
    this.#options = options;
    this.#handler = handler;
    this.#requests = new GroupRequests(cluster, options.groupId);
    this.#connectionLease = acquireConnectionKey(cluster, 'group');
    this.#machine = new ClassicMember(options, (failures) =>
      backoff(cluster.retryBackoff, failures, cluster.random),
    );
    this.#runner = new MemberRunner(cluster.clock, this.#machine, (effect) => this.#perform(effect));
    this.#removeMetadataListener = cluster.onImage(
      () => this.#checkWatchedTopics(),
      () => this.#watched.topics,
    );
    this.#runner.dispatch({ type: 'start', topics });
  }

  get state(): MembershipState {
    return this.#machine.state;
  }

  get metadata(): GroupMetadata {
    return this.#machine.metadata;
  }

  get ownership(): Ownership {
    return this.#machine.ownership;
  }

  subscribe(topics: readonly string[]): void {
    this.#runner.dispatch({ type: 'subscribe', topics });
  }

  onCommitRejected(errorCode: number, { memberId, generationId }: GroupMetadata): void {
    this.#runner.dispatch({ type: 'commit rejected', errorCode, memberId, generation: generationId });
  }

  async leave(notify: boolean): Promise<void> {
    this.#runner.dispatch({ type: 'leave', notify });
    this.#runner.stop();
    this.#removeMetadataListener();
    this.#joinAbort.abort();
    await this.#leaving;
    this.#connectionLease.release();
  }

  #perform(effect: ClassicEffect): void {
    switch (effect.type) {
      case 'join':
      case 'sync':
        this.#sendJoinOrSync(effect);
        break;
      case 'heartbeat':
        this.#heartbeat(effect);
        break;
      case 'leave':
        this.#leaving = this.#sendLeave(effect);
        break;
      case 'find topics':
        this.#findTopics(effect);
        break;
      case 'watch topics':
        this.#watch(effect.attempt, effect.topics);
        break;
      case 'coordinator moved':
        this.#cluster.invalidateCoordinator('group', this.#options.groupId);
        break;
      case 'notify assignor':
        effect.notify(() => this.#runner.dispatch({ type: 'rebalance' }));
        break;
      case 'state':
        this.#handler.changed(effect.state);
        break;
      default:
        applyOwnershipEffect(effect, this.#handler, (revocation) =>
          this.#runner.dispatch({ type: 'revoked', revocation }),
        );
    }
  }

  /**
   * Sends JoinGroup or SyncGroup. If an earlier JoinGroup or SyncGroup is still in flight, aborts it and
   * closes its connection.
   */
  #sendJoinOrSync(effect: Extract<ClassicEffect, { type: 'join' | 'sync' }>): void {
    const sentAt = this.#cluster.clock.monotonic();
    const { attempt } = effect;
    this.#joinAbort.abort();
    this.#joinAbort = new AbortController();
    const options = {
      connectionKey: this.#connectionLease.key,
      maxWaitMs: this.#options.rebalanceTimeout,
      signal: this.#joinAbort.signal,
      disconnectOnTimeout: true,
    };
    const onFailure = (error: unknown): void =>
      this.#runner.dispatch({ type: 'failed', attempt, error: asKafkaError(error) });
    if (effect.type === 'join') {
      const needsMemberId = effect.request.memberId === '' && this.#options.groupInstanceId === undefined;
      const send = (
        requestOptions: RequestOptions & { readonly maxWaitMs?: number },
        onError = onFailure,
      ): void =>
        void this.#requests.send(
          { request: joinGroupRequest, response: joinGroupResponse },
          effect.request,
          requestOptions,
          (response) => this.#runner.dispatch({ type: 'joined', attempt, sentAt, response }),
          onError,
        );
      if (!needsMemberId) send({ ...options, ...this.#minVersion(STATIC_JOIN_VERSION) });
      else {
        const { maxWaitMs: _, ...immediate } = options;
        send(
          { ...immediate, minVersion: MEMBER_ID_REQUIRED_VERSION, timeout: MEMBER_ID_TIMEOUT_MS },
          (error) => {
            if (asKafkaError(error).code === 'UNSUPPORTED_BY_BROKER') send(options);
            else onFailure(error);
          },
        );
      }
    } else {
      void this.#requests.send(
        { request: syncGroupRequest, response: syncGroupResponse },
        effect.request,
        { ...options, ...this.#minVersion(STATIC_SYNC_VERSION) },
        (response) => this.#runner.dispatch({ type: 'synced', attempt, sentAt, response }),
        onFailure,
      );
    }
  }

  #heartbeat({ request }: Extract<ClassicEffect, { type: 'heartbeat' }>): void {
    const sentAt = this.#cluster.clock.monotonic();
    void this.#requests.send(
      { request: heartbeatRequest, response: heartbeatResponse },
      request,
      { ...heartbeatRequestOptions(this.#options), ...this.#minVersion(STATIC_SYNC_VERSION) },
      ({ errorCode }) => this.#runner.dispatch({ type: 'heartbeat response', request, sentAt, errorCode }),
      (error) => this.#runner.dispatch({ type: 'heartbeat failed', error }),
    );
  }

  #sendLeave({ memberId, reason }: Extract<ClassicEffect, { type: 'leave' }>): Promise<void> {
    const { groupId } = this.#options;
    return this.#requests.sendLeave({ request: leaveGroupRequest, response: leaveGroupResponse }, (version) =>
      version < 3
        ? newLeaveGroupRequest({ groupId, memberId })
        : newLeaveGroupRequest({ groupId, members: [newMemberIdentity({ memberId, reason })] }),
    );
  }

  #minVersion(version: number): { readonly minVersion?: number } {
    return this.#options.groupInstanceId === undefined ? {} : { minVersion: version };
  }

  #findTopics({
    attempt,
    topics: names,
    assignAsync,
  }: Extract<ClassicEffect, { type: 'find topics' }>): void {
    const lookUp = async (): Promise<ClassicInput> => {
      const topics = await this.#loadGroupTopics(names);
      return { type: 'topics', attempt, topics, customAssignment: await assignAsync(topics) };
    };
    lookUp().then(
      (input) => this.#runner.dispatch(input),
      (error: unknown) => this.#runner.dispatch({ type: 'failed', attempt, error: asKafkaError(error) }),
    );
  }

  #watch(attempt: number, topics: readonly string[]): void {
    this.#watched = { attempt, topics };
    this.#watchTimer?.cancel();
    this.#watchTimer = undefined;
    if (topics.length === 0) return;
    this.#watchTimer = this.#cluster.clock.setTimer(WATCH_INTERVAL_MS, () => {
      // The result arrives through `onImage`.
      this.#cluster.topics(topics, { allowMissing: true }).catch(() => {});
      this.#watch(attempt, topics);
    });
    // Also check now, in case the topics changed since the assignment was computed.
    this.#checkWatchedTopics();
  }

  /**
   * Passes the cached metadata of the watched topics to the state machine. This method must not request
   * metadata for a missing topic, because the response would trigger `onImage`, which calls this method
   * again.
   */
  #checkWatchedTopics(): void {
    const { attempt, topics: names } = this.#watched;
    if (names.length === 0) return;
    const { topics } = this.#cluster.image;
    const known = names.flatMap((name) => topics.get(name) ?? []);
    this.#runner.dispatch({ type: 'topics', attempt, topics: this.#toGroupTopics(known) });
  }

  async #loadGroupTopics(names: readonly string[]): Promise<GroupTopics> {
    if (names.length === 0) return new Map();
    const topics = await this.#cluster.topics(names, { allowMissing: true });
    return this.#toGroupTopics([...topics.values()]);
  }

  #toGroupTopics(topics: readonly TopicInfo[]): GroupTopics {
    const { brokers } = this.#cluster.image;
    const brokerRack = (id: number): string[] => {
      const rack = brokers.get(id)?.rack;
      return rack === undefined || rack === null ? [] : [rack];
    };
    return new Map(
      topics.map(({ name, partitions }) => [
        name,
        partitions.map(({ replicas }) => replicas.flatMap(brokerRack)),
      ]),
    );
  }
}
