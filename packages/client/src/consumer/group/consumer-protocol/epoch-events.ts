// The inputs and effects of the KIP-848 member state machine.

import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/generated/consumer-group-heartbeat.ts';

import type { KafkaError } from '../../../errors/kafka-error.ts';
import type { MembershipState } from '../../membership.ts';
import type { OwnershipEffect } from '../ownership.ts';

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
  /** New metadata may resolve topic ids to names. */
  | { readonly type: 'metadata' }
  /** A commit by this member was rejected with a membership error. */
  | {
      readonly type: 'commit rejected';
      readonly errorCode: number;
      readonly memberId: string;
      readonly generation: number;
    }
  /** `notify` says whether to send the leave heartbeat. */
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
