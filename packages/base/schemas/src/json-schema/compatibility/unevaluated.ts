// Rewrites `unevaluatedProperties` and `unevaluatedItems` as `additionalProperties` and `items`. Which
// subschemas evaluate a property can depend on the value, so the result is an approximation.
//
// Invariant: the result for a writer allows at least the values that the keyword allows, and the result for
// a reader at most those values.

import { ALL_KINDS } from '../json-instance.ts';
import { ANYTHING, inPlaceSubschemas, type SchemaNode } from '../schema-node.ts';
import type { StepBudget } from '../step-budget.ts';

/** Assumes that every subschema applies, except those in `excluded`. */
export function unevaluatedForWriter(
  node: SchemaNode,
  excluded: readonly SchemaNode[],
  budget: StepBudget,
): SchemaNode[] {
  if ((node.unevaluatedProperties ?? node.unevaluatedItems) === undefined) return [];
  const applied = collect(node, budget, (item) =>
    inPlaceSubschemas(item).filter((inner) => !excluded.includes(inner)),
  );
  if (applied.some(({ defect }) => defect !== undefined)) return [];
  return [
    rewrite(
      applied,
      applied.some(({ contains }) => contains !== undefined),
    ),
  ];
}

/** Assumes that only `allOf` applies, and the alternatives for which `alwaysApplies` returns true. */
export function unevaluatedForReader(
  node: SchemaNode,
  alwaysApplies: (alternative: SchemaNode) => boolean,
  budget: StepBudget,
): SchemaNode[] {
  if ((node.unevaluatedProperties ?? node.unevaluatedItems) === undefined) return [];
  const applied = collect(node, budget, ({ allOf = [], anyOf = [], oneOf = [] }) => [
    ...allOf,
    ...[...anyOf, ...oneOf].filter((alternative) => alwaysApplies(alternative)),
  ]);
  return [rewrite(applied, false)];
}

function collect(
  root: SchemaNode,
  budget: StepBudget,
  children: (node: SchemaNode) => SchemaNode[],
): SchemaNode[] {
  const nodes = new Set([root]);
  for (const node of nodes) {
    budget.spend(10 + (node.properties?.size ?? 0));
    for (const child of children(node)) nodes.add(child);
  }
  return [...nodes];
}

/** @param applied the node with the keyword, followed by its subschemas */
function rewrite(applied: readonly SchemaNode[], mayEvaluateAnyItem: boolean): SchemaNode {
  const [root, ...subschemas] = applied;
  const result: SchemaNode = { kinds: ALL_KINDS };
  const evaluatesAllProperties =
    applied.some((node) => node.additionalProperties !== undefined) ||
    subschemas.some((node) => node.unevaluatedProperties !== undefined);
  if (root!.unevaluatedProperties !== undefined && !evaluatesAllProperties) {
    const allowAll = <Key>(keys: Key[]): Map<Key, SchemaNode> => new Map(keys.map((key) => [key, ANYTHING]));
    result.properties = allowAll(applied.flatMap((node) => [...(node.properties?.keys() ?? [])]));
    result.patternProperties = allowAll(
      applied.flatMap((node) => [...(node.patternProperties?.keys() ?? [])]),
    );
    result.additionalProperties = root!.unevaluatedProperties;
  }
  const evaluatesAllItems =
    applied.some((node) => node.items !== undefined) ||
    subschemas.some((node) => node.unevaluatedItems !== undefined);
  if (root!.unevaluatedItems !== undefined && !evaluatesAllItems && !mayEvaluateAnyItem) {
    const length = applied.reduce((longest, node) => Math.max(longest, node.prefixItems?.length ?? 0), 0);
    result.prefixItems = Array.from({ length }, () => ANYTHING);
    result.items = root!.unevaluatedItems;
  }
  return result;
}
