// `cdc(topic)`: the rows of a database table, from its change events.
//
// Invariants:
// - The columns and their types are those of the newest event, so a migration leaves no former column.
// - A placeholder is never shown as a value.

import type { TypedChangeEvent } from '@moldau/change-events/types';
import { DataError } from '@moldau/schemas/data/data-error';
import { VARIABLE_SCALE_DECIMAL } from '@moldau/schemas/data/logical-type';
import { READABLE, toPayload } from '@moldau/schemas/data/payload';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import { type CellConverter, createCellConverter } from '../../columns/cell-converter.ts';
import { chooseColumns } from '../../columns/choose-columns.ts';
import { FieldNames } from '../../columns/field-names.ts';
import { JsonCensus } from '../../columns/json-census.ts';
import type { NoticeLog, Position, Problem } from '../../columns/notice-log.ts';
import { type FieldColumn, TypeInference } from '../../columns/type-inference.ts';
import type { Notice } from '../../query.ts';
import { QueryError } from '../../query-error.ts';
import type { OffsetRange } from '../../source/topic-source.ts';
import { recordColumns } from '../record-columns.ts';
import { TopicDecoder } from '../topic-decoder.ts';
import type { Table, TableContext, TableReference } from '../table.ts';
import { ChangeHistory, type ChangeRecord, COPY_REMEDY } from './change-history.ts';
import { positionId } from './omitted-values.ts';
import { countSelected, type Selection, StateTopic, toSelection } from './state-topic.ts';

const OUTDATED: Problem = {
  kind: 'misfit',
  summary: 'preceded a migration that has changed the rows',
  remedy: COPY_REMEDY,
};
const UNAVAILABLE: Problem = {
  kind: 'missing-records',
  summary: 'omitted a large (TOAST) value that the topic no longer has',
  remedy: 'Set REPLICA IDENTITY FULL, and copy the table again.',
};

export async function openCdcTable(reference: TableReference, context: TableContext): Promise<Table> {
  const [name, ...others] = reference.arguments;
  if (name === undefined || others.length + Object.keys(reference.options).length > 0)
    throw new QueryError(
      'INVALID_QUERY',
      'cdc() takes only the name of one topic, as in cdc(shop.public.orders).',
    );
  const { source } = context;
  const { ranges } = await source.describeTopic(name);
  const topic = new StateTopic(name, context);
  const keys = new TopicDecoder(source, name, 'key');
  const history = new ChangeHistory(topic, keys, new TopicDecoder(source, name, 'value'));
  const { rows, newest, isTruncated } = await history.fold();
  const metadata = recordColumns(keys);
  const reservedNames = metadata.map((column) => column.name);
  const fields = newest === undefined ? [] : await inferColumns(history, rows, newest, reservedNames);
  const deleted = isTruncated && ranges.length === 1 ? [] : reportDeletedEvents(name, ranges);
  return {
    columns: [
      ...fields.map((field) => ({ name: field.name, type: field.type })),
      // SQL has no table without columns.
      ...metadata.map((column) => ({ name: column.name, type: column.type, isHidden: fields.length > 0 })),
    ],
    estimatedRows: countSelected(rows),
    notices: () => [...deleted, ...topic.notices.list()],
    async *scan(request) {
      for await (const records of history.read(rows, request.bounds)) {
        if (records.length === 0) continue;
        const columns: unknown[][] = [];
        for (const index of request.columns)
          columns.push(
            index < fields.length
              ? await readCells(history, records, fields[index]!, newest!)
              : records.map((record) => metadata[index - fields.length]!.read(record)),
          );
        yield { rowCount: records.length, columns };
      }
    },
  };
}

/** Reads rows only as long as the type of a column is unknown, or depends on its values. */
async function inferColumns(
  history: ChangeHistory,
  rows: Selection,
  newest: TypedChangeEvent,
  reservedNames: readonly string[],
): Promise<FieldColumn[]> {
  const names = new FieldNames();
  const unknown = new Set(Object.keys(newest.row!));
  const evidence = new Map(
    unknown
      .values()
      .map((field) => [field, { declared: new TypeInference(), census: new JsonCensus(names) }]),
  );
  const hasUntypedValues = new Set<string>();
  const add = (event: TypedChangeEvent, fields: Iterable<string> = unknown): void => {
    for (const field of fields)
      try {
        const { schema, value } = event.readColumn(field);
        if (schema !== undefined && (schema.items ?? schema).name !== VARIABLE_SCALE_DECIMAL)
          unknown.delete(field);
        const { declared, census } = evidence.get(field)!;
        const known = unknown.has(field) && !event.unavailable.includes(field) ? value : null;
        if (schema !== undefined)
          declared.add({
            schema: { type: 'struct', fields: [{ ...schema, field }] },
            value: { [field]: known },
          });
        if (known === null) continue;
        if (schema === undefined) hasUntypedValues.add(field);
        census.add({ [field]: toPayload(schema, known, READABLE) });
      } catch (error) {
        // A scan reports the malformed value.
        if (!(error instanceof DataError)) throw error;
      }
  };
  add(newest);
  if (unknown.size > 0)
    for await (const records of history.read(rows)) {
      for (const { event } of records) if (event) add(event);
      for (const field of unknown)
        for await (const { event } of readOmitted(history, records, field)) add(event!, [field]);
      if (unknown.size === 0) break;
    }
  const assigned = names.assignDeclared(evidence.keys(), reservedNames);
  return Array.from(evidence, ([field, { declared, census }]) => {
    const [column] = chooseColumns({
      names,
      reservedNames,
      // In plain JSON, only the nulls and empty arrays of an unlimited `numeric` can match its declared type.
      declared: unknown.has(field) && hasUntypedValues.has(field) ? undefined : declared,
      censuses: [census],
      holdsAllValues: true,
    }).fields;
    return { name: assigned.get(field)!, field, type: column?.type ?? { kind: 'text' }, readers: [] };
  });
}

async function readCells(
  history: ChangeHistory,
  records: readonly ChangeRecord[],
  column: FieldColumn,
  newest: TypedChangeEvent,
): Promise<unknown[]> {
  const { field } = column;
  const { notices } = history.topic;
  const toCell = createCellReader(column, notices);
  const earlierCells = new Map<string, unknown>();
  for await (const record of readOmitted(history, records, field))
    // A view would keep its whole fetch in memory.
    earlierCells.set(positionId(record), copyBytes(toCell(record)));
  return records.map((record) => {
    const row = record.event?.after;
    if (row === undefined) return null;
    if (!Object.hasOwn(row, field) && !isAddedAsNull(field, row, newest))
      notices.add(OUTDATED, record, `Its column "${field}" reads as null.`);
    if (!omits(record, field)) return toCell(record);
    const position = history.omitted.find(record, field);
    const cell = position && earlierCells.get(positionId(position));
    if (cell === undefined) notices.add(UNAVAILABLE, record, `Its column "${field}" reads as null.`);
    return cell ?? null;
  });
}

/** Yields the earlier events that have the values of a column that these records omit. */
async function* readOmitted(
  history: ChangeHistory,
  records: readonly ChangeRecord[],
  field: string,
): AsyncGenerator<ChangeRecord> {
  const positions = records
    .filter((record) => omits(record, field))
    .flatMap((record) => history.omitted.find(record, field) ?? []);
  if (positions.length === 0) return;
  for await (const group of history.read(toSelection(positions)))
    yield* group.filter((record) => Object.hasOwn(record.event?.after ?? {}, field) && !omits(record, field));
}

function omits({ event }: ChangeRecord, field: string): boolean {
  return event?.unavailable.includes(field) === true;
}

/** A column that a row lacks has a value if it is required, or if it is another column under a new name. */
function isAddedAsNull(field: string, row: object, newest: TypedChangeEvent): boolean {
  return !newest.isRequired(field) && Object.keys(row).every((name) => Object.hasOwn(newest.after!, name));
}

function createCellReader(
  { name, field, type }: FieldColumn,
  notices: NoticeLog,
): (record: ChangeRecord) => unknown {
  const problem: Problem = {
    kind: 'misfit',
    summary: `did not fit the column "${name}"`,
    remedy: 'latest() shows the event. After a migration, copy the table again.',
  };
  const converters = new Map<DataSchema | undefined, CellConverter>();
  let current: Position;
  const onMisfit = (detail: string): void => notices.add(problem, current, detail);
  const convert = ({ schema, value }: Data): unknown => {
    if (!converters.has(schema)) converters.set(schema, createCellConverter(type, schema, onMisfit));
    return converters.get(schema)!(value);
  };
  return (record) => {
    current = record;
    return convert(record.event!.readColumn(field));
  };
}

function copyBytes(cell: unknown): unknown {
  return cell instanceof Uint8Array ? Buffer.from(cell) : cell;
}

function reportDeletedEvents(topic: string, ranges: readonly OffsetRange[]): Notice[] {
  const range = ranges.find(({ start }) => start > 0);
  if (range === undefined) return [];
  const message =
    `The events of "${topic}" before offset ${range.start} of partition ${range.partition} were deleted, so rows ` +
    'that have not changed since can be missing. "moldau cdc verify" compares the topic with its table.';
  return [{ kind: 'missing-records', topic, message }];
}
