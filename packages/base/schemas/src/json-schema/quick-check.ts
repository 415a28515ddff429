// Accepts ordinary valid values several times faster than the Evaluator, with closures for the common
// keywords. The collector validates each click on its event loop.
//
// Invariant: `true` means that the node allows the value. `false` means nothing, and the Evaluator decides.

import { ExactNumber } from '../data/exact-number.ts';
import {
  compareNumbers,
  isMultipleOf,
  type JsonNumber,
  type JsonObject,
  Kind,
  kindOf,
} from './json-instance.ts';
import type { Bound, SchemaNode } from './schema-node.ts';
import { EXACT_ARITHMETIC_STEPS, type StepBudget } from './step-budget.ts';

/** @throws StepLimitError */
type Check<Value = unknown> = (value: Value, budget: StepBudget) => boolean;
type Formats = ReadonlyMap<string, (text: string) => boolean>;
type Compile = (node: SchemaNode) => Check;

const KNOWN_FIELDS: ReadonlySet<string> = new Set<keyof SchemaNode>([
  'annotations',
  'kinds',
  'values',
  'minimum',
  'maximum',
  'multipleOf',
  'minLength',
  'maxLength',
  'pattern',
  'format',
  'items',
  'minItems',
  'maxItems',
  'properties',
  'additionalProperties',
  'required',
  'allOf',
  'anyOf',
  'oneOf',
]);
/** The Evaluator checks the rest of a schema that is larger or deeper than this. */
const MAX_NODES = 2000;
const MAX_DEPTH = 32;
const MAX_ALTERNATIVES = 64;
/** The output of toISOString(), except on February 29. */
const UTC_TIME =
  /^\d{4}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d\.\d{3}Z$/;

const undecided: Check = (_, budget) => {
  budget.spend(1);
  return false;
};

export function createQuickCheck(root: SchemaNode, formats: Formats): Check {
  const checks = new Map<SchemaNode, Check>();
  const compile = (node: SchemaNode, depth: number): Check => {
    if (!checks.has(node) && checks.size < MAX_NODES && depth < MAX_DEPTH) {
      // A recursive reference finds this entry.
      checks.set(node, undecided);
      checks.set(
        node,
        compileNode(node, formats, (inner) => compile(inner, depth + 1)),
      );
    }
    return checks.get(node) ?? undecided;
  };
  return compile(root, 0);
}

function compileNode(node: SchemaNode, formats: Formats, compile: Compile): Check {
  const { kinds, allOf = [], anyOf, oneOf } = node;
  if (!Object.keys(node).every((field) => KNOWN_FIELDS.has(field)) || node.format === 'regex')
    return undecided;
  if (oneOf !== undefined && !areDisjoint(oneOf)) return undecided;
  const values = node.values && new Set(node.values.values());
  const checkString = compileString(node, formats);
  const checkNumber = compileNumber(node);
  const checkArray = compileArray(node, compile);
  const checkObject = compileObject(node, compile);
  const own: Check = (value, budget) => {
    budget.spend(1);
    if (value instanceof ExactNumber) return false;
    const kind = kindOf(value);
    if ((kinds & kind) === 0 || values?.has(value) === false) return false;
    if (typeof value === 'string') return checkString(value, budget);
    if (typeof value === 'number') return checkNumber(value, budget);
    if (kind === Kind.array) return checkArray(value as unknown[], budget);
    return kind !== Kind.object || checkObject(value as JsonObject, budget);
  };
  const choices = [...allOf.map((each) => [each]), anyOf, oneOf].flatMap((choice) =>
    choice === undefined ? [] : [choice.map(compile)],
  );
  if (choices.length === 0) return own;
  return (value, budget) =>
    own(value, budget) && choices.every((choice) => choice.some((check) => check(value, budget)));
}

function compileString(node: SchemaNode, formats: Formats): Check<string> {
  const { minLength = 0, maxLength = Infinity, pattern, format = '' } = node;
  const hasFormat = formats.get(format);
  return (text, budget) => {
    // A character has one or two code units.
    if (text.length > maxLength || text.length < 2 * minLength - 1) return false;
    if (pattern?.test(text, budget) === false) return false;
    if (hasFormat === undefined) return true;
    budget.spend(text.length);
    return (format === 'date-time' && UTC_TIME.test(text)) || hasFormat(text);
  };
}

function compileNumber({ minimum, maximum, multipleOf }: SchemaNode): Check<number> {
  return (value, budget) => {
    if (!isWithin(value, minimum, 1) || !isWithin(value, maximum, -1)) return false;
    if (multipleOf === undefined) return true;
    budget.spend(EXACT_ARITHMETIC_STEPS);
    return isMultipleOf(value, multipleOf);
  };
}

function isWithin(value: JsonNumber, bound: Bound | undefined, sign: 1 | -1): boolean {
  if (bound === undefined) return true;
  const order = sign * compareNumbers(value, bound.value);
  return order > 0 || (order === 0 && !bound.isExclusive);
}

function compileArray(node: SchemaNode, compile: Compile): Check<readonly unknown[]> {
  const { minItems = 0, maxItems = Infinity } = node;
  const check = node.items && compile(node.items);
  return (array, budget) =>
    array.length >= minItems &&
    array.length <= maxItems &&
    (check === undefined || array.every((item) => check(item, budget)));
}

function compileObject(node: SchemaNode, compile: Compile): Check<JsonObject> {
  const { required = [] } = node;
  const declared = new Map(node.properties?.entries().map(([name, each]) => [name, compile(each)]));
  const additional = node.additionalProperties && compile(node.additionalProperties);
  return (object, budget) => {
    const names = Object.keys(object);
    budget.spend(required.length + names.length);
    for (const name of required) if (!Object.hasOwn(object, name)) return false;
    for (const name of names)
      if ((declared.get(name) ?? additional)?.(object[name], budget) === false) return false;
    return true;
  };
}

/** Returns true if their types, or the constant of a required property, tell all alternatives apart. */
function areDisjoint(alternatives: readonly SchemaNode[]): boolean {
  if (alternatives.length > MAX_ALTERNATIVES) return false;
  // Whatever matches a node also matches the target of its reference.
  const nodes = alternatives.map((node) => node.allOf?.[0] ?? node);
  const tag = nodes[0]?.required
    ?.slice(0, MAX_ALTERNATIVES)
    .find((name) => constantOf(nodes[0]!, name) !== undefined);
  const constants = new Set(nodes.map((node) => tag && constantOf(node, tag)));
  if (constants.size === nodes.length && !constants.has(undefined)) return true;
  return nodes.every((node, index) => nodes.slice(0, index).every(({ kinds }) => (kinds & node.kinds) === 0));
}

/** Every value of the node is an object that has this constant. */
function constantOf({ kinds, properties, required }: SchemaNode, name: string): string | undefined {
  const values = kinds === Kind.object ? properties?.get(name)?.values : undefined;
  return values?.size === 1 && required?.includes(name) === true ? values.keys().next().value : undefined;
}
