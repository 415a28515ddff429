// The compiled form of a JSON Schema, which validation and the compatibility rules share. It is the same for
// all drafts, and uses the keywords of draft 2020-12.
//
// Invariants:
// - A node allows a value if all of its fields do. An absent field allows every value.
// - References are resolved, so the graph can have cycles. Every cycle passes through a property, an item or
//   a dynamic reference.

import { ALL_KINDS, type JsonNumber } from './json-instance.ts';
import type { Pattern } from './pattern/pattern.ts';

export interface Bound {
  readonly value: JsonNumber;
  readonly isExclusive: boolean;
}

/** Maps the `$dynamicAnchor` names of one schema resource to nodes. `$recursiveAnchor` has the name ''. */
export type DynamicAnchors = ReadonlyMap<string, SchemaNode>;

export interface SchemaNode {
  /** The allowed kinds, as a bit mask. */
  kinds: number;
  /** The values that `enum` and `const` allow, by valueKey(). */
  values?: ReadonlyMap<string, unknown> | undefined;

  minimum?: Bound | undefined;
  maximum?: Bound | undefined;
  multipleOf?: JsonNumber | undefined;

  minLength?: number | undefined;
  maxLength?: number | undefined;
  pattern?: Pattern | undefined;
  format?: string | undefined;

  prefixItems?: readonly SchemaNode[] | undefined;
  items?: SchemaNode | undefined;
  unevaluatedItems?: SchemaNode | undefined;
  minItems?: number | undefined;
  maxItems?: number | undefined;
  uniqueItems?: boolean | undefined;
  contains?: SchemaNode | undefined;
  minContains?: number | undefined;
  maxContains?: number | undefined;

  properties?: ReadonlyMap<string, SchemaNode> | undefined;
  patternProperties?: ReadonlyMap<Pattern, SchemaNode> | undefined;
  additionalProperties?: SchemaNode | undefined;
  unevaluatedProperties?: SchemaNode | undefined;
  propertyNames?: SchemaNode | undefined;
  required?: readonly string[] | undefined;
  minProperties?: number | undefined;
  maxProperties?: number | undefined;
  dependentRequired?: ReadonlyMap<string, readonly string[]> | undefined;
  dependentSchemas?: ReadonlyMap<string, SchemaNode> | undefined;

  /** Includes the target of `$ref`. */
  allOf?: readonly SchemaNode[] | undefined;
  anyOf?: readonly SchemaNode[] | undefined;
  oneOf?: readonly SchemaNode[] | undefined;
  not?: SchemaNode | undefined;
  /** `if`, `then` and `else`. */
  conditional?: { readonly test: SchemaNode; readonly ifTrue: SchemaNode; readonly ifFalse: SchemaNode };
  /** A dynamic reference whose target depends on the path of the evaluation. */
  dynamicRef?: { readonly anchor: string; readonly fallback: SchemaNode };

  /** Why the node cannot be evaluated, such as an unresolved reference. A new schema has no such node. */
  defect?: string | undefined;
  /** Information about the node that does not affect which values it allows. */
  readonly annotations?: {
    readonly location: string;
    readonly hasDefault: boolean;
    readonly dynamicAnchors: DynamicAnchors;
  };
}

export const ANYTHING: SchemaNode = Object.freeze({ kinds: ALL_KINDS });
export const NOTHING: SchemaNode = Object.freeze({ kinds: 0 });

/** Returns true for `true`, `{}` and schemas that have only annotations. */
export function allowsAnything(node: SchemaNode): boolean {
  if (node.kinds !== ALL_KINDS) return false;
  return Object.entries(node).every(
    ([field, value]) => value === undefined || field === 'kinds' || field === 'annotations',
  );
}

/** Returns the subschemas that apply to the same value as `node`. */
export function inPlaceSubschemas(node: SchemaNode): SchemaNode[] {
  const { allOf = [], anyOf = [], oneOf = [], not, conditional, dependentSchemas } = node;
  return [
    ...allOf,
    ...anyOf,
    ...oneOf,
    ...(not === undefined ? [] : [not]),
    ...Object.values(conditional ?? {}),
    ...(dependentSchemas?.values() ?? []),
  ];
}

/** Returns `node` and the nodes that it includes through `allOf` and `$ref`. */
export function conjunctsOf(node: SchemaNode): Set<SchemaNode> {
  const nodes = new Set([node]);
  for (const { allOf = [] } of nodes) for (const item of allOf) nodes.add(item);
  return nodes;
}
