// Keeps an index equal to a table, with `write.method: replica`. Each document is the row of a change event.
//
//     c, u, r     replace the document, or update it if the event lacks an unchanged value
//     d           delete the document
//     t           delete all documents
//
// Invariant: a truncate deletes only the documents of its own topic, and only those of earlier records.

import {
  type DataSchema,
  type FieldSchema,
  getField,
  isPlainObject,
  setField,
} from '@moldau/schemas/data/schema';
import { ConnectorFailure, RecordError, RetriableError } from '../../connector.ts';
import { readFieldTypes, restoreType } from '../../converters/field-types.ts';
import type { SinkRecord } from '../../sink/writer-api.ts';
import { type BulkOptions, formatItem, indexName, readResponse } from './bulk-request.ts';
import { requireJson, type SearchEngine } from './search-engine.ts';

export interface ReplicaIndexOptions {
  readonly engine: SearchEngine;
  readonly bulk: BulkOptions;
  /** Whether the connector reads exactly one topic. */
  readonly hasOneTopic: boolean;
  readonly countPartitions: (topic: string) => Promise<number>;
}

interface SearchResponse {
  readonly timed_out: boolean;
  readonly _shards: { readonly failed: number };
  readonly hits: { readonly hits: readonly { readonly _index: string; readonly _id: string }[] };
}

/** The default of `index.max_result_window`. */
const DELETES_PER_REQUEST = 10_000;
const STRING: DataSchema = { type: 'string', optional: true };

export class ReplicaIndex {
  readonly #options: ReplicaIndexOptions;

  constructor(options: ReplicaIndexOptions) {
    this.#options = options;
  }

  /**
   * Deletes all documents of the record's index. The index keeps its mapping and its aliases.
   *
   * @throws ConnectorFailure if that could delete the documents of other records
   */
  async truncate(record: SinkRecord, signal: AbortSignal): Promise<void> {
    const { engine, bulk } = this.#options;
    await this.#checkTruncate(record);
    const path = `/${encodeURIComponent(indexName(record, bulk))}`;
    const read = async (endpoint: string, action: string): Promise<SearchResponse> => {
      const response = await engine.send({ method: 'POST', path: `${path}/${endpoint}`, signal });
      const result = requireJson(response, action) as SearchResponse;
      if (result.timed_out || result._shards.failed > 0)
        throw new RetriableError(`Cannot ${action}: some shards have not responded.`);
      return result;
    };
    for (;;) {
      await read('_refresh?ignore_unavailable=true', 'refresh the index for a truncate');
      const { hits } = await read(
        `_search?ignore_unavailable=true&_source=false&size=${DELETES_PER_REQUEST}`,
        'list the documents for a truncate',
      );
      if (hits.hits.length === 0) return;
      const items = hits.hits.map(
        ({ _index: index, _id: id }) =>
          ({ type: 'delete', index, id, version: undefined, source: undefined }) as const,
      );
      const body = items.map(formatItem).join('');
      const response = await engine.send({ method: 'POST', path: '/_bulk', body, signal });
      for (const result of readResponse(requireJson(response, 'delete documents'), items))
        if (result.outcome !== 'stored')
          throw new ConnectorFailure(result.error.message, { cause: result.error });
    }
  }

  async #checkTruncate({ topic, originalTopic }: SinkRecord): Promise<void> {
    const { bulk, hasOneTopic, countPartitions } = this.#options;
    const mapped = bulk.indexes.get(topic);
    const isOwnIndex =
      mapped === undefined
        ? bulk.index.includes('{topic}')
        : [...bulk.indexes.values()].filter((index) => index === mapped).length === 1;
    const advice =
      'Otherwise, add t to "skipped.operations" of the source, and delete the documents yourself.';
    if (!hasOneTopic && (originalTopic !== undefined || !isOwnIndex))
      throw new ConnectorFailure(
        `A truncate event of the topic ${topic} could delete the documents of other topics. Give the topic its own index. ${advice}`,
      );
    if ((await countPartitions(originalTopic ?? topic)) > 1)
      throw new ConnectorFailure(
        `The topic ${topic} has several partitions, so its truncate event could delete later documents. Use a topic with one partition. ${advice}`,
      );
  }
}

export function isTruncate({ value }: SinkRecord): boolean {
  return isPlainObject(value) && value.op === 't' && isPlainObject(value.source);
}

/**
 * Replaces a change event with its row, or with null for a delete.
 *
 * @throws RecordError or DataError if the record is not a change event with a key
 */
export function toRowRecord(record: SinkRecord): SinkRecord {
  const { key, value, valueSchema } = record;
  if (key === null) throw new RecordError('The change event has no key. Give its table a primary key.');
  if (value === null || (isPlainObject(value) && value.op === 'd')) return { ...record, value: null };
  const after = isPlainObject(value) ? getField(value, 'after') : undefined;
  if (!isPlainObject(after))
    throw new RecordError('"write.method" is replica, but the value has no row in its field "after".');
  if (valueSchema !== undefined)
    return {
      ...record,
      value: after,
      valueSchema: valueSchema.fields?.find(({ field }) => field === 'after'),
    };
  const types = readFieldTypes(record);
  if (types === undefined) return { ...record, value: after };
  // The types keep the search engine from mapping a float as an integer, or a text as a date.
  const row: Record<string, unknown> = {};
  const fields: FieldSchema[] = [];
  for (const [field, item] of Object.entries(after)) {
    const type = types.get(field) ?? (typeof item === 'string' ? STRING : undefined);
    const data = restoreType({ schema: undefined, value: item }, type);
    setField(row, field, data.value);
    if (data.schema !== undefined) fields.push({ ...data.schema, field });
  }
  return { ...record, value: row, valueSchema: { type: 'struct', fields } };
}
