// Reads a change event of our source or of Debezium, for a reader that knows neither the connector's config
// nor the table. It is the entry point for SQL, and does no I/O. Not a public API.

import { mismatch } from '@moldau/schemas/data/data-error';
import {
  bigIntToBytes,
  decimalParts,
  ExactNumber,
  isIntegerLiteral,
  isNumeric,
} from '@moldau/schemas/data/exact-number';
import { MAX_DIGITS } from '@moldau/schemas/data/limits';
import {
  type Data,
  type DataSchema,
  getField,
  isPlainObject,
  memoizeBySchema,
} from '@moldau/schemas/data/schema';
import {
  readDecimalTypes,
  readFieldTypes,
  restoreType,
  type WithHeaders,
} from '../converters/field-types.ts';
import { findUnavailableFields } from './unavailable-values.ts';

type Row = Readonly<Record<string, unknown>>;

const OPERATIONS: ReadonlySet<unknown> = new Set(['c', 'r', 'u', 'd', 't']);
const DECIMAL_TEXT = /^-?(?:0|[1-9]\d*)(?:\.\d+)?$/;
const STRING: DataSchema = { type: 'string' };
const BOOLEAN: DataSchema = { type: 'boolean' };
const INT64: DataSchema = { type: 'int64' };

export class ChangeEvent {
  /** An unwrapped event is `u` or `d`. */
  readonly op: 'c' | 'r' | 'u' | 'd' | 't';
  readonly before: Row | undefined;
  readonly after: Row | undefined;
  /** Empty for an unwrapped event. */
  readonly source: Row = {};
  readonly headers: WithHeaders['headers'];
  readonly #rowSchema: DataSchema | undefined;
  readonly #types: ReadonlyMap<string, DataSchema> | undefined;
  readonly #decimals: ReadonlyMap<string, DataSchema> | undefined;
  #unavailable: readonly string[] | undefined;

  /** @throws DataError if the value is neither an envelope nor a row, or if a header is invalid */
  constructor({ schema, value }: Data, headers: WithHeaders['headers']) {
    if (!isPlainObject(value)) throw mismatch('a change event', value);
    this.headers = headers;
    this.#types = readFieldTypes(this);
    this.#decimals = readDecimalTypes(this);
    const { op, before, after, source } = value;
    if (typeof op !== 'string' || ![source, before, after].some(isPlainObject)) {
      const { __deleted: deleted, ...row } = value;
      this.op = deleted === 'true' || deleted === true ? 'd' : 'u';
      this.after = this.op === 'd' ? undefined : row;
      this.#rowSchema = schema;
      return;
    }
    if (!OPERATIONS.has(op)) throw mismatch('the operation c, r, u, d or t', op);
    this.op = op as ChangeEvent['op'];
    this.#rowSchema = schema && fieldsByName(schema).get('after');
    if (isPlainObject(source)) this.source = source;
    if (isPlainObject(before)) this.before = before;
    if (op === 'd' || op === 't') return;
    if (!isPlainObject(after)) throw mismatch('a row in the field "after"', after);
    this.after = after;
  }

  /** The columns that keep their previous values. */
  get unavailable(): readonly string[] {
    return (this.#unavailable ??= findUnavailableFields(this, this.after, this.op));
  }

  /** Returns whether the event's schema says that a column is never null. */
  isRequired(name: string): boolean {
    const declared = this.#rowSchema && fieldsByName(this.#rowSchema).get(name);
    return declared !== undefined && declared.optional !== true;
  }

  /**
   * Returns a column of the new row, or else of the old one, with its type if the event shows that. Equal
   * types are usually the same object. A decimal that is not finite remains a string.
   */
  readColumn(name: string): Data {
    const value = getField(this.after ?? this.before ?? {}, name) ?? null;
    const declared = this.#rowSchema && fieldsByName(this.#rowSchema).get(name);
    const listed = this.#types?.get(name);
    const decimal = this.#decimals?.get(name);
    if (decimal !== undefined) {
      const isArray = Array.isArray(value) || (declared ?? listed)?.type === 'array';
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
