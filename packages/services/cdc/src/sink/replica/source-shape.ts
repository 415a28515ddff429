// Derives the migrations of a source table from its change events, and fits earlier events to the result. It
// does no I/O. The partitions of a topic arrive in any order, so the position decides which is later.
//
// Invariants:
// - An earlier event never undoes a migration.
// - A column is dropped only if the source has sent it, and has since copied a row without it.
// - A value or a row is omitted only if a later migration has replaced it, after which the source copies the
//   table or reports it.

import type { EventPosition } from '@moldau/change-events';
import { describeKeyTypes, type SourceType, type SourceTypes } from '@moldau/change-events/types';
import { getLogicalType } from '@moldau/schemas/data/logical-type';
import type { Data } from '@moldau/schemas/data/schema';
import { isSameSet } from '../../database/index-columns.ts';
import type { Change, ReplicaEvent } from '../changes.ts';
import { familyOf, newColumn } from '../column-types.ts';
import { gainsLabels, isRetyped, keepsValues, survivesRetype } from './type-changes.ts';

export interface ShapeColumn {
  name: string;
  /** Absent while all values were null. Its position can be before that of the table for the same reason. */
  type?: { readonly family: string; readonly position: EventPosition };
  /** Present if the source declares its types. It has precedence over `type`. */
  declared?: { readonly type: SourceType; readonly position: EventPosition };
  /** All labels of the replica's enum before and after its last rename. */
  renamedLabels?: { readonly from: readonly string[]; readonly to: readonly string[] } | undefined;
}

/** The sink stores this, so a new field must be optional. */
export interface SourceShape {
  /** The position of the latest event. */
  position: EventPosition;
  key: readonly string[];
  /** The names and the types of the key. */
  keySignature: string;
  /** See `describeKeyTypes`. */
  keyTypes?: string | undefined;
  columns: ShapeColumn[];
  /** The columns that the source no longer sends, and that the replica still has. */
  retired: ShapeColumn[];
  /** The columns of each unique constraint other than the key. Absent if the latest event does not say. */
  unique?: readonly (readonly string[])[] | undefined;
  /** Those that any event has listed. */
  seenUnique?: readonly (readonly string[])[] | undefined;
}

/** What a replica must do before it can apply an event, in this order. */
export interface Migration {
  /** The new names, by the former ones. */
  readonly renamed: ReadonlyMap<string, string>;
  /** The names of the previous key, if the key has changed. */
  readonly formerKey: readonly string[] | undefined;
  readonly retyped: readonly Retype[];
  /** The columns that are no longer NOT NULL. */
  readonly optional: readonly string[];
  readonly dropped: readonly string[];
}

export interface Retype {
  readonly name: string;
  readonly formerFamily?: string;
  readonly formerType?: SourceType;
  /** True if the earlier values are valid for the new type. The source may then not copy the table. */
  readonly keepsValues?: boolean;
}

const MAX_SEEN_UNIQUE = 100;
const NO_RENAMES: ReadonlyMap<string, string> = new Map();

/** Returns the shape before a table's first event. */
export function createSourceShape({ key }: Change, { position, readUnique }: ReplicaEvent): SourceShape {
  return {
    position,
    key: [...key.keys()],
    keySignature: toSignature(key),
    columns: [],
    retired: [],
    unique: readUnique(),
  };
}

/** Updates the shape for an event. Returns undefined if the replica needs no change. */
export function advanceShape(shape: SourceShape, change: Change, event: ReplicaEvent): Migration | undefined {
  const isLatest = !isBefore(event.position, shape.position);
  const unique = event.readUnique();
  for (const names of unique ?? [])
    if (!hasSeenUnique(shape, names))
      shape.seenUnique = [...(shape.seenUnique ?? []), names].slice(-MAX_SEEN_UNIQUE);
  const key = [...change.key.keys()];
  const keySignature = toSignature(change.key);
  const hasOtherKey = keySignature !== shape.keySignature || hasOtherKeyTypes(shape, change);
  if (hasOtherKey && !isLatest) return undefined;
  // A new type can leave the bytes of a key unchanged. No delete of a former key then repeats this delete.
  if (change.action === 'delete' && !(hasOtherKey && areEqual(key, shape.key))) return undefined;
  const formerKey = hasOtherKey ? shape.key : undefined;
  const renamed = isLatest && change.action !== 'delete' ? setColumns(shape, event.columns, key) : NO_RENAMES;
  if (isLatest) Object.assign(shape, { position: event.position, key, keySignature, unique });
  if (isLatest) shape.keyTypes = describeKeyTypes(key, change.types);
  const inferred = setTypes(shape, change, event.position);
  const { retyped, optional } = setDeclaredTypes(shape, change, event);
  retyped.push(...inferred);
  const dropped = event.isCopy ? namesOf(shape.retired).filter((name) => !event.columns.includes(name)) : [];
  if (dropped.length > 0) shape.retired = shape.retired.filter(({ name }) => !dropped.includes(name));
  if (!hasOtherKey && renamed.size + retyped.length + optional.length + dropped.length === 0)
    return undefined;
  return { renamed, formerKey, retyped, optional, dropped };
}

/** Returns the change with the shape's columns, or undefined if it has another key. */
export function fitToShape(shape: SourceShape, change: Change): Change | undefined {
  const { action, event } = change;
  if (action === 'truncate' || (action !== 'delete' && event === undefined)) return change;
  if (change.formerKey === 'reencoded' || toSignature(change.key) !== shape.keySignature) return undefined;
  if (hasOtherKeyTypes(shape, change)) return undefined;
  if (action === 'delete') return change;
  const renamed = findRenames(event!.columns, namesOf(shape.columns), () => false);
  const sentNames = new Map(event!.columns.map((name) => [renamed.get(name) ?? name, name]));
  const fields = new Map<string, Data>();
  const cleared: string[] = [];
  for (const column of [...shape.columns, ...shape.retired]) {
    const { name } = column;
    const sentName = sentNames.get(name);
    const data = sentName === undefined ? undefined : change.fields.get(sentName);
    if (sentName === undefined || (data && !isCurrent(data, change.types?.get(sentName), column)))
      cleared.push(name);
    else if (data !== undefined) fields.set(name, toCurrentLabels(data, change.types?.get(sentName), column));
  }
  return { ...change, fields, cleared };
}

/** Returns whether the change has a label from before a rename, which `fitToShape` can have to translate. */
export function hasFormerLabel({ columns }: SourceShape, { fields }: Change): boolean {
  return columns.some(({ name, renamedLabels: renamed }) =>
    renamed?.from.some(
      (label, index) =>
        label !== renamed.to[index] && [fields.get(name)?.value].flat(Infinity).includes(label),
    ),
  );
}

/** Whether the source is known to allow rows that are equal in these columns. */
export function lacksUnique({ key, unique }: SourceShape, columns: readonly string[]): boolean {
  return unique !== undefined && ![key, ...unique].some((each) => isSameSet(each, columns));
}

export function hasSeenUnique({ seenUnique = [] }: SourceShape, columns: readonly string[]): boolean {
  return seenUnique.some((each) => isSameSet(each, columns));
}

/** Returns the latest types that the source has declared. */
export function listDeclaredTypes({ columns, retired }: SourceShape): SourceTypes {
  const types = new Map<string, SourceType>();
  for (const column of [...columns, ...retired]) {
    if (column.declared === undefined) continue;
    const { isRequired: _, ...optional } = column.declared.type;
    types.set(column.name, retired.includes(column) ? optional : column.declared.type);
  }
  return types;
}

/** Returns false if a later migration has replaced the value. */
function isCurrent(data: Data, sent: SourceType | undefined, { type, declared }: ShapeColumn): boolean {
  if (sent !== undefined && declared !== undefined) return survivesRetype(data, sent, declared.type);
  const family = familyOfData(data);
  return family === undefined || family === type?.family;
}

/** The source reads the labels later than the row, so a header can have the new name of an old value. */
function toCurrentLabels(data: Data, sent: SourceType | undefined, column: ShapeColumn): Data {
  const { renamedLabels: renamed, declared } = column;
  if (renamed === undefined || sent?.labels === undefined || sent.oid !== declared?.type.oid) return data;
  const { labels } = sent;
  const isFormer = areEqual(labels, renamed.from);
  const translate = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(translate);
    if (typeof value !== 'string' || (!isFormer && labels.includes(value))) return value;
    return renamed.to[renamed.from.indexOf(value)] ?? value;
  };
  return { ...data, value: translate(data.value) };
}

function hasOtherKeyTypes({ keyTypes }: SourceShape, { key, types }: Change): boolean {
  return keyTypes !== undefined && (describeKeyTypes(key.keys(), types) ?? keyTypes) !== keyTypes;
}

function setDeclaredTypes(
  shape: SourceShape,
  { key, fields, types }: Change,
  { position, isCopy }: ReplicaEvent,
): { retyped: Retype[]; optional: string[] } {
  const retyped: Retype[] = [];
  const optional: string[] = [];
  for (const column of shape.columns) {
    const { name, declared } = column;
    const type = key.has(name) || fields.has(name) ? types?.get(name) : undefined;
    if (type === undefined || (declared !== undefined && isBefore(position, declared.position))) continue;
    const { from } = (type.oid === declared?.type.oid && column.renamedLabels) || {};
    // The source notices a rename for each table separately. It copies the table if the rename is undone.
    if (from && !isCopy && areEqual(from, type.labels ?? [])) continue;
    column.declared = { type, position };
    if (declared === undefined || declared.type === type) continue;
    const { oid, labels, isRequired } = declared.type;
    // An enum never loses a label. A copy that began before the label was added does not know it.
    if (labels && type.labels && oid === type.oid && labels.length > type.labels.length)
      column.declared = { type: { ...type, labels }, position };
    const kept = column.declared.type.labels ?? [];
    const renamedTo = column.renamedLabels?.to;
    if (
      renamedTo &&
      (!from ||
        !areEqual(
          renamedTo,
          kept.filter((label) => renamedTo.includes(label)),
        ))
    )
      column.renamedLabels = undefined;
    if (isRetyped(declared.type, type) || gainsLabels(declared.type, type))
      retyped.push({ name, formerType: declared.type, keepsValues: keepsValues(declared.type, type) });
    if (isRequired && !type.isRequired) optional.push(name);
  }
  return { retyped, optional };
}

function setColumns(
  shape: SourceShape,
  names: readonly string[],
  key: readonly string[],
): Migration['renamed'] {
  const before = namesOf(shape.columns);
  if (areEqual(before, names)) return NO_RENAMES;
  const renamed = findRenames(before, names, (from, to) => shape.key.includes(from) && key.includes(to));
  for (const column of shape.columns) column.name = renamed.get(column.name) ?? column.name;
  shape.seenUnique = shape.seenUnique?.map((each) => each.map((name) => renamed.get(name) ?? name));
  const known = new Map([...shape.retired, ...shape.columns].map((column) => [column.name, column]));
  shape.columns = names.map((name) => known.get(name) ?? { name });
  shape.retired = [...known.values()].filter(({ name }) => !names.includes(name));
  return renamed;
}

function setTypes(shape: SourceShape, { key, fields, types }: Change, position: EventPosition): Retype[] {
  const retyped: Retype[] = [];
  for (const column of shape.columns) {
    const { name, type } = column;
    if (column.declared !== undefined && types?.has(name) === true) continue;
    const data = key.get(name) ?? fields.get(name);
    const family = data && familyOfData(data);
    if (family === undefined || (type !== undefined && isBefore(position, type.position))) continue;
    if (type !== undefined && type.family !== family) retyped.push({ name, formerFamily: type.family });
    column.type = { family, position };
  }
  return retyped;
}

/**
 * PostgreSQL appends a new column, so a new name before a remaining column is a rename. At the end, it can
 * also be a new column after a dropped one, whose values must not appear under that name.
 */
function findRenames(
  before: readonly string[],
  after: readonly string[],
  areKeys: (from: string, to: string) => boolean,
): Migration['renamed'] {
  if (areEqual(before, after)) return NO_RENAMES;
  const lastUnmoved = before.findLastIndex((name, index) => after[index] === name);
  const renamed = new Map<string, string>();
  for (const [index, from] of before.entries()) {
    const to = after[index];
    if (to === from) continue;
    if (to === undefined || after.includes(from) || before.includes(to)) break;
    if (index < lastUnmoved || areKeys(from, to)) renamed.set(from, to);
  }
  return renamed;
}

/** The time covers a database whose LSNs have started again, for example after a restore. */
export function isBefore(a: EventPosition, b: EventPosition): boolean {
  return a.sentAtMs <= b.sentAtMs && (a.previousLsn - b.previousLsn || a.lsn - b.lsn) < 0;
}

function toSignature(key: Change['key']): string {
  return JSON.stringify(
    Array.from(key, ([name, data]) => [name, familyOfData(data), data.schema && getLogicalType(data.schema)]),
  );
}

function familyOfData(data: Data): string | undefined {
  const column = newColumn(data, false, 'timestamp');
  return column && familyOf(column);
}

function namesOf(columns: readonly ShapeColumn[]): string[] {
  return columns.map(({ name }) => name);
}

function areEqual(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((name, index) => name === b[index]);
}
