// Finds the change events that say the same about their table. A batch has few such forms, so the shape need
// not be compared with each of its events. It does no I/O.
//
// Invariant: events of one form differ only in their values and their positions.

import type { Change } from '../changes.ts';
import type { SourceShape } from './source-shape.ts';
import { isRetyped } from './type-changes.ts';

/** Omits each change that reveals nothing beyond the one before it and the one after it. */
export function omitRepeatedForms(changes: readonly Change[]): Change[] {
  const continues = changes.map((change, index) => {
    const previous = changes[index - 1];
    if (previous === undefined || !hasSameForm(previous, change)) return false;
    const [a, b] = [previous.event!.position, change.event!.position];
    return a.sentAtMs <= b.sentAtMs && (a.previousLsn - b.previousLsn || a.lsn - b.lsn) <= 0;
  });
  return changes.filter((_, index) => !continues[index] || continues[index + 1] !== true);
}

/** Returns true only for whole rows, whose types are all declared. */
export function hasSameForm(a: Change, b: Change): boolean {
  const { event, types } = a;
  if (event === undefined || b.event === undefined || types === undefined || types !== b.types) return false;
  if (a.action !== 'write' || b.action !== 'write' || a.table !== b.table) return false;
  const { source, isCopy, readUnique, columns } = b.event;
  return (
    event.source === source &&
    event.isCopy === isCopy &&
    event.readUnique === readUnique &&
    a.fields.size === b.fields.size &&
    event.columns.length === columns.length &&
    event.columns.every((name, index) => name === columns[index] && types.has(name)) &&
    hasSameKeyTypes(a.key, b.key)
  );
}

/** Returns whether the change has the shape's columns and types, so that it fits with any values. */
export function isCurrentForm({ columns }: SourceShape, { event, types }: Change): boolean {
  return (
    event?.columns.length === columns.length &&
    columns.every(({ name, declared }, index) => {
      const type = types?.get(name);
      return name === event.columns[index] && type && declared && !isRetyped(type, declared.type);
    })
  );
}

function hasSameKeyTypes(a: Change['key'], b: Change['key']): boolean {
  if (a.size !== b.size) return false;
  const names = b.keys();
  for (const [name, { schema, value }] of a) {
    if (names.next().value !== name) return false;
    const other = b.get(name)!;
    if (schema !== other.schema) return false;
    if (schema === undefined && (typeof value === 'object' || typeof value !== typeof other.value))
      return false;
  }
  return true;
}
