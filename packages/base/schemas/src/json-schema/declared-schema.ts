// Derives the column types of plain JSON records from a hand-written JSON Schema.
//
//     integer                            int64
//     number                             double, or Decimal with a fractional `multipleOf` such as 0.01
//     string                             string, with a logical type for the formats `date-time` and `date`
//     object with `properties`           a struct with the properties of all its alternatives
//     object with only a value schema    map
//     several types, tuple, recursion    json
//
// json-schema-codec.ts has another mapping, that of Confluent's converter, which ignores formats.
//
// Invariants:
// - Every type is optional, because a record can be older than the schema.
// - The result describes only the declared properties. A record can have others.

import { expandSchema, type RecordNesting } from '../codec/record-nesting.ts';
import { conform } from '../data/conform.ts';
import { atField, DataError, mismatch } from '../data/data-error.ts';
import { decimalParts, isNumeric } from '../data/exact-number.ts';
import { getScale, isDecimal } from '../data/logical-type.ts';
import { type DataSchema, decimalSchema, isPlainObject } from '../data/schema.ts';
import type { SchemaSource } from '../language.ts';
import { compileSchema } from './compile-schema.ts';
import { ALL_KINDS, Kind, kindOf } from './json-instance.ts';
import type { SchemaNode } from './schema-node.ts';
import { StepBudget, StepLimitError } from './step-budget.ts';

/** Takes a value other than null, and throws DataError. */
type TypeCheck = (value: unknown) => void;

const ANY: DataSchema = { type: 'json', optional: true };
const DATE_TIME = 'io.debezium.time.ZonedTimestamp';
const FORMAT_TYPES: ReadonlyMap<unknown, string> = new Map([
  ['date-time', DATE_TIME],
  ['date', 'io.debezium.time.IsoDate'],
]);
/** The most digits that DuckDB, Spark and Hive store in a decimal. */
const DECIMAL_PRECISION = 38;
const MAX_DECIMAL_SCALE = 18;
/** Each reference to a subschema converts it again. */
const MAX_STEPS = 2_000_000;
/** RFC 3339 without what destinations reject: lower case, leap seconds, picoseconds and unreal offsets. */
const PORTABLE_DATE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:[0-5]\d(?:\.\d{1,9})?(?:Z|[+-](?:0\d|1[0-5]):\d\d)$/;

/**
 * Returns the type `json` for a schema that is too complex.
 *
 * @throws InvalidSchemaError
 */
export function declaredSchema(source: SchemaSource): DataSchema {
  const { root } = compileSchema(source, { isNew: false });
  const budget = new StepBudget(MAX_STEPS);
  try {
    return expandSchema((nesting) => new TypeReader(nesting, budget).read(root, [])).schema;
  } catch (error) {
    if (error instanceof StepLimitError || error instanceof DataError || error instanceof RangeError)
      return ANY;
    throw error;
  }
}

/**
 * Returns a function that checks whether the result of declaredSchema() can hold a valid value. JSON Schema
 * allows an integer of any size, for example, but no destination could store it.
 */
export function createTypeCheck(schema: DataSchema): TypeCheck {
  const { type, name, fields, items, values } = schema;
  if (fields !== undefined || values !== undefined) {
    const checks = new Map(fields?.map((field) => [field.field, createTypeCheck(field)]));
    const checkValue = values && createTypeCheck(values);
    return (value) => {
      if (!isPlainObject(value)) throw mismatch('an object', value);
      for (const key in value) checkPart(key, checks.get(key) ?? checkValue, value[key]);
    };
  }
  if (items !== undefined) {
    const check = createTypeCheck(items);
    return (value) => {
      if (!Array.isArray(value)) throw mismatch('an array', value);
      value.forEach((item, index) => checkPart(index, check, item));
    };
  }
  if (name === DATE_TIME)
    return (value) => {
      if (typeof value !== 'string' || !PORTABLE_DATE_TIME.test(value))
        throw mismatch('a time such as 2026-03-01T12:30:00.000Z', value);
    };
  if (isDecimal(schema)) {
    const limit = Number(`1e${DECIMAL_PRECISION - getScale(schema)}`);
    return (value) => {
      if (!isNumeric(value) || Math.abs(Number(value)) >= limit)
        throw mismatch(`a number below ${limit}`, value);
    };
  }
  const primitive = type === 'double' ? 'number' : type;
  return (value) => {
    if (type === 'int64' ? !Number.isSafeInteger(value) : typeof value !== primitive) conform(schema, value);
  };
}

function checkPart(step: string | number, check: TypeCheck | undefined, value: unknown): void {
  try {
    if (value !== null) check?.(value);
  } catch (error) {
    throw atField(step, error);
  }
}

type Keyword<T> = (node: SchemaNode) => T | undefined;

class TypeReader {
  readonly #nesting: RecordNesting;
  readonly #budget: StepBudget;

  constructor(nesting: RecordNesting, budget: StepBudget) {
    this.#nesting = nesting;
    this.#budget = budget;
  }

  /** @param enclosing the nodes that declare the objects and arrays around this value */
  read(node: SchemaNode | undefined, enclosing: readonly SchemaNode[]): DataSchema {
    return node === undefined ? ANY : { ...this.#readType(node, enclosing), optional: true };
  }

  #readType(node: SchemaNode, enclosing: readonly SchemaNode[]): DataSchema {
    const kinds = this.#kindsOf(node) & ~Kind.null;
    switch (kinds) {
      case Kind.boolean:
        return { type: 'boolean' };
      case Kind.integer:
        return { type: 'int64' };
      case Kind.fraction:
      case Kind.integer | Kind.fraction: {
        const scale = this.#findCommon(
          node,
          ({ multipleOf }) => multipleOf && decimalParts(multipleOf).scale,
        );
        const hasScale = scale !== undefined && scale > 0 && scale <= MAX_DECIMAL_SCALE;
        return hasScale ? decimalSchema(scale, DECIMAL_PRECISION) : { type: 'double' };
      }
      case Kind.string: {
        const name = FORMAT_TYPES.get(this.#findCommon(node, ({ format }) => format));
        return name === undefined ? { type: 'string' } : { type: 'string', name };
      }
      case Kind.array:
      case Kind.object: {
        const owners = this.#findOwners(node);
        if (owners.every((owner) => enclosing.includes(owner)) || !this.#nesting.tryEnter(node)) return ANY;
        const schema = this.#readContainer(node, kinds, owners, [...enclosing, ...owners]);
        this.#nesting.leave();
        return schema;
      }
      default:
        return ANY;
    }
  }

  #readContainer(
    node: SchemaNode,
    kind: number,
    owners: readonly SchemaNode[],
    enclosing: readonly SchemaNode[],
  ): DataSchema {
    // One alternative can add a property, but must not narrow the type of a common one.
    const readPart = (keyword: Keyword<SchemaNode>): DataSchema =>
      this.read(this.#findPart(node, keyword, 'all') ?? this.#findPart(node, keyword, 'any'), enclosing);
    if (kind === Kind.array)
      return owners.some(({ prefixItems }) => prefixItems !== undefined)
        ? ANY
        : { type: 'array', items: readPart(({ items }) => items) };
    const names = new Set(owners.flatMap(({ properties }) => [...(properties?.keys() ?? [])]));
    this.#nesting.countFields(names.size);
    const fields = Array.from(names, (field) => ({
      ...readPart(({ properties }) => properties?.get(field)),
      field,
    }));
    if (fields.length > 0) return { type: 'struct', fields };
    const values = readPart((each) => (each.patternProperties ? undefined : each.additionalProperties));
    return values.type === 'json' ? ANY : { type: 'map', keys: { type: 'string' }, values };
  }

  #kindsOf(node: SchemaNode): number {
    this.#budget.spend(1 + (node.values?.size ?? 0));
    // Authors often omit `"type": "object"` beside `properties`.
    let kinds = node.kinds === ALL_KINDS && node.properties !== undefined ? Kind.object : node.kinds;
    if (node.values !== undefined)
      kinds &= node.values.values().reduce<number>((all, value) => all | kindOf(value), 0);
    for (const each of node.allOf ?? []) kinds &= this.#kindsOf(each);
    for (const choice of choicesOf(node)) kinds &= choice.reduce((all, each) => all | this.#kindsOf(each), 0);
    return kinds;
  }

  /** Returns the value of a keyword if it applies to every alternative other than null. */
  #findCommon<T>(node: SchemaNode, keyword: Keyword<T>): T | undefined {
    let found = keyword(node);
    for (const choice of [...(node.allOf ?? []).map((each) => [each]), ...choicesOf(node)]) {
      const [first, ...others] = choice
        .filter((each) => this.#kindsOf(each) > Kind.null)
        .map((each) => this.#findCommon(each, keyword));
      if (others.every((other) => other === first)) found ??= first;
    }
    return found;
  }

  /** Returns the subschemas that declare the properties or items of the node's value. */
  #findOwners(node: SchemaNode): SchemaNode[] {
    const nodes = new Set([node]);
    for (const each of nodes)
      for (const inner of [each.allOf ?? [], ...choicesOf(each)].flat()) nodes.add(inner);
    return [...nodes].filter(
      (each) => (each.properties ?? each.items ?? each.additionalProperties) !== undefined,
    );
  }

  /**
   * Combines the schemas of a property or an item.
   *
   * @param quorum how many alternatives of a choice must declare it
   */
  #findPart(node: SchemaNode, keyword: Keyword<SchemaNode>, quorum: 'all' | 'any'): SchemaNode | undefined {
    this.#budget.spend(1);
    const findAll = (nodes: readonly SchemaNode[]): SchemaNode[] =>
      nodes.flatMap((each) => this.#findPart(each, keyword, quorum) ?? []);
    const allOf = [keyword(node) ?? [], findAll(node.allOf ?? [])].flat();
    for (const choice of choicesOf(node)) {
      const anyOf = findAll(choice);
      if (anyOf.length >= (quorum === 'all' ? choice.length : 1)) allOf.push({ kinds: ALL_KINDS, anyOf });
    }
    return allOf.length === 0 ? undefined : { kinds: ALL_KINDS, allOf };
  }
}

/** Returns the lists of subschemas of which a value matches at least one. */
function choicesOf({ anyOf, oneOf, conditional }: SchemaNode): (readonly SchemaNode[])[] {
  return [anyOf, oneOf, conditional && [conditional.ifTrue, conditional.ifFalse]].filter(
    (choice) => choice !== undefined,
  );
}
