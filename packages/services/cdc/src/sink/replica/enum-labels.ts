// Builds the statements that give an enum of a replica the labels of its source. It does no I/O.
//
// Invariants:
// - They remove no label, because an earlier event of another partition can still have it. See ../enums/.
// - Each statement can run twice, and beside the same statement of another sink.

import type { EnumType } from '../table-definition.ts';

/** Leaves room for the suffix in a name of 63 bytes. */
const MAX_PREFIX_BYTES = 52;

/**
 * Returns no statement if the enum is complete. A transaction cannot use the labels that it has added to an
 * existing enum.
 *
 * @param labels the source's, in their order
 * @param formerLabels those that rows have, whose place does not matter
 */
export function extendEnum(
  target: EnumType,
  labels: readonly string[],
  formerLabels: readonly string[] = [],
): string[] {
  const all = new Set([...labels, ...formerLabels]);
  if (target.isMissing === true) return [createEnum(target.type, [...all])];
  const known = new Set(target.labels);
  const firstKnown = labels.find((label) => known.has(label));
  return [...all].flatMap((label, index) => {
    if (known.has(label)) return [];
    const add = `alter type ${target.type} add value if not exists ${toEscapeString(label)}`;
    if (index >= labels.length || firstKnown === undefined) return add;
    return index === 0
      ? `${add} before ${toEscapeString(firstKnown)}`
      : `${add} after ${toEscapeString(labels[index - 1]!)}`;
  });
}

/** The statement does nothing if the type exists. */
function createEnum(type: string, labels: readonly string[]): string {
  const create = `create type ${type} as enum (${labels.map(toEscapeString).join(', ')})`;
  return `do ${toEscapeString(`begin ${create}; exception when duplicate_object or unique_violation then end`)}`;
}

/** Returns whether the labels that both lists have are in the same order. */
export function hasSameOrder(a: readonly string[], b: readonly string[]): boolean {
  const common = new Set(a).intersection(new Set(b));
  const keepCommon = (labels: readonly string[]): string =>
    labels.filter((each) => common.has(each)).join('\0');
  return keepCommon(a) === keepCommon(b);
}

/** Returns the start of the names of the enums that the sink creates beside the one with this name. */
export function toVersionPrefix(name: string): string {
  const characters = Array.from(name);
  while (Buffer.byteLength(characters.join('')) > MAX_PREFIX_BYTES) characters.pop();
  return `${characters.join('')}_moldau_`;
}

/** Unlike a plain literal, it does not depend on the destination's standard_conforming_strings. */
export function toEscapeString(text: string): string {
  return `E'${text.replaceAll(/['\\]/g, '$&$&')}'`;
}
