// A topic as a table, with one row for each committed record.

import type { Notice } from '../query.ts';
import { QueryError } from '../query-error.ts';
import { findExpiredPeriod } from './expired-period.ts';
import { InferredTable, type RowRequest, type RowSource } from './inferred-table.ts';
import { hasStructuredValues, inspectTopic } from './inspect-topic.ts';
import { countOffsets, readRecords, type TopicRecord } from './read-records.ts';
import { recordColumns } from './record-columns.ts';
import type { TopicDecoder } from './topic-decoder.ts';
import type { ScanBounds, Table, TableContext, TableReference } from './table.ts';

/** Chooses the rows of a table that has only some of the records. */
export interface RecordSelection {
  read(bounds: ScanBounds, keys: TopicDecoder): AsyncIterable<TopicRecord[]>;
  notices(): readonly Notice[];
}

export async function openTopicTable(
  reference: TableReference,
  context: TableContext,
  selection?: RecordSelection,
): Promise<Table> {
  return await InferredTable.open(await openRows(reference, context, selection), context.usage);
}

async function openRows(
  reference: TableReference,
  context: TableContext,
  selection: RecordSelection | undefined,
): Promise<RowSource<TopicRecord>> {
  const { kind, options } = reference;
  const [topic = ''] = reference.arguments;
  if (reference.arguments.length !== 1)
    throw new QueryError('INVALID_QUERY', `${kind}() takes the name of one topic, as in ${kind}(clicks).`);
  const { ranges, keys, values, declaration, sample } = await inspectTopic(topic, options, context);
  let expired: Notice | undefined;

  async function* read(request: RowRequest, selected?: RecordSelection): AsyncGenerator<TopicRecord[]> {
    const { bounds, notices, columns, needsValues } = request;
    const needs = (...names: string[]): boolean => columns.some(({ name }) => names.includes(name));
    const notice = await findExpiredPeriod(context.source, topic, bounds);
    expired ??= notice;
    const valuesOnly = !needs('_key', '_headers', '_header_list');
    const groups =
      selected?.read(bounds, keys) ??
      readRecords({
        context,
        topic,
        ranges,
        notices,
        bounds,
        valuesOnly,
        followsCompaction: true,
        skipsRedriven: true,
      });
    for await (const records of groups) {
      if (needs('_key')) await keys.prepare(records);
      if (needsValues) await values.prepare(records);
      yield records;
    }
  }

  return {
    topic,
    declaration,
    estimatedRows: countOffsets(ranges),
    metadata: recordColumns(keys),
    undecodableRemedy: `To see the bytes, query ${kind}('${topic}', format := 'bytes', key_format := 'bytes').`,
    sample: () => [sample.splice(0)],
    read: (request) => read(request, selection),
    readHistory: read,
    getValue: (record, fields) => values.decode(record, fields),
    notices: () => [...(expired === undefined ? [] : [expired]), ...(selection?.notices() ?? [])],
    async correctFormat() {
      const isGuessedText = values.fixedSchema !== undefined && options['format'] === undefined;
      if (!isGuessedText || !(await hasStructuredValues(topic, context))) return undefined;
      return await openRows({ ...reference, options: { ...options, format: 'json' } }, context, selection);
    },
  };
}
