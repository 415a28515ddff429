// A topic as a table, with one row for each committed record.

import { isDeepStrictEqual } from 'node:util';
import { isPlainObject } from '@moldau/schemas/data/schema';
import { ChunkBuilder } from '../columns/chunk-builder.ts';
import { NoticeLog } from '../columns/notice-log.ts';
import { isWidening } from '../columns/widening.ts';
import { QueryError } from '../query-error.ts';
import { type InspectedTopic, inspectTopic } from './inspect-topic.ts';
import { countOffsets, readRecords, type TopicRecord } from './read-records.ts';
import { recordColumns } from './record-columns.ts';
import type { TopicDecoder } from './topic-decoder.ts';
import type { RowChunk, ScanRequest, Table, TableContext, TableReference } from './table.ts';

/** It can also convert given records, for a table that has only some of them. */
export interface TopicTable extends Table {
  readonly keys: TopicDecoder;
  readonly widen: (() => TopicTable | undefined) | undefined;
  toChunks(records: readonly TopicRecord[], request: ScanRequest): AsyncIterable<RowChunk>;
}

/** A scan adds this many misfits to the sample. */
const MAX_SAMPLED_MISFITS = 10_000;

export async function openTopicTable(reference: TableReference, context: TableContext): Promise<TopicTable> {
  const { kind, options } = reference;
  const [topic, ...others] = reference.arguments;
  if (topic === undefined || others.length > 0)
    throw new QueryError('INVALID_QUERY', `${kind}() takes the name of one topic, as in ${kind}(clicks).`);
  return createTable(reference, await inspectTopic(topic, options, context), context);
}

function createTable(
  reference: TableReference,
  inspected: InspectedTopic,
  context: TableContext,
): TopicTable {
  const { kind, options } = reference;
  const topic = reference.arguments[0]!;
  const { ranges, keys, values, inference, isSampled } = inspected;
  let misfitCount = 0;
  const notices = new NoticeLog(topic);
  const builder = new ChunkBuilder<TopicRecord>({
    inference,
    notices,
    metadata: recordColumns(keys),
    getValue: (record, fields) => values.decode(record, fields),
    onMisfit(record) {
      if (!isSampled || misfitCount++ >= MAX_SAMPLED_MISFITS) return;
      const data = values.tryDecode(record);
      if (data && data.schema === undefined && isPlainObject(data.value) === inference.hasObjects)
        inference.add(data);
    },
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
  function widen(): TopicTable | undefined {
    const wider = createTable(reference, { ...inspected, isSampled: false }, context);
    return isWidening(columns, wider.columns) && !isDeepStrictEqual(columns, wider.columns)
      ? wider
      : undefined;
  }
  return {
    columns,
    widen: isSampled ? widen : undefined,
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
        followsCompaction: true,
      }))
        yield* toChunks(records, request);
    },
  };
}
