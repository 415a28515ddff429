import {
  batchBaseSequence,
  batchIsTransactional,
  batchLastOffsetDelta,
  batchProducerEpoch,
  batchProducerId,
} from '@moldau/protocol/records/batch-header.ts';

/** The producer fields of a batch header. */
export interface SequencedBatch {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** -1 for a coordinator's batch of transactional offsets, of which only the epoch is checked. */
  readonly baseSequence: number;
  readonly lastOffsetDelta: number;
  readonly transactional: boolean;
}

export function sequencedBatch(bytes: Uint8Array, at: number): SequencedBatch {
  return {
    producerId: batchProducerId(bytes, at),
    producerEpoch: batchProducerEpoch(bytes, at),
    baseSequence: batchBaseSequence(bytes, at),
    lastOffsetDelta: batchLastOffsetDelta(bytes, at),
    transactional: batchIsTransactional(bytes, at),
  };
}
