// The inputs and effects of the ClassicMember state machine.

import type { HeartbeatRequest } from '@moldau/protocol/generated/heartbeat.ts';
import type { JoinGroupRequest, JoinGroupResponse } from '@moldau/protocol/generated/join-group.ts';
import type { SyncGroupRequest, SyncGroupResponse } from '@moldau/protocol/generated/sync-group.ts';

import type { KafkaError } from '../../../errors/kafka-error.ts';
import type { MembershipState } from '../../membership.ts';
import type { GroupAssignment, GroupTopics } from '../assignor/assignor.ts';
import type { OwnershipEffect } from '../ownership.ts';

/**
 * An input. `attempt` and `sentAt` come from the request's effect. Responses to earlier attempts are ignored.
 */
export type ClassicInput =
  | { readonly type: 'start'; readonly topics: readonly string[] }
  | { readonly type: 'subscribe'; readonly topics: readonly string[] }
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
  /** A request or the topic lookup failed. */
  | { readonly type: 'failed'; readonly attempt: number; readonly error: KafkaError }
  | { readonly type: 'heartbeat failed'; readonly error: KafkaError }
  /** The result of `find topics`. Topics that do not exist are omitted. */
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
  /** `notify` says whether to send LeaveGroup. */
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
      /** Runs a custom assignor, which may be asynchronous, on the topics that were found. */
      readonly assignAsync: (topics: GroupTopics) => Promise<GroupAssignment | undefined>;
    }
  /** As the leader, watch `topics` for partition changes. An empty list stops watching. */
  | { readonly type: 'watch topics'; readonly attempt: number; readonly topics: readonly string[] }
  | { readonly type: 'coordinator moved' }
  | { readonly type: 'state'; readonly state: MembershipState };
