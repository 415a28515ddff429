// Compares the types that a source declares with each other, and with a replica's columns. It does no I/O.

import { type SourceType, toNumericSize } from '@moldau/change-events/types';
import type { Data } from '@moldau/schemas/data/schema';
import { canStore, familyOf, WIDER_TYPES } from '../column-types.ts';
import type { Column, ColumnType } from '../table-definition.ts';
import { hasSameOrder } from './enum-labels.ts';

/** The families for which `canStore` knows every limit. */
const CHECKED_FAMILIES = /^(?:numeric|float8|text|bpchar|time(?:stamp)?(?:tz)?)(?:\[\])?$/;

export function toColumnType({ name, oid, modifier = -1, isArray }: SourceType): ColumnType {
  return {
    name: oid === undefined ? name : 'user-defined',
    ownName: name,
    modifier,
    array: isArray === true,
  };
}

export function hasType(column: ColumnType, { name, modifier = -1, isArray }: SourceType): boolean {
  return column.ownName === name && column.modifier === modifier && column.array === (isArray === true);
}

/** Returns true also for a type that was renamed, or was restored with another OID. */
function isSameType(a: SourceType, b: SourceType): boolean {
  const isSameBase = a.name === b.name || (a.oid !== undefined && a.oid === b.oid);
  return isSameBase && a.modifier === b.modifier && a.isArray === b.isArray;
}

/** Returns whether the column of a replica needs another definition. New labels and NOT NULL do not count. */
export function isRetyped(a: SourceType, b: SourceType): boolean {
  if (!isSameType(a, b) || a.name !== b.name) return true;
  return (
    a.domain !== b.domain || a.collation !== b.collation || !hasSameOrder(a.labels ?? [], b.labels ?? [])
  );
}

/** A replica keeps the former labels of an enum, so it can have a new one already, in another place. */
export function gainsLabels({ labels: former }: SourceType, { labels }: SourceType): boolean {
  return former !== undefined && !new Set(labels).isSubsetOf(new Set(former));
}

/** Returns true for a renamed type, a new collation and a longer string, which need no rewrite. */
export function keepsValues(former: SourceType, current: SourceType): boolean {
  const areStrings = [former, current].every((type) => familyOf(toColumnType(type)) === 'text');
  return areStrings
    ? (current.modifier ?? Infinity) >= (former.modifier ?? Infinity)
    : isSameType(former, current);
}

/** Returns whether a value from before a migration is valid for the column's current type. */
export function survivesRetype(data: Data, former: SourceType, current: SourceType): boolean {
  if (isSameType(former, current)) return true;
  const { labels } = current;
  // Drizzle replaces an enum by way of `text`.
  if (labels !== undefined && former.name === 'text' && former.isArray === current.isArray)
    return [data.value].flat().every((value) => typeof value === 'string' && labels.includes(value));
  const column = toColumnType(current);
  const family = familyOf(column);
  return family === familyOf(toColumnType(former)) && CHECKED_FAMILIES.test(family) && canStore(data, column);
}

/** Returns a type that holds all values of the column and of the source's type, if the column does not. */
export function findWiderType(column: Column, type: SourceType): SourceType | undefined {
  if (type.oid !== undefined || column.array !== (type.isArray === true)) return undefined;
  const { modifier, domain: _, ...unlimited } = type;
  if (type.name !== column.name)
    return WIDER_TYPES[column.name]?.includes(type.name) === true ? unlimited : undefined;
  if (column.modifier < 0 || column.modifier === modifier || !CHECKED_FAMILIES.test(familyOf(column)))
    return undefined;
  if (modifier === undefined) return unlimited;
  if (type.name !== 'numeric') return modifier > column.modifier ? { ...unlimited, modifier } : undefined;
  const from = toNumericSize(column.modifier);
  const to = toNumericSize(modifier);
  const holdsAll = to.scale >= from.scale && to.precision - to.scale >= from.precision - from.scale;
  return holdsAll ? { ...unlimited, modifier } : unlimited;
}
