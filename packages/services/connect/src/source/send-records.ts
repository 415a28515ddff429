// Sends a source's records without a transaction.
//
// Invariant: with `reject`, an invalid record fails no other record, even if they share a batch.

import type { KafkaError, Producer, StoredRecord } from '@moldau/client';
import { isCausedByAnotherRecord } from '@moldau/client/service';
import { MoldauError } from '@moldau/primitives';
import type { SourceRecord } from '../api/source-api.ts';
import type { Conversion } from '../runtime/conversion.ts';
import { rejectControlTopic } from './control-topics.ts';
import { classifyRecordError, type SerializedRecord, serializeRecord } from './source-record.ts';

export interface SendOptions {
  readonly producer: () => Producer;
  readonly defaultTopic: string | undefined;
  readonly internalTopics: readonly string[];
  readonly conversion: Conversion;
  readonly onStored: (topic: string) => void;
}

interface Output {
  readonly record: SourceRecord;
  readonly serialized: SerializedRecord;
}

export type RejectSourceRecord = (record: SourceRecord, error: Error) => void;

/** See `SourceContext.sendMany`. Returns the record that was acknowledged last, if there is one. */
export async function sendRecords(
  options: SendOptions,
  records: readonly SourceRecord[],
  reject?: RejectSourceRecord,
): Promise<StoredRecord | undefined> {
  const outputs: Output[] = [];
  for (const record of records) {
    if (record.fallback !== undefined)
      throw new MoldauError(
        'INVALID_ARGUMENT',
        'A record with a fallback needs a transaction. Use transactions().',
      );
    try {
      const pending = serializeRecord(record, options.defaultTopic, options.conversion);
      const serialized = pending instanceof Promise ? await pending : pending;
      if (serialized === undefined) continue;
      rejectControlTopic(serialized.topic, options.internalTopics);
      outputs.push({ record, serialized });
    } catch (error) {
      if (reject === undefined || classifyRecordError(error) === undefined) throw error;
      reject(record, error as Error);
    }
  }
  let last: StoredRecord | undefined;
  const failures: unknown[] = [];
  for (let unsent = outputs; unsent.length > 0;) {
    const sent = unsent;
    const results = await Promise.allSettled(
      sent.map(({ serialized }) => options.producer().send(serialized.topic, serialized.record)),
    );
    unsent = [];
    for (const [index, result] of results.entries()) {
      const output = sent[index]!;
      if (result.status === 'fulfilled') {
        last = result.value;
        options.onStored(output.serialized.topic);
      } else if (reject === undefined || classifyRecordError(result.reason) === undefined)
        failures.push(result.reason);
      else if (isCausedByAnotherRecord(result.reason as KafkaError)) unsent.push(output);
      else reject(output.record, result.reason as Error);
    }
    if (failures.length > 0) throw failures[0];
  }
  return last;
}
