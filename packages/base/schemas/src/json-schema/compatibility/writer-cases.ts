// Divides the values that a writer's schema allows into cases without alternatives.
//
//   { anyOf: [A, B], type: ["string", "object"] }  -->  string and A | object and A | string and B | ...
//
// Invariant: the cases cover every value that the schema allows. They can cover more, because a constraint
// that the rules cannot use is ignored. That can only make a verdict stricter.

import { DataError } from '../../data/data-error.ts';
import { ALL_KINDS, Kind, kindOf } from '../json-instance.ts';
import { Evaluator, propertySchemas } from '../json-schema-validator.ts';
import { allowsAnything, conjunctsOf, NOTHING, type SchemaNode } from '../schema-node.ts';
import type { StepBudget } from '../step-budget.ts';
import type { NodeEquivalence } from './node-equivalence.ts';
import { isEmptyRange } from './number-range.ts';
import { unevaluatedForWriter } from './unevaluated.ts';

/** The values of some kinds that all `nodes` allow, and that no node in `excluded` allows. */
interface Conjunction {
  readonly kinds: number;
  /** Includes the nodes' `allOf`, and one alternative of each `anyOf` and `oneOf`. */
  readonly nodes: readonly SchemaNode[];
  /** The subschemas of `not`, and the alternatives of `oneOf` that were not chosen. */
  readonly excluded: readonly SchemaNode[];
}

export interface WriterCase {
  readonly kind: number;
  readonly nodes: readonly SchemaNode[];
  readonly excluded: readonly SchemaNode[];
  /** The candidate values, if their number is finite. */
  readonly values: readonly unknown[] | undefined;
}

type LimitField = `${'min' | 'max'}${'Length' | 'Items' | 'Properties'}`;

const COUNT_LIMITS: ReadonlyMap<number, readonly [LimitField, LimitField]> = new Map([
  [Kind.string, ['minLength', 'maxLength']],
  [Kind.array, ['minItems', 'maxItems']],
  [Kind.object, ['minProperties', 'maxProperties']],
]);

export class WriterCases {
  readonly #budget: StepBudget;
  readonly #equivalence: NodeEquivalence;
  readonly #isEmptyByKey = new Map<string, boolean>();
  readonly #constantsByNode = new Map<SchemaNode, ReadonlyMap<string, ReadonlyMap<string, unknown>>>();

  constructor(budget: StepBudget, equivalence: NodeEquivalence) {
    this.#budget = budget;
    this.#equivalence = equivalence;
  }

  /** Returns text that identifies a set of nodes. */
  keyOf(nodes: readonly SchemaNode[]): string {
    return [...new Set(nodes.map((node) => this.#equivalence.idOf(node)))].sort((a, b) => a - b).join();
  }

  /** Returns the cases of the values that all `nodes` allow, and that belong to `within` if it is given. */
  of(nodes: readonly SchemaNode[], within?: WriterCase): WriterCase[] {
    const start = within ? { ...within, kinds: within.kind } : { kinds: ALL_KINDS, nodes: [], excluded: [] };
    const cases: WriterCase[] = [];
    for (const { kinds, nodes: chosen, excluded } of this.#addAll([start], nodes)) {
      const all = [
        ...chosen,
        ...chosen.flatMap((node) => unevaluatedForWriter(node, excluded, this.#budget)),
      ];
      for (const kind of Object.values(Kind)) {
        if ((kinds & kind) === 0) continue;
        const writerCase = { kind, nodes: all, excluded, values: this.#finiteValues(all, kind) };
        if (!this.#isEmptyCase(writerCase)) cases.push(writerCase);
      }
    }
    return cases;
  }

  /** Returns true if the nodes certainly have no value in common. */
  isEmpty(nodes: readonly SchemaNode[]): boolean {
    const key = this.keyOf(nodes);
    if (!this.#isEmptyByKey.has(key)) {
      // A recursive schema is assumed to have values.
      this.#isEmptyByKey.set(key, false);
      this.#isEmptyByKey.set(key, this.of(nodes).length === 0);
    }
    return this.#isEmptyByKey.get(key)!;
  }

  /** Returns true if `node` certainly allows no value of the case. */
  isDisjoint(writer: WriterCase, node: SchemaNode): boolean {
    return this.hasOtherDiscriminator(writer, node) || this.of([node], writer).length === 0;
  }

  /** Returns true if a required property has other constants in `node`, as in a discriminated union. */
  hasOtherDiscriminator({ kind, nodes }: WriterCase, node: SchemaNode): boolean {
    if (kind !== Kind.object) return false;
    for (const [name, allowed] of this.#constants(node)) {
      this.#budget.spend(nodes.length);
      const written = nodes.map((item) => this.#constants(item).get(name)).find((item) => item !== undefined);
      if (written === undefined) continue;
      this.#budget.spend(written.size);
      if (written.keys().some((key) => allowed.has(key))) continue;
      if (nodes.some(({ required }) => required?.includes(name) === true)) return true;
    }
    return false;
  }

  /** Returns the schemas that the value of a property satisfies in all objects of the case. */
  propertySchemas({ nodes }: WriterCase, name: string): SchemaNode[] {
    this.#budget.spend(nodes.length);
    const forbidsName = ({ propertyNames }: SchemaNode): boolean =>
      propertyNames !== undefined && !this.mayAllow([propertyNames], name);
    return nodes.some(forbidsName)
      ? [NOTHING]
      : nodes.flatMap((node) => propertySchemas(node, name, this.#budget));
  }

  /** Returns false if the nodes reject the value, whether or not a validator checks formats. */
  mayAllow(nodes: readonly SchemaNode[], value: unknown): boolean {
    return [false, true].some((formats) =>
      nodes.every((node) => this.#allows(node, value, formats) !== false),
    );
  }

  /** Returns false if the writer allows a value and the reader does not, with or without format checks. */
  isReadable(value: unknown, writer: readonly SchemaNode[], reader: SchemaNode): boolean {
    return [false, true].every(
      (formats) =>
        this.#allows(reader, value, formats) === true ||
        writer.some((node) => this.#allows(node, value, formats) === false),
    );
  }

  /** Returns undefined if the evaluation reaches a defect. */
  #allows(node: SchemaNode, value: unknown, assertFormats: boolean): boolean | undefined {
    try {
      return new Evaluator(this.#budget, { assertFormats }).evaluate(node, value) === undefined;
    } catch (error) {
      if (error instanceof DataError) return undefined;
      throw error;
    }
  }

  /** Returns the `enum` or `const` of each property that has one. */
  #constants(node: SchemaNode): ReadonlyMap<string, ReadonlyMap<string, unknown>> {
    const known = this.#constantsByNode.get(node);
    if (known !== undefined) return known;
    const constants = new Map<string, ReadonlyMap<string, unknown>>();
    for (const { properties = [] } of conjunctsOf(node)) {
      for (const [name, schema] of properties) {
        const conjuncts = [...conjunctsOf(schema)];
        this.#budget.spend(conjuncts.length);
        const values = conjuncts.find((item) => item.values !== undefined)?.values;
        if (values !== undefined) constants.set(name, values);
      }
    }
    this.#constantsByNode.set(node, constants);
    return constants;
  }

  #addAll(conjunctions: Conjunction[], nodes: readonly SchemaNode[]): Conjunction[] {
    return nodes.reduce((result, node) => result.flatMap((item) => this.#add(item, node)), conjunctions);
  }

  #add(conjunction: Conjunction, node: SchemaNode): Conjunction[] {
    const { nodes, excluded } = conjunction;
    this.#budget.spend(10 + nodes.length + (excluded.length >> 3));
    const kinds = conjunction.kinds & node.kinds;
    if (kinds === 0 || (node.not !== undefined && allowsAnything(node.not))) return [];
    if (nodes.includes(node)) return [conjunction];
    const { allOf = [], anyOf, oneOf, not } = node;
    const added = {
      kinds,
      nodes: [...nodes, node],
      excluded: not === undefined ? excluded : [...excluded, not],
    };
    let result = this.#addAll([added], allOf);
    if (anyOf !== undefined)
      result = result.flatMap((item) => anyOf.flatMap((chosen) => this.#add(item, chosen)));
    if (oneOf === undefined) return result;
    return result.flatMap((item) =>
      oneOf.flatMap((chosen, index) =>
        this.#add({ ...item, excluded: [...item.excluded, ...oneOf.toSpliced(index, 1)] }, chosen),
      ),
    );
  }

  #finiteValues(nodes: readonly SchemaNode[], kind: number): readonly unknown[] | undefined {
    const listed = nodes.find(({ values }) => values !== undefined)?.values;
    const candidates = kind === Kind.null ? [null] : kind === Kind.boolean ? [false, true] : listed?.values();
    if (candidates === undefined) return undefined;
    this.#budget.spend(listed?.size ?? 0);
    // Evaluating a union for each of its alternatives would take quadratic time.
    const leaves = nodes.filter(({ allOf, anyOf, oneOf }) => (allOf ?? anyOf ?? oneOf) === undefined);
    return [...candidates].filter((value) => kindOf(value) === kind && this.mayAllow(leaves, value));
  }

  #isEmptyCase(writer: WriterCase): boolean {
    const { kind, nodes, values } = writer;
    if (values !== undefined) return values.length === 0;
    const limits = COUNT_LIMITS.get(kind);
    if (limits === undefined) return isEmptyRange(nodes, kind);
    if ((strictestLimit(nodes, limits[0]) ?? 0) > (strictestLimit(nodes, limits[1]) ?? Infinity)) return true;
    return (
      kind === Kind.object &&
      requiredNames(nodes)
        .values()
        .some((name) => this.isEmpty(this.propertySchemas(writer, name)))
    );
  }
}

/** Returns the strictest value of a keyword such as `maxLength`, or undefined if no node has it. */
export function strictestLimit(nodes: readonly SchemaNode[], field: LimitField): number | undefined {
  const limits = nodes.flatMap((node) => node[field] ?? []);
  const stricter = field.startsWith('min') ? Math.max : Math.min;
  return limits.length === 0 ? undefined : limits.reduce((a, b) => stricter(a, b));
}

export function requiredNames(nodes: readonly SchemaNode[]): Set<string> {
  return new Set(nodes.flatMap(({ required }) => required ?? []));
}
