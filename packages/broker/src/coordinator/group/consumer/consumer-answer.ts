// The result types of consumer, share and streams group heartbeats. These APIs return a message with each
// error.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { OwnedPartitions } from './member-partitions.ts';

export interface GroupError {
  readonly error: ErrorName;
  readonly message: string;
}

export type HeartbeatResult =
  | GroupError
  | {
      readonly memberId: string;
      readonly memberEpoch: number;
      readonly heartbeatIntervalMs: number;
      /** The member's new assignment, or undefined if it is unchanged. */
      readonly assigned: OwnedPartitions | undefined;
    };

export const groupError = (error: ErrorName, message: string): GroupError => ({ error, message });

export const isGroupError = (result: object): result is GroupError => 'error' in result;
