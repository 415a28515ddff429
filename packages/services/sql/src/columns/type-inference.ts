// Finds the column type for schemas and their values. Each instance stands for one place in the values,
// and has further instances for the fields and elements at that place.
//
// Invariants:
// - The type holds every value that was added. If no narrower type does, it is `json`.
// - The size of the type is bounded, whatever the values are.

import { findReader, resolveFields } from '@moldau/schemas/codec/resolve-fields';
import type { Numeric } from '@moldau/schemas/data/exact-number';
import { decimalValue, getLogicalType, getTemporalType } from '@moldau/schemas/data/logical-type';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import type { Column, ColumnType } from '../tables/table.ts';
import { FieldNames } from './field-names.ts';
import { NumberRange } from './number-range.ts';
import { getTimeKind, readTime, type Time, type TimeKind, toTimeCell } from './time-cells.ts';

/** A column, or a field of a struct, with its origin. */
export interface FieldColumn extends Column {
  /** The name in the records. `name` differs if it would collide. */
  readonly field: string;
  /** The newest schemas of the enclosing struct. They have the field's former names and its default. */
  readonly readers: readonly DataSchema[];
  /** Defined if the query names the field. A record that spells it differently then gets a notice. */
  readonly names?: FieldNames;
}

type Kind = 'boolean' | 'number' | 'text' | 'bytes' | 'json' | 'list' | 'map' | 'struct' | TimeKind;

/** Deeper values are `json`. */
export const MAX_TYPED_DEPTH = 12;
/** The limit on fields at all levels together. */
export const MAX_FIELDS = 5000;
export const MAX_COLUMNS = 1600;
const TEXT_KINDS: ReadonlySet<Kind> = new Set(['text', 'date', 'time', 'timestamp', 'timestamptz']);
const NUMBER_KINDS = {
  int8: 'integer',
  int16: 'integer',
  int32: 'integer',
  int64: 'bigint',
  float: 'float',
  double: 'double',
} as const;

export class TypeInference {
  readonly #depth: number;
  readonly #budget: { fields: number };
  readonly #kinds = new Set<Kind>();
  readonly #numbers = new NumberRange();
  readonly #fields = new Map<string, TypeInference>();
  readonly #readers: DataSchema[] = [];
  #items: TypeInference | undefined;
  #keys: TypeInference | undefined;
  #hasOmittedFields = false;
  #fitsMicros = true;
  #fitsNanos = true;

  constructor(parent?: TypeInference) {
    this.#depth = parent === undefined ? 0 : parent.#depth + 1;
    this.#budget = parent === undefined ? { fields: MAX_FIELDS } : parent.#budget;
  }

  /**
   * Adds a value and its schema. To add only a schema, pass the value null.
   *
   * @throws DataError if a value of a logical type is malformed
   */
  add({ schema, value = null }: Data): void {
    if (schema === undefined || this.#depth > MAX_TYPED_DEPTH) this.#kinds.add('json');
    else this.#addTyped(schema, value);
  }

  /** Adds a schema. Those that are added later count as older, and get its field names and defaults. */
  addVersion(schema: DataSchema): void {
    this.add({ schema, value: null });
    this.#addReaders(schema);
  }

  toType(): ColumnType {
    return this.#merge([...this.#kinds]);
  }

  /** Returns the type of the values that are not objects, if there are any. */
  toNonObjectType(): ColumnType | undefined {
    const kinds = [...this.#kinds].filter((kind) => kind !== 'struct');
    return kinds.length === 0 ? undefined : this.#merge(kinds);
  }

  /** Returns the fields of the objects. */
  toFields(): FieldColumn[] {
    const names = new FieldNames().assignDeclared(this.#fields.keys());
    return Array.from(this.#fields, ([field, inference]) => ({
      name: names.get(field)!,
      field,
      type: inference.toType(),
      readers: this.#readers,
    }));
  }

  #addReaders(schema: DataSchema): void {
    if (schema.type === 'struct' && findReader(schema, this.#readers) === undefined)
      this.#readers.push(schema);
    for (const field of resolveFields(schema, this.#readers)) {
      const inference = this.#fields.get(field.name);
      if (inference !== undefined) inference.#addReaders(field.schema);
    }
    const items = schema.items ?? schema.values;
    if (items !== undefined && this.#items !== undefined) this.#items.#addReaders(items);
  }

  #addTyped(schema: DataSchema, value: unknown): void {
    if (this.#addLogical(schema, value)) return;
    switch (schema.type) {
      case 'struct':
        this.#kinds.add('struct');
        for (const field of resolveFields(schema, this.#readers))
          this.#field(field.name)?.add({
            schema: field.schema,
            value: value && field.read(value),
          });
        break;
      case 'array':
        this.#addItems('list', schema.items, (value ?? []) as unknown[]);
        break;
      case 'map':
        (this.#keys ??= new TypeInference(this)).add({ schema: schema.keys, value: null });
        this.#addItems(
          'map',
          schema.values,
          value instanceof Map ? value.values() : Object.values(value ?? {}),
        );
        break;
      case 'string':
        this.#kinds.add('text');
        break;
      case 'boolean':
      case 'bytes':
      case 'json':
        this.#kinds.add(schema.type);
        break;
      default:
        this.#asNumber().addDeclared(NUMBER_KINDS[schema.type], value as Numeric | null);
    }
  }

  /** Returns false if the physical type decides. */
  #addLogical(schema: DataSchema, value: unknown): boolean {
    const logical = getLogicalType(schema);
    const timeKind = getTimeKind(schema);
    if (timeKind !== undefined) {
      this.#kinds.add(timeKind);
      if (declaresNanos(schema)) this.#fitsMicros = false;
      if (value !== null) this.#addTime(readTime(value, schema));
    } else if (logical?.kind === 'decimal')
      this.#asNumber().addDecimal(value === null ? null : decimalValue(schema, value), logical.scale);
    else if (logical?.kind === 'jsonText') this.#kinds.add('json');
    else return false;
    return true;
  }

  #addTime(time: Time | undefined): void {
    this.#kinds.add(time?.kind ?? 'text');
    if (time === undefined) return;
    this.#fitsMicros &&= toTimeCell(time, false) !== undefined;
    this.#fitsNanos &&= toTimeCell(time, true) !== undefined;
  }

  #addItems(kind: Kind, schema: DataSchema | undefined, values: Iterable<unknown>): void {
    this.#kinds.add(kind);
    this.#items ??= new TypeInference(this);
    for (const value of [null, ...values]) this.#items.add({ schema, value });
  }

  #asNumber(): NumberRange {
    this.#kinds.add('number');
    return this.#numbers;
  }

  #field(name: string): TypeInference | undefined {
    if (this.#fields.has(name)) return this.#fields.get(name);
    if (this.#fields.size < MAX_COLUMNS && this.#budget.fields-- > 0)
      this.#fields.set(name, new TypeInference(this));
    else this.#hasOmittedFields = true;
    return this.#fields.get(name);
  }

  #merge(kinds: readonly Kind[]): ColumnType {
    if (kinds.length === 1) return this.#typeOf(kinds[0]!);
    if (kinds.every((kind) => TEXT_KINDS.has(kind))) return { kind: 'text' };
    return { kind: kinds.every((kind) => kind === 'text' || kind === 'bytes') ? 'bytes' : 'json' };
  }

  #typeOf(kind: Kind): ColumnType {
    switch (kind) {
      case 'number':
        return this.#numbers.toType();
      case 'list':
        return { kind, items: this.#items!.toType() };
      case 'map':
        return { kind, keys: this.#keys!.toType(), values: this.#items!.toType() };
      case 'struct':
        return this.#hasOmittedFields || this.#fields.size === 0
          ? { kind: 'json' }
          : { kind, fields: this.toFields() };
      case 'date':
      case 'time':
      case 'timestamp':
      case 'timestamptz':
        if (this.#fitsMicros) return { kind };
        return { kind: this.#fitsNanos && kind !== 'date' ? `${kind}_ns` : 'text' };
      default:
        return { kind };
    }
  }
}

/** Protobuf has no coarser timestamp, and its range exceeds 64 bits of nanoseconds. So its values decide. */
function declaresNanos(schema: DataSchema): boolean {
  const type = getTemporalType(schema)!;
  return 'unit' in type && type.unit === 'nanos' && schema.type === 'int64';
}
