// The interface between a consumer and its group, for both the classic protocol and KIP-848.
//   ┌────────────┐  assigned / revoke / lost   ┌──────────┐
//   │ Membership │ ──────────────────────────> │ Consumer │
//   │            │ <────────────────────────── │          │
//   └────────────┘  commit, subscribe, leave   └──────────┘
//
// Invariants:
// - A membership sends heartbeats independently of the application.
// - A partition is not reassigned before `revoke` resolves. If that exceeds the rebalance timeout, the
//   partition is lost.
// - Nothing is committed for a partition after `lost`.

import type { KafkaError } from '../errors/kafka-error.ts';
import type { GroupMetadata, OffsetToCommit, TopicPartition } from '../record.ts';
import type { AssignorName } from './group/assignor/assignors.ts';
import type { CustomAssignor } from './group/assignor/custom-assignor.ts';

export type { GroupMetadata, OffsetToCommit } from '../record.ts';

/** The result of a single OffsetFetch attempt. */
export interface CommittedOffsetsResult {
  /** The committed offsets. A partition that is in neither `found` nor `pending` has no committed offset. */
  readonly found: readonly OffsetToCommit[];
  /** Partitions whose committed offsets are not known yet. The caller must request them again. */
  readonly pending: readonly TopicPartition[];
  /** The error that the `pending` partitions failed with. Undefined if `pending` is empty. */
  readonly error?: KafkaError;
}

export type MembershipState =
  | { readonly state: 'joining' }
  | { readonly state: 'running' }
  | { readonly state: 'rebalancing' }
  | { readonly state: 'left' }
  /** The member is retrying. `reason` describes the cause. */
  | { readonly state: 'stalled'; readonly reason: string; readonly error?: KafkaError }
  /** The member has stopped permanently, and the consumer fails with this error. */
  | { readonly state: 'failed'; readonly error: KafkaError };

/** The consumer's callbacks for group events. */
export interface MembershipHandler {
  /** Called with newly assigned partitions. */
  assigned(partitions: readonly TopicPartition[]): void;
  /**
   * Finishes processing these partitions, commits their offsets and stops fetching them. The group waits for
   * the returned promise, but not beyond `deadline` (monotonic ms).
   */
  revoke(partitions: readonly TopicPartition[], deadline: number): Promise<void>;
  /** Stops consuming these partitions immediately, without a commit. */
  lost(partitions: readonly TopicPartition[]): void;
  /** Called when `state` changes. */
  changed(state: MembershipState): void;
}

export interface Membership {
  readonly state: MembershipState;
  readonly metadata: GroupMetadata | undefined;
  /** Starts joining the group. Events go to `handler`. */
  start(handler: MembershipHandler): void;
  /** Replaces the subscribed topics. Patterns are already resolved to names. */
  subscribe(topics: readonly string[]): void;
  /**
   * Fetches committed offsets, omitting partitions that have none. Waits for pending transactional commits
   * (`RequireStable`).
   *
   * @throws KafkaError if the offsets cannot be fetched
   */
  committed(partitions: readonly TopicPartition[], signal?: AbortSignal): Promise<readonly OffsetToCommit[]>;
  /**
   * Like `committed()`, but makes a single attempt.
   *
   * @throws KafkaError for a non-retriable error
   */
  tryFetchCommitted(
    partitions: readonly TopicPartition[],
    signal?: AbortSignal,
  ): Promise<CommittedOffsetsResult>;
  /**
   * Commits offsets, retrying on retriable errors. The parameters are those of `OffsetStore.commit()`.
   *
   * @throws KafkaError if the member was fenced or no longer owns a partition
   */
  commit(
    offsets: readonly OffsetToCommit[],
    signal?: AbortSignal,
    timeout?: number,
    guard?: CommitGuard,
  ): Promise<void>;
  /**
   * Leaves the group and stops calling the handler. A static member stays in the group until its session
   * times out.
   *
   * @param notify whether to notify the coordinator. If false, the coordinator keeps the member until its
   *   session times out.
   */
  leave(notify?: boolean): Promise<void>;
}

/** Options of a group member. Durations are in milliseconds. */
export interface GroupOptions {
  readonly groupId: string;
  /** Enables static membership (KIP-345). */
  readonly groupInstanceId?: string | undefined;
  /**
   * The group protocol. `auto` uses KIP-848 if the brokers support it and the group has no classic member.
   * Otherwise it uses the classic protocol.
   */
  readonly protocol: 'auto' | 'classic' | 'consumer';
  /**
   * Assignors for the classic protocol, in order of preference. As in the Java client, rebalancing is
   * cooperative (KIP-429) only if every listed assignor is cooperative.
   * - `['cooperative-sticky']` is cooperative and compatible with Java's default (`range,
   *   cooperative-sticky`).
   * - A list with `range` is eager, and compatible with librdkafka's default (`range, roundrobin`).
   * - A custom assignor makes `auto` choose the classic protocol.
   */
  readonly assignors: readonly (AssignorName | CustomAssignor)[];
  /** The server-side assignor (KIP-848). Undefined selects the broker's default. */
  readonly remoteAssignor?: string | undefined;
  readonly sessionTimeout: number;
  readonly heartbeatInterval: number;
  readonly rebalanceTimeout: number;
  readonly rack?: string | undefined;
}

/** Observes a commit's requests, and can stop it. Unlike a signal, it never ends the wait for a response. */
export interface CommitGuard {
  /** Called before each attempt, and again before its request is written. It throws to stop the commit. */
  check(): void;
  /** Called when a request is written. */
  onWrite(): void;
  /** Called when a response arrives. */
  release(): void;
}
