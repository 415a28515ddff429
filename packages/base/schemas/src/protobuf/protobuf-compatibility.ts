// Decides whether a reader's schema can decode all data of a writer's schema. Messages are matched by name,
// and fields by number. Each result describes the change from the old schema to the new one.
//
// A change is "lossy" if the Protobuf language guide calls it wire-compatible, but some values are altered,
// dropped or undecodable. Narrowing int64 to int32 is an example. Only the LOSSLESS policy rejects it.
//
// Invariants:
// - Under LOSSLESS, a field that both schemas have is read with the value that was written.
// - Each pair of messages is compared once.

import {
  type DescEnum,
  type DescExtension,
  type DescField,
  type DescFile,
  type DescMessage,
  ScalarType,
} from '@bufbuild/protobuf';
import { nestedTypes } from '@bufbuild/protobuf/reflect';
import { FeatureSet_FieldPresence as Presence } from '@bufbuild/protobuf/wkt';
import type { CompatibilityPolicy, Direction, Incompatibility } from '../language.ts';
import type { CompiledProto } from './protobuf-compiler.ts';

const MAX_RESULTS = 100;

type Field = DescField | DescExtension;
type Fit = 'exact' | 'lossy' | 'none';

/** Types with the same encoding. `enum` stands for every enum. */
const ENCODINGS = [
  ['bool', 'enum', 'int32', 'uint32', 'int64', 'uint64'],
  ['sint32', 'sint64'],
  ['fixed32', 'sfixed32'],
  ['fixed64', 'sfixed64'],
  ['string', 'bytes'],
];

/** The other types that can represent every value of a type. */
const WIDER: Readonly<Record<string, readonly string[]>> = {
  bool: ['int32', 'uint32', 'int64', 'uint64'],
  enum: ['int32', 'int64'],
  int32: ['int64'],
  uint32: ['int64', 'uint64'],
  sint32: ['sint64'],
  string: ['bytes'],
};

/** Returns the messages of a file in declaration order, each followed by its nested messages. */
export function messagesOf(file: DescFile): DescMessage[] {
  return [...nestedTypes(file)].filter((type) => type.kind === 'message');
}

export function compareProto(
  previous: CompiledProto,
  next: CompiledProto,
  direction: Direction,
  policy: CompatibilityPolicy,
): Incompatibility[] {
  const [before, after] = [previous, next].map(({ file }) => file.proto.package);
  if (before === after) return new Comparison(previous, next, direction, policy).run();
  const change = `The package changed from "${before}" to "${after}", which renames every message.`;
  const fix = before === '' ? 'Remove the package statement.' : `Keep the package ${before}.`;
  return [{ code: 'PACKAGE_CHANGED', path: '(package)', change, fix }];
}

class Comparison {
  readonly #reader: CompiledProto;
  readonly #writer: CompiledProto;
  /** Whether the reader is the new schema. */
  readonly #backward: boolean;
  readonly #policy: CompatibilityPolicy;
  readonly #results: Incompatibility[] = [];
  /** The writer's messages and the reader's. Imported messages are added when a field uses them. */
  readonly #pairs = new Map<string, readonly [writer: DescMessage, reader: DescMessage | undefined]>();
  readonly #extensions: ReadonlyMap<DescMessage, readonly DescExtension[]>;
  #readersByLocalName: ReadonlyMap<string, readonly DescMessage[]> | undefined;
  readonly #missingValues = new Map<string, string | undefined>();

  constructor(
    previous: CompiledProto,
    next: CompiledProto,
    direction: Direction,
    policy: CompatibilityPolicy,
  ) {
    this.#backward = direction === 'BACKWARD';
    this.#policy = policy;
    [this.#reader, this.#writer] = this.#backward ? [next, previous] : [previous, next];
    for (const writer of messagesOf(this.#writer.file)) this.#addPair(writer, this.#findReader(writer));
    const extensions = [...previous.registry, ...next.registry].filter((type) => type.kind === 'extension');
    this.#extensions = Map.groupBy(extensions, ({ extendee }) => extendee);
  }

  run(): Incompatibility[] {
    const prefix = `${this.#writer.file.proto.package}.`;
    for (const [writer, reader] of this.#pairs.values()) {
      const { typeName, parent } = writer;
      const path = typeName.startsWith(prefix) ? typeName.slice(prefix.length) : typeName;
      if (reader !== undefined) this.#checkMessage(reader, writer, path);
      else if (parent === undefined || this.#findReader(parent) !== undefined)
        this.#reportMissingMessage(path);
    }
    return this.#results;
  }

  #addPair(writer: DescMessage, reader: DescMessage | undefined): void {
    this.#pairs.set(`${writer.typeName} ${reader?.typeName}`, [writer, reader]);
  }

  #findReader(writer: DescMessage): DescMessage | undefined {
    const { registry } = this.#reader;
    const same = registry.getMessage(writer.typeName);
    if (same !== undefined) return same;
    this.#readersByLocalName ??= Map.groupBy(
      [...registry].filter((type) => type.kind === 'message'),
      localName,
    );
    return this.#readersByLocalName.get(localName(writer))?.find((reader) => this.#isMoved(reader, writer));
  }

  /** A type that moves to a file of another package keeps its encoding. Only `Any` values have its name. */
  #isMoved(reader: DescMessage | DescEnum, writer: DescMessage | DescEnum): boolean {
    return this.#policy !== 'LOSSLESS' && localName(reader) === localName(writer);
  }

  #report(code: string, path: string, change: string, fix: string, fit: Fit = 'none'): void {
    if (
      fit === 'exact' ||
      (fit === 'lossy' && this.#policy !== 'LOSSLESS') ||
      this.#results.length >= MAX_RESULTS
    )
      return;
    const hint = fit === 'lossy' ? ' To accept the risk, set compatibilityPolicy to STRICT.' : '';
    this.#results.push({ code, path, change, fix: `${fix}${hint}` });
  }

  /** Returns the old and the new one of a reader's and a writer's value. */
  #oldAndNew<T>(reader: T, writer: T): [T, T] {
    return this.#backward ? [writer, reader] : [reader, writer];
  }

  #reportMissingMessage(path: string): void {
    const change = this.#backward
      ? `The message ${path} was removed or renamed, but existing records can have that type.`
      : `The message ${path} was added, and readers with the old schema cannot decode records of that type.`;
    const fix = this.#backward
      ? `Keep ${path}. You can mark it with "option deprecated = true;".`
      : `Define ${path} in an imported schema, or use the level BACKWARD or BACKWARD_TRANSITIVE.`;
    this.#report('MESSAGE_REMOVED', path, change, fix);
  }

  #fieldsOf(message: DescMessage): ReadonlyMap<number, Field> {
    const fields = [...message.fields, ...(this.#extensions.get(message) ?? [])];
    return new Map(fields.map((field) => [field.number, field]));
  }

  #checkMessage(reader: DescMessage, writer: DescMessage, path: string): void {
    const [readerFields, writerFields] = [this.#fieldsOf(reader), this.#fieldsOf(writer)];
    for (const field of readerFields.values()) {
      const written = writerFields.get(field.number);
      const fieldPath = `${path}.${this.#oldAndNew(field, written ?? field)[1].name}`;
      if (isRequired(field) && !isRequired(written)) this.#reportRequired(field, written, fieldPath);
      if (written !== undefined) this.#checkField(field, written, fieldPath);
    }
    this.#checkNumbers(...this.#oldAndNew(reader, writer), path);
    this.#checkOneofMembers(reader, writerFields, path);
    const readerOneofs = new Set(reader.oneofs.map(({ name }) => name));
    for (const field of writer.fields)
      if (field.oneof !== undefined && readerOneofs.has(field.oneof.name) && !readerFields.has(field.number))
        this.#reportMissingOneofField(field, field.oneof.name, `${path}.${field.name}`);
  }

  #reportRequired(field: Field, written: Field | undefined, path: string): void {
    const name = describe(field);
    if (this.#backward) {
      const change =
        written === undefined
          ? `The required field ${name} was added.`
          : `The field ${name} became required.`;
      this.#report('REQUIRED_FIELD_ADDED', path, change, 'Make the field optional.');
    } else {
      const change = `The required field ${name} ${written === undefined ? 'was removed' : 'is no longer required'}.`;
      this.#report('REQUIRED_FIELD_REMOVED', path, change, 'Keep the field, and keep it required.');
    }
  }

  #checkNumbers(before: DescMessage, after: DescMessage, path: string): void {
    const numbers = new Map(before.fields.map(({ name, number }) => [name, number]));
    for (const { name, number } of after.fields) {
      const old = numbers.get(name) ?? number;
      if (old === number || after.proto.reservedRange.some(({ start, end }) => old >= start && old < end))
        continue;
      const change = `The number of the field "${name}" changed from ${old} to ${number}, so its values are lost.`;
      const fix = `Keep the number ${old}. To replace the field on purpose, add "reserved ${old};".`;
      this.#report('FIELD_NUMBER_CHANGED', `${path}.${name}`, change, fix, 'lossy');
    }
  }

  /** A reader keeps one member of a oneof, so the writer must not be able to set two of them. */
  #checkOneofMembers(reader: DescMessage, writerFields: ReadonlyMap<number, Field>, path: string): void {
    for (const { name, fields } of reader.oneofs) {
      const [first, ...others] = fields.flatMap(({ number }) => writerFields.get(number) ?? []);
      const other = others.find(({ oneof }) => oneof === undefined || oneof !== first!.oneof);
      if (other === undefined) continue;
      const names = `The fields ${describe(first!)} and ${describe(other)}`;
      const change = this.#backward
        ? `${names} are now in the oneof "${name}", but existing records can have both.`
        : `${names} are no longer together in the oneof "${name}", and old readers keep only one of them.`;
      const fix = this.#backward
        ? 'Move at most one existing field into a new oneof.'
        : 'Keep both in the oneof.';
      this.#report('MULTIPLE_FIELDS_MOVED_TO_ONEOF', `${path}.${name}`, change, fix);
    }
  }

  #reportMissingOneofField(field: Field, oneof: string, path: string): void {
    const action = this.#backward ? 'removed from' : 'added to';
    const change = `The field ${describe(field)} was ${action} the oneof "${oneof}". A reader without the field sees the oneof as not set.`;
    const fix = this.#backward
      ? 'Keep the field. You can mark it with [deprecated = true].'
      : 'Add the field outside the oneof, or use the level BACKWARD or BACKWARD_TRANSITIVE.';
    this.#report('ONEOF_FIELD_REMOVED', path, change, fix);
  }

  #checkField(reader: Field, writer: Field, path: string): void {
    const [before, after] = this.#oldAndNew(reader, writer);
    const report = (code: string, fit: Fit): void => {
      const effect = fit === 'lossy' ? 'not every value of' : 'no value of';
      const change = `The field ${describe(after)} changed from ${typeText(before)} to ${typeText(after)}, and ${effect} ${typeText(writer)} can be read as ${typeText(reader)}.`;
      const fix = `Keep the type ${typeText(before)}. For another type, add a field with a new number.`;
      this.#report(code, path, change, fix, fit);
    };
    if (shape(reader) !== shape(writer)) return report('FIELD_KIND_CHANGED', 'none');
    if (writer.fieldKind === 'list' && reader.fieldKind !== 'list')
      report('FIELD_LABEL_CHANGED', writer.packed ? 'none' : 'lossy');
    if (reader.fieldKind === 'map' && writer.fieldKind === 'map')
      report('FIELD_SCALAR_KIND_CHANGED', scalarFit(scalarName(reader.mapKey), scalarName(writer.mapKey)));
    const [readerType, writerType] = [reader.message ?? reader.enum, writer.message ?? writer.enum];
    if (readerType === undefined || writerType === undefined)
      report(
        readerType === writerType ? 'FIELD_SCALAR_KIND_CHANGED' : 'FIELD_KIND_CHANGED',
        valueFit(reader, writer),
      );
    else if (readerType.typeName !== writerType.typeName && !this.#isMoved(readerType, writerType)) {
      const change = `The field ${describe(after)} changed from ${typeText(before)} to ${typeText(after)}.`;
      const fix = `Keep the type ${typeText(before)} and its name. For another type, add a field with a new number.`;
      this.#report('FIELD_NAMED_TYPE_CHANGED', path, change, fix);
    } else if (writerType.kind === 'message') this.#addPair(writerType, reader.message);
    else this.#checkEnum(reader, writerType, path);
  }

  /** An open enum keeps an unknown number. A closed enum treats the field as not set. */
  #checkEnum(field: Field, writer: DescEnum, path: string): void {
    const reader = field.enum!;
    if (reader.open) return;
    const pair = `${writer.typeName} ${reader.typeName}`;
    if (!this.#missingValues.has(pair))
      this.#missingValues.set(pair, writer.values.find(({ number }) => !(number in reader.value))?.name);
    const missing = this.#missingValues.get(pair);
    const fit = isRequired(field) ? 'none' : 'lossy';
    const effect = 'A closed enum reads an unknown value as not set.';
    if (missing !== undefined) {
      const change = `The value ${missing} was ${this.#backward ? 'removed from' : 'added to'} ${writer.typeName}. ${effect}`;
      const fix = this.#backward
        ? `Keep ${missing} and its number.`
        : `Remove ${missing}, and use a new field.`;
      this.#report('ENUM_VALUE_REMOVED', path, change, fix, fit);
    } else if (writer.open) {
      const change = `The enum ${writer.typeName} became ${this.#backward ? 'closed' : 'open'}. ${effect}`;
      this.#report(
        'ENUM_TYPE_CHANGED',
        path,
        change,
        'Keep the syntax of the file, or features.enum_type.',
        fit,
      );
    }
  }
}

/** Returns the name without the package. */
function localName({ typeName, file }: DescMessage | DescEnum): string {
  return file.proto.package === '' ? typeName : typeName.slice(file.proto.package.length + 1);
}

function isRequired(field: Field | undefined): boolean {
  return field?.presence === Presence.LEGACY_REQUIRED;
}

function describe({ name, number }: Field): string {
  return `"${name}" (${number})`;
}

function isDelimited(field: Field): boolean {
  return 'delimitedEncoding' in field && field.delimitedEncoding;
}

/** Returns a key that is equal for two fields if their values are framed in the same way. */
function shape(field: Field): string {
  return [field.fieldKind === 'map', field.message !== undefined, isDelimited(field)].join(' ');
}

function scalarName(type: ScalarType): string {
  return ScalarType[type].toLowerCase();
}

function typeText(field: Field): string {
  const value = (field.message ?? field.enum)?.typeName ?? scalarName(field.scalar!);
  if (field.fieldKind === 'map') return `map<${scalarName(field.mapKey)}, ${value}>`;
  return `${field.fieldKind === 'list' ? 'repeated ' : ''}${isDelimited(field) ? 'group ' : ''}${value}`;
}

function scalarFit(reader: string, writer: string): Fit {
  if (reader === writer || WIDER[writer]?.includes(reader)) return 'exact';
  return ENCODINGS.some((types) => types.includes(reader) && types.includes(writer)) ? 'lossy' : 'none';
}

/** Compares two fields, of which at most one is an enum and neither is a message. */
function valueFit(reader: Field, writer: Field): Fit {
  const name = ({ scalar }: Field): string => (scalar === undefined ? 'enum' : scalarName(scalar));
  if (reader.enum?.open === false && isRequired(reader)) return 'none';
  return scalarFit(reader.enum?.open === true ? 'int32' : name(reader), name(writer));
}
