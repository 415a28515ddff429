// Sends a source's records without a transaction.
//
// Invariant: with `reject`, an invalid record fails no other record, even if they share a batch.

import type { KafkaError, Producer, StoredRecord } from '@moldau/client';
import { isCausedByAnotherRecord } from '@moldau/client/service';
import { MoldauError } from '@moldau/primitives';
import type { SourceRecord } from '../api/source-api.ts';
import type { Conversion } from '../runtime/conversion.ts';
import { rejectControlTopic } from './control-topics.ts';
import type { DeletedTopics } from './deleted-topics.ts';
import { classifyRecordError, type SerializedRecord, serializeRecord } from './source-record.ts';

export interface SendOptions {
  readonly producer: () => Producer;
  readonly defaultTopic: string | undefined;
  readonly internalTopics: readonly string[];
  readonly conversion: Conversion;
  /** Set if a client waits for each send. Other sources wait for a deleted topic, to avoid duplicates. */
  readonly deletedTopics: DeletedTopics | undefined;
  readonly onStored: (topic: string) => void;
}

interface Output {
  readonly record: SourceRecord;
  readonly serialized: SerializedRecord;
}

export type RejectSourceRecord = (record: SourceRecord, error: Error) => void;

/** See `SourceContext.sendMany`. For a single record, it returns where that was stored. */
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
  if (outputs.length === 0) return undefined;
  const topics = outputs.map(({ serialized }) => serialized.topic);
  const send = () => produce(options, outputs, reject);
  return await (options.deletedTopics?.watch(topics, send) ?? send());
}

/** Settles once every record has a result. It counts them, which is cheaper than Promise.allSettled(). */
function produce(
  { producer, onStored }: SendOptions,
  outputs: readonly Output[],
  reject: RejectSourceRecord | undefined,
): Promise<StoredRecord | undefined> {
  const result = Promise.withResolvers<StoredRecord | undefined>();
  let pending = outputs.length;
  let failure: Error | undefined;
  const settle = (stored?: StoredRecord): void => {
    if (--pending > 0) return;
    if (failure === undefined) result.resolve(stored);
    else result.reject(failure);
  };
  const send = (output: Output): void => {
    const { topic, record } = output.serialized;
    producer()
      .send(topic, record)
      .then(
        (stored) => {
          onStored(topic);
          settle(stored);
        },
        (error: KafkaError) => {
          try {
            if (reject === undefined || classifyRecordError(error) === undefined) failure ??= error;
            else if (isCausedByAnotherRecord(error)) return send(output);
            else reject(output.record, error);
          } catch (thrown) {
            // Unhandled, an error of the connector's callback would end the process.
            failure ??= thrown as Error;
          }
          settle();
        },
      );
  };
  for (const output of outputs) send(output);
  return result.promise;
}
