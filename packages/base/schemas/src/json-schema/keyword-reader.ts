// Reads the keywords of one schema object into the fields of a SchemaNode, and checks their syntax.
//
// Invariant: a keyword that is malformed, or that the schema's draft does not define, sets no field.

import { describeValue } from '../data/data-error.ts';
import { isPlainObject } from '../data/schema.ts';
import { valueKey } from '../data/value-key.ts';
import {
  ALL_KINDS,
  compareNumbers,
  isJsonNumber,
  type JsonNumber,
  type JsonObject,
  Kind,
  kindOf,
  TYPE_KINDS,
} from './json-instance.ts';
import type { Pattern } from './pattern/pattern.ts';
import { ANYTHING, type Bound, type SchemaNode } from './schema-node.ts';

const MAX_ENUM_VALUES = 10_000;

/** Undefined if `$schema` names no known draft. The keywords of all drafts then apply. */
export type Draft = 4 | 6 | 7 | 2019 | 2020 | undefined;

/** The first and the last draft of each keyword that not all drafts define. */
const KEYWORD_DRAFTS: ReadonlyMap<string, readonly [number, number]> = new Map(
  (
    [
      [4, 4, 'id'],
      [4, 2019, 'additionalItems'],
      [6, 2020, '$id const contains propertyNames examples'],
      [7, 2020, 'if then else'],
      [2019, 2019, '$recursiveRef $recursiveAnchor'],
      [2019, 2020, '$anchor dependentRequired dependentSchemas minContains maxContains'],
      [2019, 2020, 'unevaluatedItems unevaluatedProperties'],
      [2020, 2020, '$dynamicRef $dynamicAnchor prefixItems'],
    ] as const
  ).flatMap(([first, last, names]) => names.split(' ').map((name) => [name, [first, last]] as const)),
);

export interface KeywordContext {
  readonly draft: Draft;
  /** Compiles the subschema at a path below the schema object. */
  subschema(value: unknown, ...path: string[]): SchemaNode;
  /** Returns undefined if the pattern is invalid. */
  pattern(source: string, keyword: string): Pattern | undefined;
  /** Throws for a new schema, and does nothing for a stored one. */
  reject(keyword: string, problem: string): void;
}

const isString = (value: unknown): value is string => typeof value === 'string';
const isBoolean = (value: unknown): value is boolean => typeof value === 'boolean';
const isArray = (value: unknown): value is readonly unknown[] => Array.isArray(value);
const isStrings = (value: unknown): value is readonly string[] => isArray(value) && value.every(isString);
const isNonEmptyArray = (value: unknown): value is readonly unknown[] => isArray(value) && value.length > 0;
const isPositive = (value: unknown): value is JsonNumber =>
  isJsonNumber(value) && compareNumbers(value, 0) > 0;
const isCount = (value: unknown): value is JsonNumber => kindOf(value) === Kind.integer && Number(value) >= 0;

export class KeywordReader {
  readonly #schema: JsonObject;
  readonly #context: KeywordContext;

  constructor(schema: JsonObject, context: KeywordContext) {
    this.#schema = schema;
    this.#context = context;
  }

  /** Reads all keywords except identifiers, references and definitions. */
  constraints(): SchemaNode {
    for (const keyword of ['title', 'description']) this.string(keyword);
    const node: SchemaNode = {
      kinds: this.#kinds(),
      values: this.#values(),
      minimum: this.#bound('minimum', 'exclusiveMinimum', 1),
      maximum: this.#bound('maximum', 'exclusiveMaximum', -1),
      multipleOf: this.#read('multipleOf', isPositive, 'a number greater than 0'),
      minLength: this.#count('minLength'),
      maxLength: this.#count('maxLength'),
      pattern: this.#pattern(),
      format: this.string('format'),
      ...this.#arrayKeywords(),
      ...this.#objectKeywords(),
      allOf: this.#subschemas('allOf'),
      anyOf: this.#subschemas('anyOf'),
      oneOf: this.#subschemas('oneOf'),
      not: this.#subschema('not'),
    };
    const [test, ifTrue = ANYTHING, ifFalse = ANYTHING] = ['if', 'then', 'else'].map((keyword) =>
      this.#subschema(keyword),
    );
    if (test !== undefined) node.conditional = { test, ifTrue, ifFalse };
    return node;
  }

  /** Returns the value of a keyword, or undefined if it is absent or the draft does not define it. */
  get(keyword: string): unknown {
    if (!Object.hasOwn(this.#schema, keyword)) return undefined;
    const { draft } = this.#context;
    const [first, last] = KEYWORD_DRAFTS.get(keyword) ?? [0, Infinity];
    return draft === undefined || (draft >= first && draft <= last) ? this.#schema[keyword] : undefined;
  }

  string(keyword: string): string | undefined {
    return this.#read(keyword, isString, 'a string');
  }

  subschemaMap(keyword: string): Map<string, SchemaNode> | undefined {
    const entries = this.#entries(keyword);
    if (entries.length === 0) return undefined;
    return new Map(entries.map(([name, value]) => [name, this.#context.subschema(value, keyword, name)]));
  }

  #read<T>(keyword: string, isValid: (value: unknown) => value is T, expected: string): T | undefined {
    const value = this.get(keyword);
    if (value === undefined || isValid(value)) return value;
    this.#context.reject(keyword, `Expected ${expected}, but found ${describeValue(value)}.`);
    return undefined;
  }

  #entries(keyword: string): [string, unknown][] {
    return Object.entries(this.#read(keyword, isPlainObject, 'an object') ?? {});
  }

  #count(keyword: string): number | undefined {
    const count = this.#read(keyword, isCount, 'a non-negative integer');
    return count === undefined ? undefined : Math.min(Number(count), Number.MAX_SAFE_INTEGER);
  }

  #subschema(keyword: string): SchemaNode | undefined {
    const value = this.get(keyword);
    return value === undefined ? undefined : this.#context.subschema(value, keyword);
  }

  #subschemas(keyword: string, isValid = isNonEmptyArray): SchemaNode[] | undefined {
    return this.#read(keyword, isValid, 'an array of at least one schema')?.map((value, index) =>
      this.#context.subschema(value, keyword, String(index)),
    );
  }

  #kinds(): number {
    const type = this.get('type');
    if (type === undefined) return ALL_KINDS;
    let kinds = 0;
    for (const name of isNonEmptyArray(type) ? type : [type]) {
      const mask = isString(name) ? TYPE_KINDS.get(name) : undefined;
      if (mask === undefined) {
        const expected = [...TYPE_KINDS.keys()].join(', ');
        this.#context.reject('type', `Expected one of ${expected}, but found ${describeValue(name)}.`);
      }
      kinds |= mask ?? ALL_KINDS;
    }
    return kinds;
  }

  #values(): Map<string, unknown> | undefined {
    const list = this.#read('enum', isArray, 'an array');
    if (list !== undefined && list.length > MAX_ENUM_VALUES)
      this.#context.reject(
        'enum',
        `It has ${list.length} values, but the limit is ${MAX_ENUM_VALUES}. Use a type or a pattern instead.`,
      );
    const values = list && new Map(list.map((value) => [valueKey(value), value]));
    const constant = this.get('const');
    if (constant === undefined) return values;
    const key = valueKey(constant);
    return new Map(values?.has(key) === false ? [] : [[key, constant]]);
  }

  /** @param sign 1 for a lower bound, and -1 for an upper bound */
  #bound(inclusiveKeyword: string, exclusiveKeyword: string, sign: number): Bound | undefined {
    const inclusive = this.#read(inclusiveKeyword, isJsonNumber, 'a number');
    const { draft } = this.#context;
    // Draft 4 has a flag instead of a second bound. Generators mix up the two, so a number is always allowed.
    const flag = this.get(exclusiveKeyword);
    if (isBoolean(flag) && (draft === 4 || draft === undefined))
      return inclusive === undefined ? undefined : { value: inclusive, isExclusive: flag };
    const exclusive = this.#read(exclusiveKeyword, isJsonNumber, 'a number');
    if (
      exclusive !== undefined &&
      (inclusive === undefined || sign * compareNumbers(exclusive, inclusive) >= 0)
    )
      return { value: exclusive, isExclusive: true };
    return inclusive === undefined ? undefined : { value: inclusive, isExclusive: false };
  }

  #pattern(): Pattern | undefined {
    const source = this.string('pattern');
    return source === undefined ? undefined : this.#context.pattern(source, 'pattern');
  }

  #arrayKeywords(): Partial<SchemaNode> {
    const isTuple = isArray(this.get('items'));
    if (isTuple && this.#context.draft === 2020)
      this.#context.reject(
        'items',
        'In draft 2020-12, "items" is one schema. Use "prefixItems" for a tuple.',
      );
    const additionalItems = this.#subschema('additionalItems');
    return {
      prefixItems: this.#subschemas(isTuple ? 'items' : 'prefixItems', isArray),
      items: isTuple ? additionalItems : this.#subschema('items'),
      unevaluatedItems: this.#subschema('unevaluatedItems'),
      minItems: this.#count('minItems'),
      maxItems: this.#count('maxItems'),
      uniqueItems: this.#read('uniqueItems', isBoolean, 'a boolean'),
      contains: this.#subschema('contains'),
      minContains: this.#count('minContains'),
      maxContains: this.#count('maxContains'),
    };
  }

  #objectKeywords(): Partial<SchemaNode> {
    const patternProperties = new Map<Pattern, SchemaNode>();
    for (const [source, node] of this.subschemaMap('patternProperties') ?? []) {
      const pattern = this.#context.pattern(source, 'patternProperties');
      if (pattern !== undefined) patternProperties.set(pattern, node);
    }
    const dependentRequired = new Map<string, readonly string[]>();
    const dependentSchemas = this.subschemaMap('dependentSchemas') ?? new Map<string, SchemaNode>();
    for (const keyword of ['dependencies', 'dependentRequired']) {
      for (const [name, value] of this.#entries(keyword)) {
        if (isStrings(value)) dependentRequired.set(name, [...(dependentRequired.get(name) ?? []), ...value]);
        else if (keyword === 'dependencies') {
          const node = this.#context.subschema(value, keyword, name);
          const other = dependentSchemas.get(name);
          dependentSchemas.set(name, other === undefined ? node : { kinds: ALL_KINDS, allOf: [node, other] });
        } else this.#context.reject(keyword, `Expected an array of strings for ${describeValue(name)}.`);
      }
    }
    const required = this.#read('required', isStrings, 'an array of property names');
    return {
      properties: this.subschemaMap('properties'),
      patternProperties: patternProperties.size > 0 ? patternProperties : undefined,
      additionalProperties: this.#subschema('additionalProperties'),
      unevaluatedProperties: this.#subschema('unevaluatedProperties'),
      propertyNames: this.#subschema('propertyNames'),
      required: required && [...new Set(required)],
      minProperties: this.#count('minProperties'),
      maxProperties: this.#count('maxProperties'),
      dependentRequired: dependentRequired.size > 0 ? dependentRequired : undefined,
      dependentSchemas: dependentSchemas.size > 0 ? dependentSchemas : undefined,
    };
  }
}
