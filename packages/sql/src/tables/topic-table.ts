// A topic as a table, with one row for each committed record.

import { ChunkBuilder } from '../columns/chunk-builder.ts';
import { NoticeLog } from '../columns/notice-log.ts';
import { QueryError } from '../query-error.ts';
import { inspectTopic } from './inspect-topic.ts';
import { countOffsets, readRecords, type TopicRecord } from './read-records.ts';
import { recordColumns } from './record-columns.ts';
import type { RecordDecoder } from './record-decoder.ts';
import type { RowChunk, ScanRequest, Table, TableContext, TableReference } from './table.ts';

/** It can also convert given records, for a table that has only some of them. */
export interface TopicTable extends Table {
  readonly keys: RecordDecoder;
  toChunks(records: readonly TopicRecord[], request: ScanRequest): AsyncIterable<RowChunk>;
}

export async function openTopicTable(reference: TableReference, context: TableContext): Promise<TopicTable> {
  const { kind, options } = reference;
  const [topic, ...others] = reference.arguments;
  if (topic === undefined || others.length > 0)
    throw new QueryError('INVALID_QUERY', `${kind}() takes the name of one topic, as in ${kind}(clicks).`);
  const { ranges, keys, values, inference } = await inspectTopic(topic, options, context);
  const notices = new NoticeLog(topic);
  const builder = new ChunkBuilder<TopicRecord>({
    inference,
    notices,
    metadata: recordColumns(keys),
    getValue: (record, fields) => values.decode(record, fields),
    remedies: {
      undecodable: `To see the bytes, query ${kind}('${topic}', format := 'bytes', key_format := 'bytes').`,
      ...(options.sample === undefined && {
        misfit: `To infer the columns from all records, query ${kind}('${topic}', sample := 'all'). The column _value has the whole value as JSON.`,
      }),
    },
  });
  const { columns } = builder;
  const needs = (request: ScanRequest, ...names: string[]): boolean =>
    request.columns.some((index) => names.includes(columns[index]!.name));
  async function* toChunks(records: readonly TopicRecord[], request: ScanRequest): AsyncGenerator<RowChunk> {
    if (needs(request, '_key')) await keys.prepare(records);
    if (builder.needsValues(request)) await values.prepare(records);
    yield* builder.toChunks(records, request);
  }
  return {
    columns,
    estimatedRows: countOffsets(ranges),
    notices: () => notices.list(),
    keys,
    toChunks,
    async *scan(request) {
      const valuesOnly = !needs(request, '_key', '_headers', '_header_list');
      for await (const records of readRecords({
        context,
        topic,
        ranges,
        notices,
        bounds: request.bounds,
        valuesOnly,
      }))
        yield* toChunks(records, request);
    },
  };
}
