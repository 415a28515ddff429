// A handle to an assigned partition that is valid until the next seek, reset or revocation.
//
//   assigned ──> OwnedPosition ──seek, rewind, truncation, topic recreated──> new OwnedPosition ──> revoked
//
// Processors hold this handle instead of the partition, and calls with an invalidated handle are ignored.
// Otherwise a slow handler from before a seek could commit offsets and skip the replay that the seek
// requested.

import { KafkaError } from '../errors/kafka-error.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import type { OwnedPartition } from './record-source.ts';

export class OwnedPosition implements OwnedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly assigned: AssignedPartition;
  /** Whether any record was delivered through this handle. */
  hasDelivered = false;
  readonly #controller = new AbortController();

  constructor(assigned: AssignedPartition) {
    this.topic = assigned.topic;
    this.partition = assigned.partition;
    this.assigned = assigned;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Whether this handle is still current. */
  get valid(): boolean {
    return !this.#controller.signal.aborted;
  }

  invalidate(reason: KafkaError): void {
    this.#controller.abort(reason);
  }
}

/**
 * For an invalidated handle, returns true if the cause was a position change and false if it was a
 * revocation.
 */
export function hasMoved({ signal }: OwnedPartition): boolean {
  return signal.reason instanceof KafkaError && signal.reason.code === 'POSITION_MOVED';
}
