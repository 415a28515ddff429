import { KafkaError } from '../errors/kafka-error.ts';
import type { RawRecord } from './record-source.ts';

/**
 * Thrown when a record's key or value cannot be deserialized. Its code is DESERIALIZATION_FAILED, and `cause`
 * is the serde's error. It carries the raw record, which can be skipped or sent to a dead-letter topic.
 */
export class DeserializationError extends KafkaError {
  override readonly name: string = 'DeserializationError';
  /** The record, with its key and value as bytes. */
  readonly record: RawRecord;

  constructor(part: 'key' | 'value', serde: string, record: RawRecord, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super('DESERIALIZATION_FAILED', {
      message: `cannot deserialize the ${part} as ${serde}: ${reason}`,
      topic: record.topic,
      partition: record.partition,
      offset: record.offset,
      hint: 'Skip it with onDeserializationError, or subscribe by topic name to read the raw bytes.',
      cause,
    });
    this.record = record;
  }
}
