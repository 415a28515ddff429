// Notifies a worker of a pause or a purge, so that it does not start the jobs that it has acquired ahead.
// Only the worker knows which jobs those are. It returns them after a pause, and discards them after a purge.
//
// Invariant: each recall goes into one response, and a fetch does not wait while one is pending.
import { uuidFromString } from '@moldau/protocol';
import type { PurgedPartition, ShareFetchResponse } from '@moldau/protocol/messages/share-fetch';
import { type PartitionId, partitionIdKey } from '../storage/partition-log.ts';
import { type AcknowledgedBatch, AcknowledgeType } from './delivery.ts';

type PartitionKey = Pick<PartitionId, 'topicId' | 'partition'>;

export class WorkerRecalls {
  /** Ends the wait of the session's fetch. */
  onRecall: (() => void) | undefined;
  /** `returning` lasts for the request after the one whose response had the pause. */
  #pause: 'none' | 'pending' | 'returning' = 'none';
  readonly #purged = new Map<string, PurgedPartition>();

  get isPending(): boolean {
    return this.#pause === 'pending' || this.#purged.size > 0;
  }

  pause(): void {
    this.#pause = 'pending';
    this.onRecall?.();
  }

  purge(id: PartitionKey, endOffset: number): void {
    const { topicId, partition } = id;
    this.#purged.set(partitionIdKey(id), { topicId: uuidFromString(topicId), partition, endOffset });
    this.onRecall?.();
  }

  /** Returns the fields for the next response. */
  take(): Pick<ShareFetchResponse, 'isPaused' | 'purgedPartitions'> {
    const fields = { isPaused: this.#pause === 'pending', purgedPartitions: [...this.#purged.values()] };
    this.#pause = fields.isPaused ? 'returning' : 'none';
    this.#purged.clear();
    return fields;
  }

  /** Discards the records that the worker was returning for a pause when their partition was purged. */
  discardPurged(id: PartitionKey, batches: readonly AcknowledgedBatch[]): readonly AcknowledgedBatch[] {
    if (this.#pause !== 'returning' || !this.#purged.has(partitionIdKey(id))) return batches;
    const discard = (type: number): number => (type === AcknowledgeType.RETURN ? AcknowledgeType.GAP : type);
    return batches.map((batch) => ({ ...batch, acknowledgeTypes: batch.acknowledgeTypes.map(discard) }));
  }
}
