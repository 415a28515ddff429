// Lays out the columns of a table, and converts its rows to chunks. The columns are, in this order:
//
//     the fields of the values | `value`, if some values are not objects | the metadata | `_value`
//
// Invariants:
// - Every row is in a chunk. If its value is missing or cannot be decoded, the value's columns are null.
// - Only the requested columns are computed, and only they can cause a notice.

import { DataError, describeValue } from '@moldau/schemas/data/data-error';
import { type Data, type DataSchema, memoizeBySchema } from '@moldau/schemas/data/schema';
import { type Column, MAX_CHUNK_ROWS, type RowChunk, type ScanRequest } from '../tables/table.ts';
import { createCellConverter, createFieldCheck, createFieldConverter, isStruct } from './cell-converter.ts';
import type { ValueColumns } from './choose-columns.ts';
import type { NoticeLog, Position, Problem } from './notice-log.ts';
import type { FieldColumn } from './type-inference.ts';

/** A column that does not come from the value. */
export interface MetadataColumn<Row> extends Column {
  /** Returns the cell. A DataError becomes a notice. */
  read(row: Row): unknown;
}

export interface ChunkBuilderOptions<Row> {
  readonly values: ValueColumns;
  readonly metadata: readonly MetadataColumn<Row>[];
  readonly notices: NoticeLog;
  /**
   * Returns null for a tombstone. A DataError becomes a notice.
   *
   * @param isWhole whether the scan needs more than the fields that the query names
   */
  getValue(row: Row, isWhole: boolean): Data | null;
  onMisfit(data: Data): void;
  /** Ends the notice about a value that cannot be decoded. The default suits any table. */
  readonly undecodableRemedy: string | undefined;
}

/** Converts a value. The cell of the n-th requested column goes to the end of `cells[n]`. */
type ValueWriter = (value: unknown, cells: readonly unknown[][]) => void;

interface ScanPlan {
  readonly isWhole: boolean;
  readonly getWriter: (schema: DataSchema | undefined) => ValueWriter;
}

export const WHOLE_VALUE: Column = { name: '_value', type: { kind: 'json' }, isHidden: true };
const MISFIT_REMEDY = 'The column _value has the whole value as JSON.';
const UNDECODABLE_REMEDY = "To see the bytes, query topic(NAME, format := 'bytes', key_format := 'bytes').";

export class ChunkBuilder<Row extends Position> {
  readonly columns: readonly Column[];
  /** The same columns, with their origins. */
  readonly layout: readonly (Column | FieldColumn | MetadataColumn<Row>)[];
  readonly #options: ChunkBuilderOptions<Row>;
  readonly #fields: readonly FieldColumn[];
  readonly #plans = new WeakMap<ScanRequest, ScanPlan>();
  /** The row that is being converted. */
  #row: Row | undefined;
  #data: Data | null = null;

  constructor(options: ChunkBuilderOptions<Row>) {
    const { fields, value } = options.values;
    this.#options = options;
    this.#fields = fields;
    this.layout = [...fields, ...(value === undefined ? [] : [value]), ...options.metadata, WHOLE_VALUE];
    this.columns = this.layout.map((each) => ({
      name: each.name,
      type: each.type,
      isHidden: each.isHidden ?? false,
      isRare: each.isRare ?? false,
    }));
  }

  /** Returns whether a scan calls `getValue`. */
  needsValues(request: ScanRequest): boolean {
    return this.#needsAllFields(request) || request.columns.some((index) => !('read' in this.layout[index]!));
  }

  /** Pass the same `request` object throughout a scan. */
  *toChunks(rows: readonly Row[], request: ScanRequest): Generator<RowChunk> {
    for (let start = 0; start < rows.length; start += MAX_CHUNK_ROWS) {
      const chunkRows = rows.slice(start, start + MAX_CHUNK_ROWS);
      const cells = request.columns.map((index) => {
        const column = this.layout[index]!;
        return 'read' in column ? chunkRows.map((row) => this.#read(column, row)) : [];
      });
      if (this.needsValues(request)) this.#writeValues(chunkRows, request, cells);
      yield { rowCount: chunkRows.length, columns: cells };
    }
  }

  /** A field without a column is missing from a result only if the query has a wildcard. */
  #needsAllFields({ columns, hasWildcard }: ScanRequest): boolean {
    if (hasWildcard !== undefined) return hasWildcard && columns.length > 0;
    return this.layout.every(({ isHidden }, index) => isHidden === true || columns.includes(index));
  }

  #writeValues(rows: readonly Row[], request: ScanRequest, cells: readonly unknown[][]): void {
    if (!this.#plans.has(request)) this.#plans.set(request, this.#plan(request));
    const { isWhole, getWriter } = this.#plans.get(request)!;
    const values = { name: 'value', read: (row: Row) => this.#options.getValue(row, isWhole) };
    for (const row of rows) {
      this.#row = row;
      this.#data = this.#read(values, row);
      getWriter(this.#data?.schema)(this.#data?.value, cells);
    }
  }

  #plan(request: ScanRequest): ScanPlan {
    const forJson = this.#createWriter(request, undefined);
    const forSchema = memoizeBySchema((schema) => this.#createWriter(request, schema));
    return {
      isWhole: request.columns.some((index) => this.layout[index] === WHOLE_VALUE),
      getWriter: (schema) => (schema === undefined ? forJson : forSchema(schema)),
    };
  }

  #read<Cell>(part: { readonly name: string; read(row: Row): Cell }, row: Row): Cell | null {
    try {
      return part.read(row);
    } catch (error) {
      if (!(error instanceof DataError)) throw error;
      const summary = `had a ${part.name} that could not be decoded, which reads as null`;
      const remedy = this.#options.undecodableRemedy ?? UNDECODABLE_REMEDY;
      this.#options.notices.add({ kind: 'undecodable', summary, remedy }, row, error.message);
      return null;
    }
  }

  #createWriter(request: ScanRequest, schema: DataSchema | undefined): ValueWriter {
    const targets = request.columns.flatMap((index, position) => {
      const column = this.layout[index]!;
      return 'read' in column ? [] : [{ position, convert: this.#createConverter(column, schema) }];
    });
    const needsAllFields = this.#needsAllFields(request);
    const needsFields = needsAllFields || request.columns.some((index) => index < this.#fields.length);
    const onOmitted = this.#onMisfit('had data for which the table has no column');
    const checkFields = createFieldCheck(this.#fields, schema, onOmitted);
    const readsValue = request.columns.some((index) => this.layout[index] === this.#options.values.value);
    const expectsObjects = needsFields && this.#options.values.shape === 'objects' && !readsValue;
    return (value, cells) => {
      const hasFields = isStruct(value, schema);
      for (const { position, convert } of targets) cells[position]!.push(convert(value, hasFields));
      if (hasFields) {
        if (needsAllFields) checkFields(value);
      } else if (expectsObjects && value !== null && value !== undefined)
        onOmitted(`Its value is ${describeValue(value)}, which has no fields.`);
    };
  }

  #createConverter(
    column: Column | FieldColumn,
    schema: DataSchema | undefined,
  ): (value: unknown, hasFields: boolean) => unknown {
    const onMisfit = this.#onMisfit(`did not fit the column "${column.name}"`);
    if ('field' in column) {
      const convertField = createFieldConverter(column, schema, onMisfit);
      return (value, hasFields) => (hasFields ? convertField(value as object) : null);
    }
    const convert = createCellConverter(column.type, schema, onMisfit);
    // Only a tombstone is SQL's null.
    if (column === WHOLE_VALUE) return (value) => (value === null ? 'null' : convert(value));
    const hasObjects = this.#options.values.shape !== 'scalars';
    return (value, hasFields) => (hasObjects && hasFields ? null : convert(value));
  }

  #onMisfit(summary: string): (detail: string) => void {
    const problem: Problem = { kind: 'misfit', summary, remedy: MISFIT_REMEDY };
    return (detail) => {
      this.#options.notices.add(problem, this.#row!, detail);
      this.#options.onMisfit(this.#data!);
    };
  }
}
