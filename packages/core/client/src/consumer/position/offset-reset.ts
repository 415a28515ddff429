// Reports that the consumer moved a partition's position on its own, which can skip or repeat records.
//
// Invariants: a reset that loses a known position is never silent. It is logged as a warning,
// unless the application passes `onOffsetReset`.

import { offsetResetChannel, type OffsetResetMessage } from '../../diagnostics/channels.ts';
import type { Logger } from '../../diagnostics/logger.ts';
import type { AssignedPartition, ResetCause } from '../assigned-partition.ts';

export interface ResetReporter {
  readonly clientId: string;
  readonly group: string | undefined;
  readonly listener: ((reset: OffsetResetMessage) => void) | undefined;
  readonly logger: Logger;
}

/** @throws the error of the listener */
export function reportOffsetReset(
  { topic, partition, position: offset, deliveredEnd }: AssignedPartition,
  cause: ResetCause,
  { clientId, group, listener, logger }: ResetReporter,
): void {
  const owner = group === undefined ? '' : ` of group ${group}`;
  const message = `the consumer${owner} reads ${topic}-${partition} from offset ${offset}, ${describe(cause, offset)}`;
  const reset = { clientId, group, topic, partition, ...cause, offset, message };
  if (offsetResetChannel.hasSubscribers) offsetResetChannel.publish(reset);
  if (listener !== undefined) return listener(reset);
  // Every new group starts without offsets. A reader without a group often starts at a guessed offset.
  const isRoutine =
    cause.reason === 'no-committed-offset' ||
    (cause.reason === 'out-of-range' && group === undefined && deliveredEnd < 0);
  if (!isRoutine) logger.warn({ event: 'consumer.offset_reset', reason: message }, 'offset was reset');
}

function describe({ reason, previousOffset = -1 }: ResetCause, offset: number): string {
  switch (reason) {
    case 'no-committed-offset':
      return 'because the group or the partition is new, or the committed offset has expired';
    case 'topic-recreated':
      return 'because the topic was recreated. Unread records of the old topic are lost';
    case 'log-truncated':
      return `because the log was truncated before offset ${previousOffset}. Records may be lost or repeated`;
    default:
      return offset > previousOffset
        ? `because offsets ${previousOffset} to ${offset - 1} were deleted before they were read`
        : `because offset ${previousOffset} is after the log end. Records may be lost or repeated`;
  }
}
