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

export function readSequencedBatch(bytes: Uint8Array, position: number): SequencedBatch {
  return {
    producerId: batchProducerId(bytes, position),
    producerEpoch: batchProducerEpoch(bytes, position),
    baseSequence: batchBaseSequence(bytes, position),
    lastOffsetDelta: batchLastOffsetDelta(bytes, position),
    transactional: batchIsTransactional(bytes, position),
  };
}
