// Decides whether two schemas have the same keywords, apart from annotations and the order of properties.
// Unchanged parts of a schema are therefore compatible, even if they use keywords that the other rules cannot
// reason about.
//
// Invariant: equivalent nodes allow the same values, unless they contain dynamic references.

import { valueKey } from '../../data/value-key.ts';
import type { SchemaNode } from '../schema-node.ts';
import type { StepBudget } from '../step-budget.ts';
import { RecursiveMemo } from './recursive-memo.ts';

interface Shape {
  readonly id: number;
  /** The same for nodes whose keywords differ only in their subschemas. */
  readonly signature: number;
  readonly subschemas: readonly SchemaNode[];
}

export class NodeEquivalence {
  readonly #budget: StepBudget;
  readonly #shapes = new Map<SchemaNode, Shape>();
  readonly #signatures = new Map<string, number>();
  readonly #memo = new RecursiveMemo(true);

  constructor(budget: StepBudget) {
    this.#budget = budget;
  }

  /** Returns a number that identifies the node. */
  idOf(node: SchemaNode): number {
    return this.#shape(node).id;
  }

  areEquivalent(a: SchemaNode, b: SchemaNode): boolean {
    this.#budget.spend(1);
    if (a === b) return true;
    const left = this.#shape(a);
    const right = this.#shape(b);
    if (left.signature !== right.signature) return false;
    return (
      left.subschemas.length === 0 ||
      this.#memo.get(`${left.id} ${right.id}`, () =>
        left.subschemas.every((node, index) => this.areEquivalent(node, right.subschemas[index]!)),
      )
    );
  }

  #shape(node: SchemaNode): Shape {
    const known = this.#shapes.get(node);
    if (known !== undefined) return known;
    const subschemas: SchemaNode[] = [];
    const one = (item: SchemaNode | undefined): unknown => item && subschemas.push(item);
    const byName = (entries: Iterable<readonly [string, SchemaNode]> = []): unknown =>
      [...entries].sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, item]) => [name, one(item)]);
    // The type makes sure that no field is forgotten.
    const fields: Record<Exclude<keyof SchemaNode, 'annotations'>, unknown> = {
      kinds: node.kinds,
      values: node.values && [...node.values.keys()].sort(),
      minimum: node.minimum && valueKey(node.minimum),
      maximum: node.maximum && valueKey(node.maximum),
      multipleOf: valueKey(node.multipleOf),
      minLength: node.minLength,
      maxLength: node.maxLength,
      pattern: node.pattern?.source,
      format: node.format,
      prefixItems: node.prefixItems?.map(one),
      items: one(node.items),
      unevaluatedItems: one(node.unevaluatedItems),
      minItems: node.minItems,
      maxItems: node.maxItems,
      uniqueItems: node.uniqueItems,
      contains: one(node.contains),
      minContains: node.minContains,
      maxContains: node.maxContains,
      properties: byName(node.properties),
      patternProperties: byName(
        node.patternProperties?.entries().map(([{ source }, item]) => [source, item]),
      ),
      additionalProperties: one(node.additionalProperties),
      unevaluatedProperties: one(node.unevaluatedProperties),
      propertyNames: one(node.propertyNames),
      required: node.required?.toSorted(),
      minProperties: node.minProperties,
      maxProperties: node.maxProperties,
      dependentRequired: node.dependentRequired && valueKey(node.dependentRequired),
      dependentSchemas: byName(node.dependentSchemas),
      allOf: node.allOf?.map(one),
      anyOf: node.anyOf?.map(one),
      oneOf: node.oneOf?.map(one),
      not: one(node.not),
      conditional: node.conditional && Object.values(node.conditional).map(one),
      dynamicRef: node.dynamicRef?.anchor,
      defect: node.defect,
    };
    const text = JSON.stringify(fields);
    if (!this.#signatures.has(text)) this.#signatures.set(text, this.#signatures.size);
    const shape = { id: this.#shapes.size, signature: this.#signatures.get(text)!, subschemas };
    this.#shapes.set(node, shape);
    return shape;
  }
}
