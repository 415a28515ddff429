// Generates pairs of valid .proto files: a random schema, and the same schema after a few random edits.

import type { SeededRandom } from '@moldau/runtime/simulated';

const KEYS = 'int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string'.split(
  ' ',
);
const NAMED = ['E', 'F', 'M0', 'M1'];
const TYPES = [...KEYS, 'float', 'double', 'bytes', ...NAMED, ...NAMED];
/** An edit prefers types that are related, because other changes are obviously incompatible. */
const RELATED = [
  ['int32', 'int64', 'uint32', 'uint64', 'bool', 'E', 'F'],
  ['sint32', 'sint64'],
  ['fixed32', 'sfixed32', 'float'],
  ['fixed64', 'sfixed64', 'double'],
  ['string', 'bytes', 'M0', 'M1'],
];
const LABELS = [
  '',
  '',
  '',
  'optional',
  'required',
  'repeated',
  'packed',
  'map',
  'oneof a',
  'oneof a',
  'oneof b',
];
const SYNTAXES = ['proto2', 'proto3', 'proto3', '2023'];

interface Field {
  name: string;
  number: number;
  type: string;
  label: string;
  key: string;
  /** Applies only to messages in an edition. */
  isDelimited: boolean;
}

/** Returns the texts of a schema before and after the edits. */
export function generatePair(random: SeededRandom): [string, string] {
  const pick = <T>(items: readonly T[]): T => items[random.integer(items.length)]!;
  const related = (type: string): string => pick(RELATED.find((types) => types.includes(type))!);
  let lastNumber = 0;
  const newField = (): Field => ({
    name: `f${++lastNumber}`,
    number: lastNumber,
    type: pick(TYPES),
    label: pick(LABELS),
    key: pick(KEYS),
    isDelimited: random.chance(0.2),
  });
  const newMessage = (): Field[] => Array.from({ length: 1 + random.integer(5) }, newField);
  const messages = [newMessage(), newMessage(), newMessage()];
  const enumValues = new Set([0, 1]);
  let syntax = pick(SYNTAXES);
  const before = print(syntax, messages, enumValues);
  for (let edits = 1 + random.integer(3); edits > 0; edits--) {
    const fields = pick(messages);
    const field = fields.length === 0 ? newField() : pick(fields);
    pick([
      () => fields.push(newField()),
      () => fields.splice(fields.indexOf(field), 1),
      () => (field.type = related(field.type)),
      () => (field.type = related(field.type)),
      () => (field.type = pick(TYPES)),
      () => (field.label = pick(LABELS)),
      () => (field.label = pick(LABELS)),
      () => (field.key = pick(KEYS)),
      () => (field.isDelimited = !field.isDelimited),
      () => (random.chance(0.5) ? (field.name += 'x') : (field.number = ++lastNumber)),
      () => (random.chance(0.5) ? enumValues.add(2) : enumValues.delete(1)),
      () => (syntax = pick(SYNTAXES)),
      () => (random.chance(0.5) || messages.length === 2 ? messages.push(newMessage()) : messages.pop()),
    ])();
  }
  return [before, print(syntax, messages, enumValues)];
}

function print(syntax: string, messages: readonly Field[][], enumValues: ReadonlySet<number>): string {
  const values = (name: string): string => [...enumValues].map((n) => `${name}_V${n} = ${n};`).join(' ');
  const body = (fields: readonly Field[]): string =>
    Array.from(
      Map.groupBy(fields, ({ label }) => label),
      ([label, group]) => {
        const text = group.map((field) => printField(syntax, field)).join(' ');
        return label.startsWith('oneof') ? `${label} { ${text} }` : text;
      },
    ).join(' ');
  return [
    `${syntax === '2023' ? 'edition' : 'syntax'} = "${syntax}"; package p;`,
    `enum E { ${values('E')} }`,
    `enum F { ${syntax === '2023' ? 'option features.enum_type = CLOSED; ' : ''}${values('F')} }`,
    ...messages.map((fields, index) => `message M${index} { ${body(fields)} }`),
  ].join('\n');
}

function printField(syntax: string, { name, number, type, label, key, isDelimited }: Field): string {
  const isMessage = type.startsWith('M');
  const isEdition = syntax === '2023';
  const options: string[] = [];
  // A required message could require itself.
  const isRequired = label === 'required' && !isMessage;
  let prefix = syntax === 'proto2' || (syntax === 'proto3' && label === 'optional') ? 'optional ' : '';
  if (label === 'map') return `map<${key}, ${type}> ${name} = ${number};`;
  if (label.startsWith('oneof')) prefix = '';
  if (isRequired && syntax === 'proto2') prefix = 'required ';
  if (isRequired && isEdition) options.push('features.field_presence = LEGACY_REQUIRED');
  if (isMessage && isDelimited && isEdition) options.push('features.message_encoding = DELIMITED');
  if (label === 'repeated' || label === 'packed') {
    prefix = 'repeated ';
    const encoding = `features.repeated_field_encoding = ${label === 'packed' ? 'PACKED' : 'EXPANDED'}`;
    if (!isMessage && type !== 'string' && type !== 'bytes')
      options.push(isEdition ? encoding : `packed = ${label === 'packed'}`);
  }
  return `${prefix}${type} ${name} = ${number}${options.length === 0 ? '' : ` [${options.join(', ')}]`};`;
}
