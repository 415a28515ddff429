import type { ReplyId } from '../coordinator-shard.ts';

/** A protocol that a member supports. The metadata is opaque to the coordinator. */
export interface MemberProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

export interface ClassicMember {
  readonly memberId: string;
  /** The instance ID of a static member (KIP-345), or null for a dynamic member. */
  readonly groupInstanceId: string | null;
  readonly clientId: string;
  /** In Kafka's format, for example `/127.0.0.1`. */
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  readonly sessionTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
  readonly assignment: Uint8Array;
  /**
   * True until the member completes its first join phase. A new member cannot send heartbeats yet, so its
   * session can expire even while its JoinGroup is pending.
   */
  readonly isNew: boolean;
  /** The pending JoinGroup request, which waits for the join phase to complete. */
  readonly awaitingJoin: ReplyId | undefined;
  /** The pending SyncGroup request, which waits for the leader's assignment. */
  readonly awaitingSync: ReplyId | undefined;
}
