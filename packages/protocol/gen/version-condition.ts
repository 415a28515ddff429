/**
 * Builds minimal conditions on the version `v`. For example, a field with versions 10+ needs no condition
 * inside a struct that exists only since version 12.
 */

import { intersect, isEmptyRange, type VersionRange } from './schema.ts';

/** A constant, or the source text of an expression of `v`. */
export type Condition = boolean | string;

/** Returns the condition for `v` being in `range`, given that it is in `known`. */
export function inRange(range: VersionRange, known: VersionRange): Condition {
  const both = intersect(range, known);
  if (isEmptyRange(both)) return false;
  const low = both.from > known.from;
  const high = both.to < known.to;
  if (!low && !high) return true;
  if (low && high)
    return both.from === both.to ? `v === ${both.from}` : `v >= ${both.from} && v <= ${both.to}`;
  return low ? `v >= ${both.from}` : `v <= ${both.to}`;
}

/** Returns an expression that evaluates `yes` if the condition holds and `no` otherwise. */
export function chooseExpression(condition: Condition, yes: string, no: string): string {
  if (condition === true || yes === no) return yes;
  return condition === false ? no : `(${condition} ? ${yes} : ${no})`;
}

/** Returns a statement that runs `yes` if the condition holds and `no` otherwise. */
export function chooseStatement(condition: Condition, yes: string, no: string): string {
  if (condition === true || yes === no) return yes;
  if (condition === false) return no;
  return no === '' ? `if (${condition}) { ${yes} }` : `if (${condition}) { ${yes} } else { ${no} }`;
}
