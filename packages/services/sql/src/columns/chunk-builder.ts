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
import type { NoticeLog, Position, Problem } from './notice-log.ts';
import type { FieldColumn, TypeInference } from './type-inference.ts';

/** A column that does not come from the value. */
export interface MetadataColumn<Row> extends Column {
  /** Returns the cell. A DataError becomes a notice. */
  read(row: Row): unknown;
}

export interface ChunkBuilderOptions<Row> {
  /** It has seen the sample. */
  readonly inference: TypeInference;
  readonly metadata: readonly MetadataColumn<Row>[];
  readonly notices: NoticeLog;
  /**
   * Returns null for a tombstone. A DataError becomes a notice.
   *
   * @param fields if defined, an object needs only these fields
   */
  getValue(row: Row, fields: readonly string[] | undefined): Data | null;
  onMisfit?(row: Row): void;
  /** The sentences that end the notices. The defaults suit any table. */
  readonly remedies?: { readonly misfit?: string; readonly undecodable?: string };
}

/** Converts a value. The cell of the n-th requested column goes to the end of `cells[n]`. */
type ValueWriter = (value: unknown, cells: readonly unknown[][]) => void;

interface ScanPlan {
  readonly fields: readonly string[] | undefined;
  readonly getWriter: (schema: DataSchema | undefined) => ValueWriter;
}

const WHOLE_VALUE: Column = { name: '_value', type: { kind: 'json' }, isHidden: true };
const REMEDIES = {
  misfit: 'The column _value has the whole value as JSON.',
  undecodable: "To see the bytes, query topic(NAME, format := 'bytes', key_format := 'bytes').",
};

export class ChunkBuilder<Row extends Position> {
  readonly columns: readonly Column[];
  readonly #layout: readonly (Column | FieldColumn | MetadataColumn<Row>)[];
  readonly #options: ChunkBuilderOptions<Row>;
  readonly #fields: readonly FieldColumn[];
  readonly #hasValueColumn: boolean;
  readonly #plans = new WeakMap<ScanRequest, ScanPlan>();
  /** The row that is being converted. */
  #row: Row | undefined;

  constructor(options: ChunkBuilderOptions<Row>) {
    const { inference, metadata } = options;
    this.#options = options;
    this.#fields = inference.toFields([...metadata, WHOLE_VALUE].map(({ name }) => name));
    const type = inference.toNonObjectType();
    this.#hasValueColumn = type !== undefined;
    const used = new Set(this.#fields.map((field) => field.name.toLowerCase()));
    let name = 'value';
    for (let suffix = 1; used.has(name); suffix++) name = `value_${suffix}`;
    this.#layout = [
      ...this.#fields,
      ...(type === undefined ? [] : [{ name, type }]),
      ...metadata,
      WHOLE_VALUE,
    ];
    this.columns = this.#layout.map((each) => ({
      name: each.name,
      type: each.type,
      isHidden: each.isHidden ?? false,
    }));
  }

  /** Returns whether a scan calls `getValue`. */
  needsValues(request: ScanRequest): boolean {
    return (
      this.#needsAllFields(request) || request.columns.some((index) => !('read' in this.#layout[index]!))
    );
  }

  /** Pass the same `request` object throughout a scan. */
  *toChunks(rows: readonly Row[], request: ScanRequest): Generator<RowChunk> {
    for (let start = 0; start < rows.length; start += MAX_CHUNK_ROWS) {
      const chunkRows = rows.slice(start, start + MAX_CHUNK_ROWS);
      const cells = request.columns.map((index) => {
        const column = this.#layout[index]!;
        return 'read' in column ? chunkRows.map((row) => this.#read(column, row)) : [];
      });
      if (this.needsValues(request)) this.#writeValues(chunkRows, request, cells);
      yield { rowCount: chunkRows.length, columns: cells };
    }
  }

  /** A field without a column is missing from a result only if the query has a wildcard. */
  #needsAllFields({ columns, hasWildcard }: ScanRequest): boolean {
    if (hasWildcard !== undefined) return hasWildcard && columns.length > 0;
    return this.#layout.every(({ isHidden }, index) => isHidden === true || columns.includes(index));
  }

  #writeValues(rows: readonly Row[], request: ScanRequest, cells: readonly unknown[][]): void {
    if (!this.#plans.has(request)) this.#plans.set(request, this.#plan(request));
    const { fields, getWriter } = this.#plans.get(request)!;
    const values = { name: 'value', read: (row: Row) => this.#options.getValue(row, fields) };
    for (const row of rows) {
      this.#row = row;
      const data = this.#read(values, row);
      getWriter(data?.schema)(data?.value, cells);
    }
  }

  #plan(request: ScanRequest): ScanPlan {
    const forJson = this.#createWriter(request, undefined);
    const forSchema = memoizeBySchema((schema) => this.#createWriter(request, schema));
    const columns = request.columns.map((index) => this.#layout[index]!).filter((each) => !('read' in each));
    const isPartial = columns.every((column) => 'field' in column);
    return {
      fields: isPartial && !this.#needsAllFields(request) ? columns.map(({ field }) => field) : undefined,
      getWriter: (schema) => (schema === undefined ? forJson : forSchema(schema)),
    };
  }

  #read<Cell>(part: { readonly name: string; read(row: Row): Cell }, row: Row): Cell | null {
    try {
      return part.read(row);
    } catch (error) {
      if (!(error instanceof DataError)) throw error;
      const summary = `had a ${part.name} that could not be decoded, which reads as null`;
      this.#options.notices.add(this.#problem('undecodable', summary), row, error.message);
      return null;
    }
  }

  #createWriter(request: ScanRequest, schema: DataSchema | undefined): ValueWriter {
    const targets = request.columns.flatMap((index, position) => {
      const column = this.#layout[index]!;
      return 'read' in column ? [] : [{ position, convert: this.#createConverter(column, schema) }];
    });
    const needsAllFields = this.#needsAllFields(request);
    const needsFields = needsAllFields || request.columns.some((index) => index < this.#fields.length);
    const onOmitted = this.#onMisfit('had data for which the table has no column');
    const checkFields = createFieldCheck(this.#fields, schema, onOmitted);
    const expectsObjects = needsFields && !this.#hasValueColumn;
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
    const { hasObjects } = this.#options.inference;
    return (value, hasFields) => (hasObjects && hasFields ? null : convert(value));
  }

  #onMisfit(summary: string): (detail: string) => void {
    const problem = this.#problem('misfit', summary);
    return (detail) => {
      this.#options.notices.add(problem, this.#row!, detail);
      this.#options.onMisfit?.(this.#row!);
    };
  }

  #problem(kind: keyof typeof REMEDIES, summary: string): Problem {
    return { kind, summary, remedy: this.#options.remedies?.[kind] ?? REMEDIES[kind] };
  }
}
