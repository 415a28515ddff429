// Converts consumed records to sink records by applying the converters and then the transforms.
//
// Invariants: a record that cannot be converted is rejected individually, together with the stage that
// rejected it.

import type { ConsumerRecord } from '@moldau/client';
import type { RawRecord } from '@moldau/client/consumer/record-source.ts';
import { ConnectorFailure, RetriableError, type SinkRecord } from '../connector.ts';
import type { Converter } from '../converters/converter.ts';
import { HeaderList } from '../data/header-list.ts';
import type { Data } from '../data/schema.ts';
import type { Conversion } from '../plan-conversion.ts';
import type { Transform } from '../transforms/transform.ts';
import type { Refused } from './dead-letters.ts';
import type { Converted } from './partition-lane.ts';

export type RawConsumerRecord = ConsumerRecord<string, Uint8Array | null, Uint8Array | null>;

const NOTHING: Data = { schema: undefined, value: null };

/**
 * Converts the records from offset `from` on. As in Kafka Connect, any other error of a converter or
 * transform rejects the record.
 *
 * @throws RetriableError or ConnectorFailure, for example from a schema registry
 */
export async function readRecords(
  records: readonly RawConsumerRecord[],
  from: number,
  { key: keys, value: values, transform }: Conversion,
  raw: (record: RawConsumerRecord) => RawRecord,
): Promise<Converted> {
  const converted: SinkRecord[] = [];
  const refused: Refused[] = [];
  for (const record of records) {
    if (record.offset < from) continue;
    let stage: Refused['stage'] = 'KEY_CONVERTER';
    try {
      // Most converters are synchronous, so await only if one returns a promise.
      const readKey = read(keys, record.key, record.topic);
      const key = readKey instanceof Promise ? await readKey : readKey;
      stage = 'VALUE_CONVERTER';
      const readValue = read(values, record.value, record.topic);
      const value = readValue instanceof Promise ? await readValue : readValue;
      stage = 'TRANSFORMATION';
      const made =
        transform === undefined ? sinkRecord(record, key, value) : transformed(record, key, value, transform);
      if (made !== undefined) converted.push(made);
    } catch (why) {
      if (why instanceof RetriableError || why instanceof ConnectorFailure) throw why;
      refused.push({ record: raw(record), why, stage });
    }
  }
  return { records: converted, refused };
}

function read(
  converter: Converter | undefined,
  bytes: Uint8Array | null,
  topic: string,
): Data | Promise<Data> {
  if (bytes === null) return NOTHING;
  return converter === undefined ? { schema: undefined, value: bytes } : converter.read(bytes, topic);
}

function sinkRecord(
  {
    topic,
    partition,
    offset,
    timestamp,
    headers,
  }: Pick<SinkRecord, 'topic' | 'partition' | 'offset' | 'timestamp' | 'headers'>,
  key: Data,
  value: Data,
): SinkRecord {
  return {
    topic,
    partition,
    offset,
    timestamp,
    headers,
    key: key.value,
    value: value.value,
    keySchema: key.schema,
    valueSchema: value.schema,
  };
}

function transformed(
  record: RawConsumerRecord,
  key: Data,
  value: Data,
  transform: Transform,
): SinkRecord | undefined {
  const { topic, partition, offset, timestamp } = record;
  const headers = [...record.headers];
  const made = transform({
    topic,
    partition,
    offset,
    timestamp: timestamp < 0 ? undefined : timestamp,
    key,
    value,
    headers,
  });
  if (made === undefined) return undefined;
  const same = made.headers === headers;
  const result = sinkRecord(
    { ...record, topic: made.topic, headers: same ? record.headers : new HeaderList(made.headers) },
    made.key,
    made.value,
  );
  return made.topic === topic ? result : { ...result, originalTopic: topic };
}
