// Computes a consumer's status. The first matching condition wins:
// - closed, failed or not started;
// - no broker is reachable;
// - the group is stalled, joining or rebalancing;
// - a handler or rebalance listener is stuck;
// - commits or topic lookups fail;
// - a partition cannot be fetched, or is blocked by a failing serde load, a long transaction or a renewal;
// - otherwise, running.

import { failedStatus, type Status } from '../diagnostics/status.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import type { MembershipState } from './membership.ts';

export interface StatusInputs {
  readonly started: boolean;
  readonly closed: boolean;
  readonly failure: unknown;
  /** The connection error if no broker is reachable. */
  readonly unreachable: KafkaError | undefined;
  readonly membership: MembershipState | undefined;
  /** Describes a stuck handler, `for await` loop or `exactlyOnce()` transaction. */
  readonly stuckHandler: string | undefined;
  /** Describes a stuck rebalance listener. */
  readonly stuckListener: string | undefined;
  /** The error of the last auto-commit, if it failed. */
  readonly commitError: KafkaError | undefined;
  /** The error of the last topic lookup, if it failed. */
  readonly topicLookupError: KafkaError | undefined;
  readonly partitions: Iterable<AssignedPartition>;
  /** Monotonic time, in ms. */
  readonly now: number;
}

/** How long the application may process one record or batch before the status is `stalled`, in ms. */
export const SLOW_PROCESSING_MS = 300_000;
/**
 * The number of consecutive failures after which a partition counts as stalled. A partition whose last error
 * is TIMED_OUT counts as stalled immediately.
 */
const STALL_THRESHOLD = 3;
/**
 * How long an open transaction must block a partition before the status becomes `stalled`. This equals the
 * Java producer's default transaction timeout.
 */
const LONG_TRANSACTION_MS = 60_000;
/** How long a renewal must hold back records before the status becomes `stalled`, in ms. */
const SLOW_RENEWAL_MS = 2_000;

export function consumerStatus(inputs: StatusInputs): Status {
  if (inputs.closed) return { state: 'closed' };
  if (inputs.failure !== undefined) return failedStatus(inputs.failure);
  if (!inputs.started) return { state: 'idle' };
  const { membership, unreachable } = inputs;
  if (membership?.state === 'failed') return failedStatus(membership.error);
  if (unreachable !== undefined) {
    return {
      state: 'stalled',
      reason: `no broker can be reached: ${unreachable.message}`,
      error: unreachable,
    };
  }
  if (membership?.state === 'stalled') return membership;
  if (membership?.state === 'joining') return { state: 'starting' };
  if (membership?.state === 'rebalancing') return { state: 'rebalancing' };
  if (inputs.stuckHandler !== undefined) return { state: 'stalled', reason: inputs.stuckHandler };
  if (inputs.stuckListener !== undefined) return { state: 'stalled', reason: inputs.stuckListener };
  if (inputs.commitError !== undefined) {
    return {
      state: 'stalled',
      reason: `commits are failing: ${inputs.commitError.message}`,
      error: inputs.commitError,
    };
  }
  if (inputs.topicLookupError !== undefined) {
    return {
      state: 'stalled',
      reason: `topic lookups are failing: ${inputs.topicLookupError.message}`,
      error: inputs.topicLookupError,
    };
  }
  for (const partition of inputs.partitions) {
    const { topic, partition: number, failures, lastError } = partition;
    if (lastError !== undefined && (failures >= STALL_THRESHOLD || lastError.code === 'TIMED_OUT'))
      return { state: 'stalled', reason: `${topic}-${number}: ${lastError.message}`, error: lastError };
    const { serdeError } = partition.buffer;
    if (serdeError !== undefined) return { state: 'stalled', reason: serdeError.message, error: serdeError };
    if (
      partition.buffer.readable &&
      inputs.now - (partition.renewal?.heldSince ?? Infinity) > SLOW_RENEWAL_MS
    ) {
      const reason = `${topic}-${number}: records wait until the coordinator responds to an offset commit`;
      return { state: 'stalled', reason };
    }
    if (isBlockedByTransaction(partition, inputs.now)) {
      const reason =
        `${topic}-${number}: a transaction has been open for more than ${LONG_TRANSACTION_MS / 1000} s ` +
        `and blocks the records from offset ${partition.lastStableOffset}`;
      return { state: 'stalled', reason };
    }
  }
  return { state: 'running' };
}

function isBlockedByTransaction(
  { blockedByTransactionSince, position, lastStableOffset }: AssignedPartition,
  now: number,
): boolean {
  return (
    blockedByTransactionSince !== undefined &&
    position >= lastStableOffset &&
    now - blockedByTransactionSince > LONG_TRANSACTION_MS
  );
}
