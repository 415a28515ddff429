// Validates JSON values against a compiled JSON Schema. Codecs use it for records, and the compatibility
// rules use it for the values of `enum` and `const`.
//
// Invariants:
// - The work for one record is at most proportional to its size, whatever the schema is.
// - Numbers are compared exactly.
// - An error message contains property names, but no value of the record.

import { format as libraryFormats, ucs2length } from '@cfworker/json-schema';
import { DataError, describeValue } from '../data/data-error.ts';
import { parseJson } from '../data/json.ts';
import { valueKey } from '../data/value-key.ts';
import type { SchemaSource } from '../language.ts';
import { compileSchema } from './compile-schema.ts';
import {
  compareNumbers,
  describeKinds,
  isMultipleOf,
  type JsonNumber,
  type JsonObject,
  Kind,
  kindOf,
} from './json-instance.ts';
import { createQuickCheck } from './quick-check.ts';
import type { DynamicAnchors, SchemaNode } from './schema-node.ts';
import { EXACT_ARITHMETIC_STEPS, StepBudget, StepLimitError } from './step-budget.ts';

const BASE_STEPS = 100_000;
const STEPS_PER_CHARACTER = 32;
const QUICK_STEPS_PER_CHARACTER = 8;
const MAX_MESSAGE_LENGTH = 300;

/** `url` is not a standard format, and the library's expression for it takes exponential time. */
const FORMATS: ReadonlyMap<string, (text: string) => boolean> = new Map(
  Object.entries(libraryFormats).filter(([name]) => name !== 'url'),
);
/** The codec writes these numbers as strings. */
const NON_FINITE: ReadonlySet<unknown> = new Set(['NaN', 'Infinity', '-Infinity']);

/**
 * Returns a function that validates JSON text. The function throws a DataError if the text is not JSON,
 * violates the schema or takes too many steps. A caller that has the result of parseJson() can pass it too.
 *
 * @throws InvalidSchemaError
 */
export function createJsonValidator(source: SchemaSource): (text: string, parsed?: unknown) => void {
  const { root } = compileSchema(source, { isNew: false });
  const quickCheck = createQuickCheck(root, FORMATS);
  const isCertainlyValid = (value: unknown, steps: number): boolean => {
    try {
      return quickCheck(value, new StepBudget(steps));
    } catch {
      // The Evaluator has a larger budget, and reports its own limits.
      return false;
    }
  };
  return (text, parsed = parseJson(text)) => {
    if (isCertainlyValid(parsed, QUICK_STEPS_PER_CHARACTER * text.length)) return;
    const budget = new StepBudget(BASE_STEPS + STEPS_PER_CHARACTER * text.length);
    let failure: Failure | undefined;
    try {
      failure = new Evaluator(budget, { assertFormats: true }).evaluate(root, parsed);
    } catch (error) {
      if (error instanceof DataError) throw error;
      if (!(error instanceof StepLimitError || (error as Error).name === 'RangeError')) throw error;
      const reason = error instanceof StepLimitError ? error.message : 'it needs too many nested steps';
      throw new DataError(`The value cannot be validated: ${reason}. Simplify the schema or its patterns.`);
    }
    if (failure === undefined) return;
    const pointer = ['#', ...failure.path.toReversed()].join('/').slice(0, MAX_MESSAGE_LENGTH).toWellFormed();
    throw new DataError(`The value violates its JSON Schema at ${pointer}: ${failure.describe()}`);
  };
}

interface Failure {
  /** The path of the offending value, innermost step first. */
  readonly path: (string | number)[];
  /** Most failures belong to alternatives and are discarded, so the message is built on demand. */
  readonly describe: () => string;
  /** Whether the value has another type or constant, which suggests that another alternative was meant. */
  readonly isMismatch?: boolean;
}

/** The property names or item indexes that subschemas have evaluated, for the `unevaluated*` keywords. */
type Evaluated = Set<string | number> | undefined;

const fail = (describe: () => string): Failure => ({ path: [], describe });

function at(step: string | number, failure: Failure | undefined): Failure | undefined {
  failure?.path.push(step);
  return failure;
}

function checkCount(count: number, unit: string, min = 0, max = Infinity): Failure | undefined {
  if (count < min) return fail(() => `Expected at least ${min} ${unit}, but found ${count}.`);
  return count > max ? fail(() => `Expected at most ${max} ${unit}, but found ${count}.`) : undefined;
}

const constantsCache = new WeakMap<object, readonly (readonly [string, SchemaNode])[]>();

/** Returns the properties that have an `enum` or `const`. They usually tell alternatives apart. */
function constantProperties(
  properties: ReadonlyMap<string, SchemaNode>,
): readonly (readonly [string, SchemaNode])[] {
  let constants = constantsCache.get(properties);
  if (constants === undefined) {
    constants = [...properties].filter(([, node]) => node.values?.size === 1);
    constantsCache.set(properties, constants);
  }
  return constants;
}

export class Evaluator {
  readonly #budget: StepBudget;
  readonly #assertFormats: boolean;
  /** The resources with dynamic anchors that the evaluation has entered, outermost first. */
  readonly #scope: DynamicAnchors[] = [];

  constructor(budget: StepBudget, options: { readonly assertFormats: boolean }) {
    this.#budget = budget;
    this.#assertFormats = options.assertFormats;
  }

  /**
   * Returns undefined if `node` allows `value`.
   *
   * @throws StepLimitError
   * @throws DataError if the evaluation reaches a node with a defect
   */
  evaluate(node: SchemaNode, value: unknown, evaluated?: Evaluated): Failure | undefined {
    this.#budget.spend(typeof value === 'object' && value !== null ? 2 : 1);
    if (node.defect !== undefined) throw new DataError(`The value cannot be validated. ${node.defect}`);
    const kind = kindOf(value);
    const mismatch = this.#checkTypeAndValues(node, value, kind);
    if (mismatch !== undefined) return { path: [], describe: mismatch, isMismatch: true };

    const anchors = node.annotations?.dynamicAnchors;
    const entersScope = anchors !== undefined && anchors.size > 0 && this.#scope.at(-1) !== anchors;
    if (entersScope) this.#scope.push(anchors);
    const unevaluated =
      kind === Kind.object
        ? node.unevaluatedProperties
        : kind === Kind.array
          ? node.unevaluatedItems
          : undefined;
    // A subschema that fails must not mark anything as evaluated, so each one collects into its own set.
    const own: Evaluated = evaluated !== undefined || unevaluated !== undefined ? new Set() : undefined;
    const failure =
      this.#checkKind(node, value, kind, own) ??
      this.#checkCombinators(node, value, own) ??
      (unevaluated && this.#checkUnevaluated(unevaluated, value as object, own!));
    if (entersScope) this.#scope.pop();
    if (failure === undefined && evaluated !== undefined) {
      this.#budget.spend(own!.size);
      for (const key of own!) evaluated.add(key);
    }
    return failure;
  }

  #checkTypeAndValues(
    { kinds, values }: SchemaNode,
    value: unknown,
    kind: number,
  ): (() => string) | undefined {
    if (kinds === 0) return () => 'No value is allowed here.';
    if ((kinds & kind) === 0)
      return () =>
        `Expected type ${describeKinds(kinds)}, but found ${describeKinds(kind)}.` +
        (NON_FINITE.has(value) ? ` A JSON number cannot be ${value as string}.` : '');
    if (values === undefined || values.has(this.#key(value))) return undefined;
    return () => {
      const listed = values.values().take(5).map(describeValue).toArray().join(', ');
      return `Expected ${values.size === 1 ? '' : 'one of '}${listed}${values.size > 5 ? ', ...' : '.'}`;
    };
  }

  #key(value: unknown): string {
    const key = valueKey(value);
    this.#budget.spend(typeof value === 'string' ? key.length >> 4 : key.length);
    return key;
  }

  #checkKind(node: SchemaNode, value: unknown, kind: number, evaluated: Evaluated): Failure | undefined {
    if (kind === Kind.string) return this.#checkString(node, value as string);
    if (kind === Kind.object) return this.#checkObject(node, value as JsonObject, evaluated);
    if (kind === Kind.array) return this.#checkArray(node, value as unknown[], evaluated);
    if (kind === Kind.integer || kind === Kind.fraction) return this.#checkNumber(node, value as JsonNumber);
    return undefined;
  }

  #checkNumber({ minimum, maximum, multipleOf }: SchemaNode, value: JsonNumber): Failure | undefined {
    if (typeof value !== 'number') this.#budget.spend(EXACT_ARITHMETIC_STEPS + (value.digits.length >> 2));
    if (minimum !== undefined) {
      const order = compareNumbers(value, minimum.value);
      if (order < 0 || (order === 0 && minimum.isExclusive))
        return fail(
          () => `Expected a number >${minimum.isExclusive ? '' : '='} ${describeValue(minimum.value)}.`,
        );
    }
    if (maximum !== undefined) {
      const order = compareNumbers(value, maximum.value);
      if (order > 0 || (order === 0 && maximum.isExclusive))
        return fail(
          () => `Expected a number <${maximum.isExclusive ? '' : '='} ${describeValue(maximum.value)}.`,
        );
    }
    if (multipleOf === undefined) return undefined;
    this.#budget.spend(EXACT_ARITHMETIC_STEPS);
    if (isMultipleOf(value, multipleOf)) return undefined;
    return fail(() => `Expected a multiple of ${describeValue(multipleOf)}.`);
  }

  #checkString({ minLength, maxLength, pattern, format }: SchemaNode, text: string): Failure | undefined {
    if (minLength !== undefined || maxLength !== undefined) {
      this.#budget.spend(text.length >> 3);
      const failure = checkCount(ucs2length(text), 'characters', minLength, maxLength);
      if (failure !== undefined) return failure;
    }
    if (pattern?.test(text, this.#budget) === false)
      return fail(() => `The string does not match the pattern ${describeValue(pattern.source)}.`);
    const hasFormat = this.#assertFormats && format !== undefined ? FORMATS.get(format) : undefined;
    if (hasFormat === undefined) return undefined;
    // Parsing a Unicode property in a regular expression is slow.
    this.#budget.spend(format === 'regex' ? text.length * 100 : text.length);
    return hasFormat(text) ? undefined : fail(() => `The string does not have the format "${format}".`);
  }

  #checkArray(node: SchemaNode, array: readonly unknown[], evaluated: Evaluated): Failure | undefined {
    const { prefixItems = [], items, contains } = node;
    let failure = checkCount(array.length, 'items', node.minItems, node.maxItems);
    for (let index = 0; index < array.length && failure === undefined; index++) {
      const schema = prefixItems[index] ?? items;
      if (schema === undefined) break;
      failure = at(index, this.evaluate(schema, array[index]));
      evaluated?.add(index);
    }
    if (failure !== undefined) return failure;
    if (node.uniqueItems === true && new Set(array.map((item) => this.#key(item))).size < array.length)
      return fail(() => 'The items are not unique.');
    if (node.uniqueItems === true) this.#budget.spend(array.length);
    if (contains === undefined) return undefined;
    let matches = 0;
    for (const [index, item] of array.entries()) {
      if (this.evaluate(contains, item) !== undefined) continue;
      matches++;
      evaluated?.add(index);
    }
    return checkCount(matches, 'items that match "contains"', node.minContains ?? 1, node.maxContains);
  }

  #checkObject(node: SchemaNode, object: JsonObject, evaluated: Evaluated): Failure | undefined {
    // Constants come first. Otherwise a recursive union would descend once for each wrong alternative.
    for (const [name, schema] of node.properties ? constantProperties(node.properties) : []) {
      this.#budget.spend(1);
      const mismatch = Object.hasOwn(object, name)
        ? this.#checkTypeAndValues(schema, object[name], kindOf(object[name]))
        : undefined;
      if (mismatch !== undefined) return { path: [name], describe: mismatch, isMismatch: true };
    }
    let failure = this.#checkRequired(node.required, object);
    if (failure !== undefined) return failure;
    const names = Object.keys(object);
    this.#budget.spend(names.length);
    failure = checkCount(names.length, 'properties', node.minProperties, node.maxProperties);
    for (const name of names) {
      if (failure !== undefined) break;
      const dependent = node.dependentSchemas?.get(name);
      failure =
        at(name, this.#checkProperty(node, name, object[name], evaluated)) ??
        this.#checkRequired(node.dependentRequired?.get(name), object) ??
        (dependent && this.evaluate(dependent, object, evaluated));
    }
    return failure;
  }

  #checkRequired(names: readonly string[] | undefined, object: JsonObject): Failure | undefined {
    if (names === undefined) return undefined;
    this.#budget.spend(names.length);
    const missing = names.find((name) => !Object.hasOwn(object, name));
    if (missing === undefined) return undefined;
    return fail(() => `The required property ${describeValue(missing)} is missing.`);
  }

  #checkProperty(node: SchemaNode, name: string, value: unknown, evaluated: Evaluated): Failure | undefined {
    if (node.propertyNames !== undefined && this.evaluate(node.propertyNames, name) !== undefined)
      return fail(() => 'The name of the property violates "propertyNames".');
    const schemas = propertySchemas(node, name, this.#budget);
    if (schemas.length > 0) evaluated?.add(name);
    for (const schema of schemas) {
      if (schema.kinds === 0) return fail(() => 'The schema does not allow this property.');
      const failure = this.evaluate(schema, value);
      if (failure !== undefined) return failure;
    }
    return undefined;
  }

  #checkUnevaluated(schema: SchemaNode, value: object, evaluated: Set<string | number>): Failure | undefined {
    for (const [key, item] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
      this.#budget.spend(1);
      const failure = evaluated.has(key) ? undefined : at(key, this.evaluate(schema, item));
      if (failure !== undefined) return failure;
      evaluated.add(key);
    }
    return undefined;
  }

  #checkCombinators(node: SchemaNode, value: unknown, evaluated: Evaluated): Failure | undefined {
    const { allOf, anyOf, oneOf, not, conditional, dynamicRef } = node;
    let failure: Failure | undefined;
    if (allOf !== undefined) for (const schema of allOf) failure ??= this.evaluate(schema, value, evaluated);
    if (dynamicRef !== undefined) {
      this.#budget.spend(this.#scope.length);
      const { anchor, fallback } = dynamicRef;
      const target = this.#scope.find((anchors) => anchors.has(anchor))?.get(anchor) ?? fallback;
      failure ??= this.evaluate(target, value, evaluated);
    }
    if (anyOf !== undefined) failure ??= this.#checkAlternatives('anyOf', anyOf, value, evaluated);
    if (oneOf !== undefined) failure ??= this.#checkAlternatives('oneOf', oneOf, value, evaluated);
    if (failure !== undefined) return failure;
    if (not !== undefined && this.evaluate(not, value) === undefined)
      return fail(() => 'The value matches the schema in "not".');
    if (conditional === undefined) return undefined;
    const isTrue = this.evaluate(conditional.test, value, evaluated) === undefined;
    return this.evaluate(isTrue ? conditional.ifTrue : conditional.ifFalse, value, evaluated);
  }

  #checkAlternatives(
    keyword: 'anyOf' | 'oneOf',
    alternatives: readonly SchemaNode[],
    value: unknown,
    evaluated: Evaluated,
  ): Failure | undefined {
    let matches = 0;
    let closest: Failure | undefined;
    for (const alternative of alternatives) {
      const failure = this.evaluate(alternative, value, evaluated);
      if (failure === undefined) matches++;
      else if (closest === undefined || closeness(failure) >= closeness(closest)) closest = failure;
      if (matches > 0 && keyword === 'anyOf' && evaluated === undefined) break;
    }
    if (matches > 1 && keyword === 'oneOf')
      return fail(() => `The value matches ${matches} alternatives of "oneOf" instead of one.`);
    return matches > 0 ? undefined : closest;
  }
}

/** Ranks the failures of alternatives. The alternative that the producer meant usually fails deepest. */
function closeness({ path, isMismatch = false }: Failure): number {
  return 2 * path.length + (isMismatch ? 0 : 3);
}

/** Returns the subschemas of `node` that apply to the value of a property. */
export function propertySchemas(node: SchemaNode, name: string, budget: StepBudget): SchemaNode[] {
  const declared = node.properties?.get(name);
  const schemas = declared === undefined ? [] : [declared];
  if (node.patternProperties !== undefined)
    for (const [pattern, schema] of node.patternProperties)
      if (pattern.test(name, budget)) schemas.push(schema);
  if (schemas.length === 0 && node.additionalProperties !== undefined)
    schemas.push(node.additionalProperties);
  return schemas;
}
