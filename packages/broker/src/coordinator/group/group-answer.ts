// Results of JoinGroup and SyncGroup, before conversion to wire responses. Omitted fields take their
// defaults.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';

export interface JoinedMember {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly metadata: Uint8Array;
}

export interface JoinGroupResult {
  readonly error?: ErrorName;
  /** Empty if the client has no valid member ID. */
  readonly memberId: string;
  readonly generationId?: number;
  readonly protocolType?: string | null;
  readonly protocolName?: string | null;
  readonly leader?: string;
  /** If true, the leader must not compute a new assignment (KIP-814). */
  readonly skipAssignment?: boolean;
  /** All members and their protocol metadata. Sent only to the leader. */
  readonly members?: readonly JoinedMember[];
}

export interface SyncGroupResult {
  readonly error?: ErrorName;
  readonly protocolType?: string | null;
  readonly protocolName?: string | null;
  readonly assignment?: Uint8Array;
}
