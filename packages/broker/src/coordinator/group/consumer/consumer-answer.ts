// The result types of consumer, share and streams group heartbeats. These APIs return a message with each
// error.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { OwnedPartitions } from './member-partitions.ts';

export interface Refusal {
  readonly error: ErrorName;
  readonly message: string;
}

export type HeartbeatAnswer =
  | Refusal
  | {
      readonly memberId: string;
      readonly memberEpoch: number;
      readonly heartbeatIntervalMs: number;
      /** The member's new assignment, or undefined if it is unchanged. */
      readonly assigned: OwnedPartitions | undefined;
    };

export const refused = (error: ErrorName, message: string): Refusal => ({ error, message });

export const isRefusal = (answer: object): answer is Refusal => 'error' in answer;
