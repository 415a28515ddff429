// Reads transaction markers from control batches.
import { CompressionError } from '@moldau/protocol/compression/codec.ts';
import { batchProducerEpoch, batchProducerId } from '@moldau/protocol/records/batch-header.ts';
import { readEndTransactionMarker } from '@moldau/protocol/records/control-record.ts';
import { RecordError } from '@moldau/protocol/records/record-error.ts';
import { openBatch } from '@moldau/protocol/records/record-reader.ts';

export interface LoggedMarker {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
  readonly committed: boolean;
}

/**
 * Returns the marker in the control batch at `at`. Returns undefined if compaction has removed the marker
 * record, or if the batch holds another type of control record.
 */
export function readMarker(bytes: Uint8Array, at: number): LoggedMarker | undefined {
  try {
    const cursor = openBatch(bytes, at);
    if (!cursor.next()) return undefined;
    const marker = readEndTransactionMarker(cursor.key, cursor.value);
    if (marker === undefined) return undefined;
    return {
      producerId: batchProducerId(bytes, at),
      producerEpoch: batchProducerEpoch(bytes, at),
      coordinatorEpoch: marker.coordinatorEpoch,
      committed: marker.type === 'commit',
    };
  } catch (error) {
    // The checksum is valid but the marker is unreadable. Leave the transaction open, so that its records are
    // never treated as committed.
    if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
    return undefined;
  }
}
