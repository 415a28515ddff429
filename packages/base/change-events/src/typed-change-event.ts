// A change event whose columns have their types, from its schema or from its headers.

import { migrateColumnsHeader } from '@moldau/migrations/cdc/event-headers/from-0';
import {
  bigIntToBytes,
  decimalParts,
  ExactNumber,
  isIntegerLiteral,
  isNumeric,
} from '@moldau/schemas/data/exact-number';
import { readEnvelopeSchema } from '@moldau/schemas/data/json-envelope';
import { MAX_DIGITS } from '@moldau/schemas/data/limits';
import { VARIABLE_SCALE_DECIMAL } from '@moldau/schemas/data/logical-type';
import {
  type Data,
  type DataSchema,
  decimalSchema,
  getField,
  memoizeBySchema,
} from '@moldau/schemas/data/schema';
import { ChangeEvent } from './change-event.ts';
import { readFieldTypes, restoreType } from './field-types.ts';
import type { WithHeaders } from './headers.ts';
import { parseSourceTypes, readSourceTypes, type SourceTypes, toNumericSize } from './source-types.ts';

const DECIMAL_TEXT = /^-?(?:0|[1-9]\d*)(?:\.\d+)?$/;
const STRING: DataSchema = { type: 'string' };
const BOOLEAN: DataSchema = { type: 'boolean' };
const ANY_DECIMAL: DataSchema = { type: 'struct', name: VARIABLE_SCALE_DECIMAL };
const INT64: DataSchema = { type: 'int64' };

/** The constructor also throws a DataError if a header with types is invalid. */
export class TypedChangeEvent extends ChangeEvent {
  readonly #types = readFieldTypes(this);
  readonly #sourceTypes = readSourceTypes(this) ?? migrateSourceTypes(this);
  readonly #decimals = this.#sourceTypes && findDecimals(this.#sourceTypes);

  /** Returns whether the event's schema says that a column is never null. */
  isRequired(name: string): boolean {
    const declared = this.rowSchema && fieldsByName(this.rowSchema).get(name);
    return declared !== undefined && declared.optional !== true;
  }

  /**
   * Returns a column of the new row, or else of the old one, with its type if the event shows that. Equal
   * types are usually the same object. A decimal that is not finite remains a string.
   */
  readColumn(name: string): Data {
    const value = getField(this.row ?? {}, name) ?? null;
    const declared = this.rowSchema && fieldsByName(this.rowSchema).get(name);
    const listed = this.#types?.get(name);
    const decimal = this.#decimals?.get(name);
    const sent = declared ?? listed ?? STRING;
    if (decimal !== undefined && (sent.items ?? sent).type === 'string') {
      const isArray = Array.isArray(value) || sent.type === 'array';
      return { schema: isArray ? arrayOf(decimal) : decimal, value: toDecimal(decimal, value) };
    }
    if (declared !== undefined || this.#types === undefined) return { schema: declared, value };
    return listed === undefined
      ? { schema: findOmittedType(value), value }
      : restoreType({ schema: undefined, value }, listed);
  }
}

const fieldsByName = memoizeBySchema(({ fields = [] }) => new Map(fields.map((each) => [each.field, each])));
const arrayOf = memoizeBySchema((items): DataSchema => ({
  type: 'array',
  items: { ...items, optional: true },
}));

/** An event is read synchronously, so its migration cannot be loaded on demand. */
function migrateSourceTypes({ headers }: WithHeaders): SourceTypes | undefined {
  const text = migrateColumnsHeader(headers);
  return text === undefined ? undefined : parseSourceTypes(text);
}

const decimalsByHeader = new WeakMap<SourceTypes, ReadonlyMap<string, DataSchema>>();

function findDecimals(types: SourceTypes): ReadonlyMap<string, DataSchema> {
  const known = decimalsByHeader.get(types);
  if (known !== undefined) return known;
  const decimals = new Map<string, DataSchema>();
  for (const [field, { name, oid, modifier, isText }] of types) {
    if ((name !== 'numeric' && name !== 'money') || oid !== undefined || isText) continue;
    const size = modifier === undefined ? undefined : toNumericSize(modifier);
    decimals.set(field, size ? readEnvelopeSchema(decimalSchema(size.scale, size.precision)) : ANY_DECIMAL);
  }
  decimalsByHeader.set(types, decimals);
  return decimals;
}

/** Returns the type of a value that the header of the types omits. */
function findOmittedType(value: unknown): DataSchema | undefined {
  if (typeof value === 'string') return STRING;
  if (typeof value === 'boolean') return BOOLEAN;
  return isNumeric(value) && isIntegerLiteral(value) ? INT64 : undefined;
}

function toDecimal(schema: DataSchema, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => toDecimal(schema, item));
  if (typeof value !== 'string' || value.length > MAX_DIGITS || !DECIMAL_TEXT.test(value)) return value;
  const number = new ExactNumber(value);
  if (schema.type !== 'struct') return number;
  const { unscaled, scale } = decimalParts(number);
  return { scale, value: bigIntToBytes(unscaled) };
}
