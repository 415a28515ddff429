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
  openBatch,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
} from '@moldau/protocol/records';
import type { Decompressor } from '../../resources/decompressor.ts';

/** No valid id or token has a longer key. */
const MAX_KEY_BYTES = 2048;
/** After this much work, it yields if its time slice has ended. */
const BYTES_PER_CHECK = 16 * 1024;
/**
 * Records that are only indexed run for about 5 ms between two checks. Their queue waits for them, and with
 * shorter steps, a busy broker would give them only a small part of its time.
 */
const INDEXED_WEIGHT = 1 / 64;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export interface ReadResources {
  readonly scheduler: Pick<CooperativeScheduler, 'yieldIfNeeded'>;
  readonly decompression: Decompressor;
}

/**
 * Receives a record that has a key. `producerId` is undefined outside a transaction. It returns `indexed` to
 * continue after a record that it has not decoded.
 */
export type JobRecordVisitor = (
  record: RecordCursor,
  producerId: number | undefined,
) => 'indexed' | 'continue' | 'stop';

type StoppedAt = number | undefined;

/** Resolves to the offset of the record at which `visit` has stopped, or else to that after the batches. */
export async function visitJobRecords(
  resources: ReadResources,
  buffers: readonly Uint8Array[],
  from: number,
  visit: JobRecordVisitor,
): Promise<number> {
  let uncheckedBytes = BYTES_PER_CHECK;
  // Most batches are small, and a promise for each would take longer than its records.
  const visitBatch = (
    cursor: RecordCursor,
    producerId: number | undefined,
  ): StoppedAt | Promise<StoppedAt> => {
    while (uncheckedBytes < BYTES_PER_CHECK) {
      if (!cursor.next()) return undefined;
      const result = cursor.offset >= from && cursor.readKey(hasValidSize) && visit(cursor, producerId);
      if (result === 'stop') return cursor.offset;
      uncheckedBytes += cursor.sizeInBytes * (result === 'indexed' ? INDEXED_WEIGHT : 1);
    }
    uncheckedBytes = 0;
    const yielded = resources.scheduler.yieldIfNeeded(resources);
    return Promise.resolve(yielded).then(() => visitBatch(cursor, producerId));
  };
  const decompressBatch = (buffer: Uint8Array, at: number, producerId: number | undefined) => {
    const bytes = buffer.subarray(at + RECORD_BATCH_OVERHEAD, at + batchSizeInBytes(buffer, at));
    return resources.decompression.withDecompressed(
      { codec: batchCodecId(buffer, at), bytes },
      resources,
      (records) => visitBatch(new RecordCursor(buffer, at, records, 0, records.length), producerId),
    );
  };
  let next = from;
  for (const buffer of buffers)
    for (const at of batchPositions(buffer)) {
      next = batchNextOffset(buffer, at);
      if (batchIsControl(buffer, at) || batchRecordCount(buffer, at) === 0) continue;
      const producerId = batchIsTransactional(buffer, at) ? batchProducerId(buffer, at) : undefined;
      const visited =
        batchCodecId(buffer, at) === 0
          ? visitBatch(openBatch(buffer, at), producerId)
          : decompressBatch(buffer, at, producerId);
      const stoppedAt = visited instanceof Promise ? await visited : visited;
      if (stoppedAt !== undefined) return stoppedAt;
    }
  return next;
}

/** Returns the key of a record that has one. */
export function decodeKey({ key }: RecordCursor): string {
  return decoder.decode(key!);
}

function hasValidSize(_bytes: Uint8Array, _at: number, size: number): boolean {
  return size >= 0 && size <= MAX_KEY_BYTES;
}
