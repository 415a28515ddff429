// Splits a batch that is too large for its topic into batches of half its size.
//
// Invariants: the parts keep the record order and take over all callers. An oversized record gets its own
// part.

import { openBatch, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records/index.ts';
import { readRecordHeaders } from '@moldau/protocol/records/record-headers.ts';

import { ProducerBatch } from './producer-batch.ts';
import { maxRecordSize } from './record-batch-buffer.ts';

/** Splits a batch of at least two records into two or more parts. Their buffers do not come from the pool. */
export function splitBatch(batch: ProducerBatch): ProducerBatch[] {
  const size = Math.ceil(batch.records.end / 2);
  const parts: ProducerBatch[] = [];
  const cursor = openBatch(batch.payload!);
  let part: ProducerBatch | undefined;
  /** Set if the part holds an oversized record. Adding more would keep the parts from ever shrinking. */
  let full = false;
  let first = 0;
  let index = 0;
  const finish = (): void => {
    if (part === undefined) return;
    batch.transferCallers(part, first, part.count);
    first = index;
  };
  while (cursor.next()) {
    const { key, value, timestamp } = cursor;
    const headers =
      cursor.headerCount === 0 ? undefined : readRecordHeaders(cursor.headerBytes, cursor.headerCount);
    if (part === undefined || full || !part.append(timestamp, key, value, headers)) {
      finish();
      const minSize = RECORD_BATCH_OVERHEAD + maxRecordSize(key, value, headers);
      full = minSize > size;
      const bytes = new Uint8Array(Math.max(size, minSize));
      part = new ProducerBatch(batch.topic, batch.partition, bytes, batch.createdAt, batch.deadline);
      part.closed = true;
      parts.push(part);
      part.append(timestamp, key, value, headers);
    }
    index++;
  }
  finish();
  return parts;
}
