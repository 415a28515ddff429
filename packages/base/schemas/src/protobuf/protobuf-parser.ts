// Parses the text of a .proto file (proto2, proto3, and editions 2023 and 2024) into a FileDescriptorProto.
// The result has the structure that protoc produces, including the generated types for maps and groups.
// Type names remain unresolved, and options remain text. See protobuf-compiler.ts for the later steps.
//
// Invariant: messages, fields and enum values keep the order of the text.

import { create } from '@bufbuild/protobuf';
import { protoCamelCase } from '@bufbuild/protobuf/reflect';
import {
  type DescriptorProto,
  type DescriptorProto_ExtensionRange,
  DescriptorProto_ExtensionRangeSchema,
  DescriptorProto_ReservedRangeSchema,
  DescriptorProtoSchema,
  Edition,
  type EnumDescriptorProto,
  EnumDescriptorProto_EnumReservedRangeSchema,
  EnumDescriptorProtoSchema,
  type EnumValueDescriptorProto,
  EnumValueDescriptorProtoSchema,
  type FieldDescriptorProto,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  FieldDescriptorProtoSchema,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  type MethodDescriptorProto,
  MethodDescriptorProtoSchema,
  type OneofDescriptorProto,
  OneofDescriptorProtoSchema,
  type ServiceDescriptorProto,
  ServiceDescriptorProtoSchema,
  SymbolVisibility,
} from '@bufbuild/protobuf/wkt';
import { escapeBytes, floatText, Tokens } from './protobuf-tokens.ts';

/** Maximum nesting of message definitions. It equals protoc's limit. */
export const MAX_MESSAGE_DEPTH = 31;
export const MAX_FIELD_NUMBER = 2 ** 29 - 1;
export const MAX_ENUM_NUMBER = 2 ** 31 - 1;

export const EDITIONS: ReadonlyMap<string, Edition> = new Map([
  ['2023', Edition.EDITION_2023],
  ['2024', Edition.EDITION_2024],
]);

const SCALARS: ReadonlyMap<string, Type> = new Map(
  'double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes'
    .split(' ')
    .map((name) => [name, Type[name.toUpperCase() as keyof typeof Type]]),
);
const LABELS: ReadonlyMap<string, Label> = new Map([
  ['optional', Label.OPTIONAL],
  ['required', Label.REQUIRED],
  ['repeated', Label.REPEATED],
]);

/** A part of a file that can have options. */
export type Element =
  | FileDescriptorProto
  | DescriptorProto
  | DescriptorProto_ExtensionRange
  | FieldDescriptorProto
  | OneofDescriptorProto
  | EnumDescriptorProto
  | EnumValueDescriptorProto
  | ServiceDescriptorProto
  | MethodDescriptorProto;

type Container = 'message' | 'oneof' | 'extend';

export interface OptionText {
  /** The parts of the name. An extension keeps its parentheses: `['(acme.rules)', 'min']`. */
  readonly name: readonly string[];
  /** The value in Protobuf's text format. */
  readonly value: string;
}

export interface ParsedFile {
  readonly file: FileDescriptorProto;
  readonly options: ReadonlyMap<Element, readonly OptionText[]>;
  /** The comment that documents a message, an enum or a field. */
  readonly comments: ReadonlyMap<Element, string>;
}

/** @throws InvalidSchemaError */
export function parseProtoText(text: string, isNew: boolean): ParsedFile {
  return new Parser(text, isNew).parse();
}

export function mapEntryName(fieldName: string): string {
  return `${protoCamelCase(`_${fieldName}`)}Entry`;
}

class Parser {
  readonly #in: Tokens;
  readonly #isNew: boolean;
  readonly #file = create(FileDescriptorProtoSchema);
  readonly #options = new Map<Element, OptionText[]>();
  readonly #comments = new Map<Element, string>();
  #depth = 0;

  constructor(text: string, isNew: boolean) {
    this.#in = new Tokens(text);
    this.#isNew = isNew;
  }

  parse(): ParsedFile {
    const file = this.#file;
    this.#syntax();
    while (this.#in.current !== '') {
      if (this.#in.accept(';') || this.#option(file) || this.#type(file.messageType, file.enumType)) continue;
      if (this.#in.accept('import')) this.#import();
      else if (this.#in.accept('extend')) this.#extend(file.extension, file.messageType);
      else if (this.#in.accept('service')) this.#service();
      else if (file.package === '' && this.#in.accept('package')) {
        file.package = this.#in.qualifiedName();
        this.#in.expect(';');
      } else {
        // The text can be another kind of file, such as a key, so the message does not quote it.
        this.#in.fail('Expected a top-level statement, such as "message".');
      }
    }
    return { file, options: this.#options, comments: this.#comments };
  }

  #syntax(): void {
    const isEdition = this.#in.accept('edition');
    if (!isEdition && !this.#in.accept('syntax')) return;
    this.#in.expect('=');
    const value = this.#in.string();
    if (isEdition) {
      this.#file.syntax = 'editions';
      this.#file.edition = EDITIONS.get(value) ?? this.#in.fail('The edition must be "2023" or "2024".');
    } else if (value === 'proto3') this.#file.syntax = value;
    else if (value !== 'proto2') this.#in.fail('The syntax must be "proto2" or "proto3".');
    this.#in.expect(';');
  }

  #import(): void {
    const { dependency, publicDependency, weakDependency, optionDependency, edition } = this.#file;
    if (edition >= Edition.EDITION_2024 && this.#in.accept('option'))
      optionDependency.push(this.#in.string());
    else {
      if (this.#in.accept('public')) publicDependency.push(dependency.length);
      else if (this.#in.accept('weak')) weakDependency.push(dependency.length);
      dependency.push(this.#in.string());
    }
    this.#in.expect(';');
  }

  /** Parses the statements between braces. */
  #block(owner: Element | undefined, statement: () => void): void {
    this.#in.expect('{');
    while (!this.#in.accept('}')) {
      if (this.#in.current === '') this.#in.unexpected('"}"');
      if (!this.#in.accept(';') && !(owner !== undefined && this.#option(owner))) statement();
    }
  }

  #option(owner: Element): boolean {
    if (!this.#in.accept('option')) return false;
    this.#assignment([owner]);
    this.#in.expect(';');
    return true;
  }

  #assignment(owners: readonly Element[]): void {
    const name: string[] = [];
    do {
      if (this.#in.accept('(')) {
        name.push(`(${this.#in.qualifiedName()})`);
        this.#in.expect(')');
      } else name.push(this.#in.identifier());
    } while (this.#in.accept('.'));
    this.#in.expect('=');
    const option = { name, value: this.#in.optionValue() };
    for (const owner of owners) {
      if (!this.#options.has(owner)) this.#options.set(owner, []);
      this.#options.get(owner)!.push(option);
    }
  }

  /** Parses `[a, b]`, if it is present. */
  #bracketed(item: () => void): void {
    if (!this.#in.accept('[')) return;
    do item();
    while (this.#in.accept(','));
    this.#in.expect(']');
  }

  /** Parses a message or an enum, if one follows. */
  #type(messages: DescriptorProto[], enums: EnumDescriptorProto[]): boolean {
    const hasModifier =
      this.#file.edition >= Edition.EDITION_2024 && ['export', 'local'].includes(this.#in.current);
    const keyword = hasModifier ? this.#in.lookAhead() : this.#in.current;
    if (keyword !== 'message' && keyword !== 'enum') return false;
    const { leading } = this.#in.comments();
    const modifier = hasModifier ? this.#in.next() : undefined;
    this.#in.next();
    const name = this.#in.identifier();
    const type = keyword === 'message' ? this.#message(name, messages) : this.#enum(name, enums);
    if (leading !== '') this.#comments.set(type, leading);
    if (modifier === 'export') type.visibility = SymbolVisibility.VISIBILITY_EXPORT;
    if (modifier === 'local') type.visibility = SymbolVisibility.VISIBILITY_LOCAL;
    return true;
  }

  #message(name: string, siblings: DescriptorProto[]): DescriptorProto {
    if (++this.#depth > MAX_MESSAGE_DEPTH)
      this.#in.fail(`Messages are nested more than ${MAX_MESSAGE_DEPTH} levels deep.`);
    const message = create(DescriptorProtoSchema, { name });
    siblings.push(message);
    this.#block(message, () => {
      if (this.#type(message.nestedType, message.enumType)) return;
      if (this.#in.accept('oneof')) this.#oneof(message);
      else if (this.#in.accept('extend')) this.#extend(message.extension, message.nestedType);
      else if (this.#in.accept('extensions')) this.#extensionRanges(message);
      else if (this.#in.accept('reserved'))
        for (const { start, end } of this.#reserved(message, 1, MAX_FIELD_NUMBER))
          message.reservedRange.push(create(DescriptorProto_ReservedRangeSchema, { start, end: end + 1 }));
      else message.field.push(this.#field(message.nestedType, 'message'));
    });
    addSyntheticOneofs(message);
    this.#depth--;
    return message;
  }

  #oneof(message: DescriptorProto): void {
    const oneof = create(OneofDescriptorProtoSchema, { name: this.#in.identifier() });
    const oneofIndex = message.oneofDecl.push(oneof) - 1;
    this.#block(oneof, () => {
      message.field.push(Object.assign(this.#field(message.nestedType, 'oneof'), { oneofIndex }));
    });
  }

  #extend(extensions: FieldDescriptorProto[], messages: DescriptorProto[]): void {
    const extendee = this.#in.qualifiedName();
    this.#block(undefined, () => {
      extensions.push(Object.assign(this.#field(messages, 'extend'), { extendee }));
    });
  }

  /** @param messages receives the type that a map or a group defines */
  #field(messages: DescriptorProto[], container: Container): FieldDescriptorProto {
    const { leading } = this.#in.comments();
    const field = this.#fieldDeclaration(messages, container);
    const comment = leading || this.#in.comments().trailing;
    if (comment !== '') this.#comments.set(field, comment);
    return field;
  }

  #fieldDeclaration(messages: DescriptorProto[], container: Container): FieldDescriptorProto {
    const field = create(FieldDescriptorProtoSchema, { label: Label.OPTIONAL });
    const { syntax } = this.#file;
    const label = LABELS.get(this.#in.current);
    if (label !== undefined) {
      if (container === 'oneof') this.#in.fail('A field in a oneof cannot have a label.');
      if (label === Label.REQUIRED ? syntax !== '' : label === Label.OPTIONAL && syntax === 'editions')
        this.#in.fail(`The label "${this.#in.current}" is not allowed in ${syntax}.`);
      field.label = label;
      if (label === Label.OPTIONAL && syntax === 'proto3') field.proto3Optional = true;
      this.#in.next();
    }
    if (this.#in.current === 'map' && this.#in.lookAhead() === '<') {
      if (label !== undefined || container !== 'message')
        this.#in.fail('A map cannot have a label, be in a oneof or be an extension.');
      messages.push(this.#map(field));
      return field;
    }
    if (this.#isNew && label === undefined && syntax === '' && container !== 'oneof')
      this.#in.fail(
        'A proto2 field needs "optional", "required" or "repeated". For proto3, add syntax = "proto3";.',
      );
    if (this.#in.accept('group')) {
      if (syntax !== '') this.#in.fail(`Groups are not allowed in ${syntax}.`);
      if (!/^[A-Z]/.test(this.#in.current)) this.#in.unexpected('a name that starts with a capital letter');
      field.type = Type.GROUP;
      field.typeName = this.#in.identifier();
      this.#fieldRest(field, field.typeName.toLowerCase());
      this.#message(field.typeName, messages);
      return field;
    }
    this.#fieldType(field);
    this.#fieldRest(field, this.#in.identifier());
    this.#in.expect(';');
    return field;
  }

  /** Parses a map field, and returns its entry type. */
  #map(field: FieldDescriptorProto): DescriptorProto {
    this.#in.next();
    const fields = ['key', 'value'].map((name, index) => {
      this.#in.expect(index === 0 ? '<' : ',');
      const label = Label.OPTIONAL;
      return this.#fieldType(
        create(FieldDescriptorProtoSchema, { name, jsonName: name, number: index + 1, label }),
      );
    });
    this.#in.expect('>');
    const name = this.#in.identifier();
    field.label = Label.REPEATED;
    field.typeName = mapEntryName(name);
    this.#fieldRest(field, name);
    this.#in.expect(';');
    const features = this.#options.get(field)?.filter((option) => option.name[0] === 'features') ?? [];
    if (features.length > 0) for (const part of fields) this.#options.set(part, features);
    return create(DescriptorProtoSchema, {
      name: field.typeName,
      field: fields,
      options: { mapEntry: true },
    });
  }

  #fieldType(field: FieldDescriptorProto): FieldDescriptorProto {
    const name = this.#in.qualifiedName();
    const scalar = SCALARS.get(name);
    return Object.assign(field, scalar === undefined ? { typeName: name } : { type: scalar });
  }

  /** Parses the number and the options of a field. */
  #fieldRest(field: FieldDescriptorProto, name: string): void {
    field.name = name;
    field.jsonName = protoCamelCase(name);
    this.#in.expect('=');
    field.number = Number(this.#in.integer(1, MAX_FIELD_NUMBER));
    const seen = new Set<string>();
    this.#bracketed(() => {
      const key = this.#in.current;
      if (key !== 'default' && key !== 'json_name') return this.#assignment([field]);
      if (seen.has(key)) this.#in.fail(`The option ${key} is set twice.`);
      seen.add(this.#in.next());
      this.#in.expect('=');
      if (key === 'default') field.defaultValue = this.#defaultValue(field);
      else field.jsonName = this.#in.string();
    });
  }

  #defaultValue({ type, typeName }: FieldDescriptorProto): string {
    if (typeName !== '') return this.#in.identifier();
    switch (type) {
      case Type.STRING:
        return this.#in.string();
      case Type.BYTES:
        return escapeBytes(this.#in.bytes());
      case Type.BOOL:
        return ['true', 'false'].includes(this.#in.current) ? this.#in.next() : this.#in.unexpected('a bool');
      case Type.FLOAT:
      case Type.DOUBLE:
        return floatText(this.#in.float(), type === Type.FLOAT);
      default: {
        const count = 2n ** BigInt(Type[type].slice(-2));
        const min = /^(?:UINT|FIXED)/.test(Type[type]) ? 0n : -count / 2n;
        return String(this.#in.integer(min, min + count - 1n));
      }
    }
  }

  /** Parses `1, 5 to 7, 9 to max`. The ends are inclusive. */
  #ranges(min: number, max: number): { start: number; end: number }[] {
    const ranges = [];
    do {
      const start = Number(this.#in.integer(min, max));
      let end = start;
      if (this.#in.accept('to')) end = this.#in.accept('max') ? max : Number(this.#in.integer(start, max));
      ranges.push({ start, end });
    } while (this.#in.accept(','));
    return ranges;
  }

  /** Adds reserved names to `owner`, and returns reserved ranges. */
  #reserved(owner: { reservedName: string[] }, min: number, max: number): { start: number; end: number }[] {
    const ranges = /^[-\d]/.test(this.#in.current) ? this.#ranges(min, max) : [];
    if (ranges.length === 0) {
      do
        owner.reservedName.push(this.#file.syntax === 'editions' ? this.#in.identifier() : this.#in.string());
      while (this.#in.accept(','));
    }
    this.#in.expect(';');
    return ranges;
  }

  #extensionRanges(message: DescriptorProto): void {
    const ranges = this.#ranges(1, MAX_FIELD_NUMBER).map(({ start, end }) =>
      create(DescriptorProto_ExtensionRangeSchema, { start, end: end + 1 }),
    );
    for (const range of ranges) message.extensionRange.push(range);
    this.#bracketed(() => this.#assignment(ranges));
    this.#in.expect(';');
  }

  #enum(name: string, siblings: EnumDescriptorProto[]): EnumDescriptorProto {
    const enumeration = create(EnumDescriptorProtoSchema, { name });
    siblings.push(enumeration);
    const min = -MAX_ENUM_NUMBER - 1;
    this.#block(enumeration, () => {
      if (this.#in.accept('reserved')) {
        for (const range of this.#reserved(enumeration, min, MAX_ENUM_NUMBER))
          enumeration.reservedRange.push(create(EnumDescriptorProto_EnumReservedRangeSchema, range));
        return;
      }
      const value = create(EnumValueDescriptorProtoSchema, { name: this.#in.identifier() });
      this.#in.expect('=');
      value.number = Number(this.#in.integer(min, MAX_ENUM_NUMBER));
      this.#bracketed(() => this.#assignment([value]));
      this.#in.expect(';');
      enumeration.value.push(value);
    });
    return enumeration;
  }

  #service(): void {
    const service = create(ServiceDescriptorProtoSchema, { name: this.#in.identifier() });
    this.#file.service.push(service);
    this.#block(service, () => {
      this.#in.expect('rpc');
      const method = create(MethodDescriptorProtoSchema, { name: this.#in.identifier() });
      service.method.push(method);
      this.#in.expect('(');
      if (this.#in.accept('stream')) method.clientStreaming = true;
      method.inputType = this.#in.qualifiedName();
      for (const token of [')', 'returns', '(']) this.#in.expect(token);
      if (this.#in.accept('stream')) method.serverStreaming = true;
      method.outputType = this.#in.qualifiedName();
      this.#in.expect(')');
      if (!this.#in.accept(';')) this.#block(method, () => this.#in.unexpected('"option"'));
    });
  }
}

/** A descriptor represents a proto3 `optional` field as the only member of a oneof. */
function addSyntheticOneofs({ field: fields, oneofDecl }: DescriptorProto): void {
  const names = new Set([...fields, ...oneofDecl].map(({ name }) => name));
  for (const field of fields) {
    if (!field.proto3Optional) continue;
    let name = field.name.startsWith('_') ? field.name : `_${field.name}`;
    while (names.has(name)) name = `X${name}`;
    names.add(name);
    field.oneofIndex = oneofDecl.push(create(OneofDescriptorProtoSchema, { name })) - 1;
  }
}
