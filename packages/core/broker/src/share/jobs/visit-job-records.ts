// Reads the records of a `Q.ids` topic. Unlike the topic of a coordinator, it has the batches of clients, in
// which a few bytes can expand to 100 MB.
//
// Invariant: one batch is decompressed at a time, and neither that nor its records block the event loop.
import type { CooperativeScheduler } from '@moldau/primitives';
import {
  batchCodecId,
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchPositions,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
} from '@moldau/protocol/records';
import type { Decompressor } from '../../resources/decompressor.ts';

/** No valid id or token has a longer key. */
const MAX_KEY_BYTES = 2048;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export interface ReadResources {
  readonly scheduler: Pick<CooperativeScheduler, 'yieldIfNeeded'>;
  readonly decompression: Decompressor;
}

export interface JobLogRecord {
  readonly key: string;
  readonly value: Uint8Array | null;
  readonly offset: number;
  readonly timestamp: number;
  /** Undefined outside a transaction. */
  readonly producerId: number | undefined;
}

/** Resolves to the offset of the record at which `visit` has stopped, or else to that after the batches. */
export async function visitJobRecords(
  resources: ReadResources,
  buffers: readonly Uint8Array[],
  from: number,
  visit: (record: JobLogRecord) => 'continue' | 'stop',
): Promise<number> {
  const visitBatch = async (batch: Uint8Array, records: Uint8Array): Promise<number | undefined> => {
    const producerId = batchIsTransactional(batch, 0) ? batchProducerId(batch, 0) : undefined;
    const cursor = new RecordCursor(batch, 0, records, 0, records.length);
    while (cursor.next()) {
      const yielded = resources.scheduler.yieldIfNeeded(resources);
      if (yielded !== undefined) await yielded;
      const { key, value, offset, timestamp } = cursor;
      if (offset < from || key === null || key.length > MAX_KEY_BYTES) continue;
      if (visit({ key: decoder.decode(key), value, offset, timestamp, producerId }) === 'stop') return offset;
    }
    return undefined;
  };
  let next = from;
  for (const buffer of buffers)
    for (const at of batchPositions(buffer)) {
      next = batchNextOffset(buffer, at);
      if (batchIsControl(buffer, at) || batchRecordCount(buffer, at) === 0) continue;
      const batch = buffer.subarray(at, at + batchSizeInBytes(buffer, at));
      const body = { codec: batchCodecId(batch, 0), bytes: batch.subarray(RECORD_BATCH_OVERHEAD) };
      const stoppedAt = await resources.decompression.withDecompressed(body, resources, (records) =>
        visitBatch(batch, records),
      );
      if (stoppedAt !== undefined) return stoppedAt;
    }
  return next;
}
