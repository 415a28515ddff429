// The records that `run()` schedules. A record that failed deserialization keeps its position among the other
// records.

import type { ConsumerRecord } from '../../record.ts';
import type { RawRecord, RecordSource, SkippedRecord } from '../record-source.ts';
import type { RecordTraits } from './task-scheduler.ts';

/** A record that failed deserialization. */
export class UndecodableRecord {
  readonly raw: RawRecord;
  readonly error: unknown;

  constructor(skipped: SkippedRecord, error: unknown) {
    this.raw = skipped.record;
    this.error = error;
  }

  get offset(): number {
    return this.raw.offset;
  }

  get key(): unknown {
    return this.raw.key;
  }
}

export type RunRecord<R> = R | UndecodableRecord;

/** Estimated memory of a record apart from its key and value. */
const RECORD_OVERHEAD = 200;
/** Estimated memory of a deserialized object, whose size is unknown. */
const OBJECT_ESTIMATE = 500;

/**
 * Returns the accessors through which the scheduler reads a record's offset, size and queue. With order
 * `key`, the queue is chosen by the raw key bytes, not by the deserialized key.
 */
export function runRecordTraits<R extends ConsumerRecord>(
  source: RecordSource<R>,
): RecordTraits<RunRecord<R>> {
  return {
    offset: (record) => record.offset,
    queueId: (record) => {
      const { key } = record instanceof UndecodableRecord ? record.raw : source.raw(record);
      if (key === null) return '';
      return `:${Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1')}`;
    },
    bytes: (record) => {
      const { key, value } = record instanceof UndecodableRecord ? record.raw : record;
      return RECORD_OVERHEAD + estimateBytes(key) + estimateBytes(value);
    },
  };
}

function estimateBytes(part: unknown): number {
  if (part instanceof Uint8Array) return part.length;
  if (typeof part === 'string') return part.length;
  return typeof part === 'object' && part !== null ? OBJECT_ESTIMATE : 8;
}

/** Returns the record fields for diagnostics events. */
export function diagnosticFields(
  record: ConsumerRecord | UndecodableRecord,
): Pick<ConsumerRecord, 'topic' | 'partition' | 'offset' | 'key' | 'headers'> {
  const { topic, partition, offset, key, headers } =
    record instanceof UndecodableRecord ? record.raw : record;
  return { topic, partition, offset, key, headers };
}
