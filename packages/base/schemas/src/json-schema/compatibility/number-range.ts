// Compares the numeric bounds of schemas exactly. For integers, `> 0` and `>= 1` are the same bound.

import { fromBigInt } from '../../data/exact-number.ts';
import { compareNumbers, floorOf, isMultipleOf, Kind } from '../json-instance.ts';
import type { Bound, SchemaNode } from '../schema-node.ts';

export type Side = 'minimum' | 'maximum';

const SIGNS = { minimum: 1, maximum: -1 } as const;

/** Returns the strictest of the nodes' bounds on one side. */
export function strictestBound(nodes: readonly SchemaNode[], side: Side): Bound | undefined {
  let strictest: Bound | undefined;
  for (const { [side]: bound } of nodes)
    if (bound !== undefined && !impliesBound(strictest, bound, side, Kind.fraction)) strictest = bound;
  return strictest;
}

/** Returns whether every number of the kind that satisfies `given` also satisfies `wanted`. */
export function impliesBound(given: Bound | undefined, wanted: Bound, side: Side, kind: number): boolean {
  if (given === undefined) return false;
  const { value, isExclusive } = kind === Kind.integer ? roundInward(given, side) : given;
  const order = SIGNS[side] * compareNumbers(value, wanted.value);
  return order > 0 || (order === 0 && (isExclusive || !wanted.isExclusive));
}

/** Returns true if the nodes certainly allow no number of the kind. */
export function isEmptyRange(nodes: readonly SchemaNode[], kind: number): boolean {
  const isIntegral = ({ multipleOf }: SchemaNode): boolean =>
    multipleOf !== undefined && isMultipleOf(multipleOf, 1);
  if (kind === Kind.fraction && nodes.some(isIntegral)) return true;
  const maximum = strictestBound(nodes, 'maximum');
  if (maximum === undefined) return false;
  const aboveMaximum = { value: maximum.value, isExclusive: !maximum.isExclusive };
  return impliesBound(strictestBound(nodes, 'minimum'), aboveMaximum, 'minimum', kind);
}

function roundInward(bound: Bound, side: Side): Bound {
  const { value, isExclusive } = bound;
  // The digits of a huge bound could exceed the limit of an ExactNumber.
  if (Math.abs(Number(value)) > 1e100) return bound;
  const isInteger = isMultipleOf(value, 1);
  if (isInteger && !isExclusive) return bound;
  const step = side === 'minimum' ? 1n : isInteger ? -1n : 0n;
  return { value: fromBigInt(floorOf(value) + step), isExclusive: false };
}
