// Converts between Protobuf message types and the message indexes of the wire format.
//
// Clients number nested messages in two ways. A descriptor lists a generated entry type for each `map` field
// among the nested messages. Confluent's Python client counts those types, and its JavaScript client does
// not. The two disagree only about a nested message that is declared after a map field.
//
// Invariants:
// - Both numberings are read.
// - Indexes are written only if both numberings agree, so that no client decodes another type.

import type { DescMessage } from '@bufbuild/protobuf';
import { DataError } from '../data/data-error.ts';

type Numbering = (parent: DescMessage) => readonly (DescMessage | undefined)[];

const NUMBERINGS: readonly Numbering[] = [(parent) => parent.nestedMessages, withMapEntries];
const FIX = 'Declare nested messages before the map fields, or at the top level.';

/**
 * Returns the message type that message indexes select, or two types if the numberings select different ones.
 *
 * @param messages the top-level messages of the schema
 * @throws DataError if there is none
 */
export function findMessageTypes(
  messages: readonly DescMessage[],
  indexes: readonly number[],
): readonly DescMessage[] {
  const root = messages[indexes[0]!];
  if (root !== undefined && indexes.length === 1) return [root];
  const types = NUMBERINGS.flatMap(
    (children) => indexes.slice(1).reduce((type, index) => type && children(type)[index], root) ?? [],
  );
  if (types.length === 0) throw new DataError(`The schema has no message with index ${indexes.join('.')}.`);
  return types[0] === types[1] ? types.slice(1) : types;
}

/** @throws DataError if `findMessageTypes` has returned two types */
export function requireUnambiguous(types: readonly DescMessage[]): DescMessage {
  if (types.length === 1) return types[0]!;
  const names = types.map(({ typeName }) => typeName).join(' or ');
  throw new DataError(`The record's message is ${names}, depending on the client that wrote it. ${FIX}`);
}

/**
 * Returns the message with a name. Outer messages come before nested ones.
 *
 * @param name with or without its package
 * @throws DataError if there is none
 */
export function findMessageByName(messages: readonly DescMessage[], name: string): DescMessage {
  const type =
    findMessage(messages, (fullName) => fullName === name) ??
    findMessage(messages, (fullName) => fullName.endsWith(`.${name}`));
  if (type === undefined) throw new DataError(`The schema has no message ${name}.`);
  return type;
}

function findMessage(
  messages: readonly DescMessage[],
  isMatch: (fullName: string) => boolean,
): DescMessage | undefined {
  let found = messages.find(({ typeName }) => isMatch(typeName));
  for (const message of messages) found ??= findMessage(message.nestedMessages, isMatch);
  return found;
}

/**
 * Returns the message indexes to write for one of `messages`, or for a message that is nested in one.
 *
 * @throws DataError if the numberings disagree
 */
export function toMessageIndexes(messages: readonly DescMessage[], type: DescMessage): number[] {
  if (messages.includes(type)) return [messages.indexOf(type)];
  const parent = type.parent!;
  const [index, other] = NUMBERINGS.map((children) => children(parent).indexOf(type));
  if (index === other && index! >= 0) return [...toMessageIndexes(messages, parent), index!];
  throw new DataError(
    `Other clients could decode ${type.typeName} as another message, because it follows a map field. ${FIX}`,
  );
}

/** Returns the nested messages at their positions in a descriptor. The entry type of a map is undefined. */
function withMapEntries({ proto, nestedMessages }: DescMessage): (DescMessage | undefined)[] {
  let next = 0;
  return proto.nestedType.map(({ options }) =>
    options?.mapEntry === true ? undefined : nestedMessages[next++],
  );
}
