// Removes the error of floating-point arithmetic from the fields that a topic's schema declares as decimals.
// A page that computes 5 * 19.99 sends 99.94999999999999, and the schema would reject that order.
//
// Invariant: a number changes by less than a millionth of its last declared digit, so 19.999 stays invalid.

import { isNumeric } from '@moldau/schemas/data/exact-number';
import { getScale, isDecimal } from '@moldau/schemas/data/logical-type';
import { type DataSchema, isPlainObject, memoizeBySchema } from '@moldau/schemas/data/schema';

const TOLERANCE = 1e-6;
/** In units of the last declared digit. Above it, a double is too coarse for TOLERANCE. */
const MAX_UNITS = 2 ** 32;

const decimalFields = memoizeBySchema(({ fields = [] }) => fields.filter(hasDecimal));

/** Returns the value. Objects and arrays are changed in place. */
export function roundDecimals(value: unknown, schema: DataSchema): unknown {
  const { items, values } = schema;
  if (isNumeric(value) && isDecimal(schema)) {
    const factor = 10 ** getScale(schema);
    const units = Number(value) * factor;
    const rounded = Math.round(units) / factor;
    const isClose = Math.abs(units) < MAX_UNITS && Math.abs(units - Math.round(units)) < TOLERANCE;
    // `|| 0` avoids a negative zero.
    return isClose && rounded !== Number(value) ? rounded || 0 : value;
  }
  if (Array.isArray(value) && items !== undefined)
    for (const [index, item] of value.entries()) value[index] = roundDecimals(item, items);
  if (!isPlainObject(value)) return value;
  const object: Record<string, unknown> = value;
  if (values !== undefined) for (const name in value) object[name] = roundDecimals(value[name], values);
  for (const each of decimalFields(schema))
    if (Object.hasOwn(value, each.field)) object[each.field] = roundDecimals(value[each.field], each);
  return value;
}

function hasDecimal(schema: DataSchema | undefined): boolean {
  if (schema === undefined) return false;
  return isDecimal(schema) || hasDecimal(schema.items ?? schema.values) || decimalFields(schema).length > 0;
}
