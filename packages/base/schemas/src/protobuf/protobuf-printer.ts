// Prints a linked FileDescriptorProto as .proto text. Type names are fully qualified.
//
// Invariant: every message keeps its position among its siblings, because records refer to messages by index.
// Some clients count the entry types of maps, so a nested message that precedes a map is printed before it.

import { protoCamelCase } from '@bufbuild/protobuf/reflect';
import {
  type DescriptorProto,
  type EnumDescriptorProto,
  type FieldDescriptorProto,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  type FileDescriptorProto,
  type ServiceDescriptorProto,
  SymbolVisibility,
} from '@bufbuild/protobuf/wkt';
import { fail } from './protobuf-linker.ts';
import { type Definitions, optionTexts } from './protobuf-options.ts';
import { EDITIONS, type Element, MAX_ENUM_NUMBER, MAX_FIELD_NUMBER } from './protobuf-parser.ts';
import { escapeBytes, IDENTIFIER, quote, unescapeBytes } from './protobuf-tokens.ts';

/** Maximum length of the text. Qualifying the type names can multiply the length of the source. */
const MAX_TEXT_LENGTH = 8 * 1024 * 1024;

/**
 * @param sorted whether to sort the parts whose order has no meaning: imports, fields, enums, enum values,
 *   reservations, extensions, services and methods
 * @throws InvalidSchemaError
 */
export function printProto(file: FileDescriptorProto, definitions: Definitions, sorted: boolean): string {
  return new Printer(file, definitions, sorted).print();
}

class Printer {
  readonly #file: FileDescriptorProto;
  readonly #definitions: Definitions;
  readonly #sorted: boolean;
  #text = '';
  #indent = '';
  #isBlockStart = true;
  #needsBlankLine = false;

  constructor(file: FileDescriptorProto, definitions: Definitions, sorted: boolean) {
    this.#file = file;
    this.#definitions = definitions;
    this.#sorted = sorted;
  }

  print(): string {
    const file = this.#file;
    const edition = EDITIONS.entries().find(([, value]) => value === file.edition)?.[0];
    if (file.syntax !== 'editions') this.#line(`syntax = ${quote(file.syntax || 'proto2')};`);
    else this.#line(`edition = "${edition!}";`);
    if (file.package !== '') this.#line(`package ${file.package};`);
    this.#section();
    const imports = file.dependency.map((path, index) => {
      const weak = file.weakDependency.includes(index) ? 'weak ' : '';
      return `import ${file.publicDependency.includes(index) ? 'public ' : weak}${quote(path)};`;
    });
    const optionImports = file.optionDependency.map((path) => `import option ${quote(path)};`);
    for (const lines of [imports, optionImports])
      for (const line of this.#order(lines, (text) => text)) this.#line(line);
    this.#section();
    this.#optionLines(file);
    this.#section();
    this.#members([], file, file.messageType);
    this.#section();
    for (const service of this.#order(file.service, ({ name }) => name)) this.#service(service);
    return this.#text;
  }

  #order<T>(items: readonly T[], key: (item: T) => string | number): readonly T[] {
    if (!this.#sorted) return items;
    return items.toSorted((a, b) => Number(key(a) > key(b)) - Number(key(a) < key(b)));
  }

  #line(text: string): void {
    this.#text += `${this.#needsBlankLine ? '\n' : ''}${this.#indent}${text}\n`;
    this.#isBlockStart = this.#needsBlankLine = false;
    if (this.#text.length > MAX_TEXT_LENGTH)
      fail(`The schema has more than ${MAX_TEXT_LENGTH} characters when its type names are fully qualified.`);
  }

  /** Separates the next line from the previous line of the same block. */
  #section(): void {
    this.#needsBlankLine = !this.#isBlockStart;
  }

  #block(header: string, body: () => void): void {
    this.#line(`${header} {`);
    this.#isBlockStart = true;
    this.#indent += '  ';
    body();
    this.#indent = this.#indent.slice(2);
    this.#needsBlankLine = false;
    this.#line('}');
  }

  #optionLines(element: Element): void {
    for (const option of optionTexts(element, this.#definitions)) this.#line(`option ${option};`);
  }

  #bracketedOptions(element: Element, first: readonly string[] = []): string {
    const options = [...first, ...optionTexts(element, this.#definitions)];
    return options.length === 0 ? '' : ` [${options.join(', ')}]`;
  }

  #message(message: DescriptorProto, header = `${visibility(message)}message ${message.name}`): void {
    this.#block(header, () => {
      this.#optionLines(message);
      this.#section();
      this.#reserved(message, 1, MAX_FIELD_NUMBER);
      for (const range of this.#order(message.extensionRange, ({ start }) => start)) {
        const numbers = rangeText(range.start, range.end - 1, MAX_FIELD_NUMBER);
        this.#line(`extensions ${numbers}${this.#bracketedOptions(range)};`);
      }
      this.#section();
      this.#members(message.field, message, message.nestedType);
    });
  }

  /** Prints the fields, extensions, messages and enums of a file or a message. */
  #members(
    fields: readonly FieldDescriptorProto[],
    parent: FileDescriptorProto | DescriptorProto,
    messages: readonly DescriptorProto[],
  ): void {
    const { linker } = this.#definitions;
    let next = 0;
    const printMessagesBeforeInlineType = (): void => {
      for (; next < messages.length && !linker.isInline(messages[next]!); next++)
        this.#message(messages[next]!);
      next++;
    };
    const printFields = (group: readonly FieldDescriptorProto[], header?: string, owner?: Element): void => {
      for (const field of group) if (linker.inlineType(field) !== undefined) printMessagesBeforeInlineType();
      if (header === undefined) return this.#field(group[0]!);
      this.#section();
      this.#block(header, () => {
        if (owner !== undefined) this.#optionLines(owner);
        for (const field of group) this.#field(field);
      });
      this.#section();
    };
    const ordered = this.#order(fields, ({ number }) => number);
    for (const [key, group] of Map.groupBy(ordered, (field) =>
      isInOneof(field) ? field.oneofIndex : field,
    )) {
      const oneof = typeof key === 'number' ? (parent as DescriptorProto).oneofDecl[key] : undefined;
      printFields(group, oneof && `oneof ${oneof.name}`, oneof);
    }
    const extensions = this.#order(parent.extension, ({ name }) => name);
    for (let start = 0, end = 0; start < extensions.length; start = end) {
      const { extendee } = extensions[start]!;
      while (extensions[end]?.extendee === extendee) end++;
      printFields(extensions.slice(start, end), `extend ${extendee}`);
    }
    this.#section();
    printMessagesBeforeInlineType();
    for (const enumeration of this.#order(parent.enumType, ({ name }) => name)) this.#enum(enumeration);
  }

  #field(field: FieldDescriptorProto): void {
    const pseudoOptions = Object.hasOwn(field, 'defaultValue') ? [`default = ${defaultText(field)}`] : [];
    if (
      Object.hasOwn(field, 'jsonName') &&
      field.extendee === '' &&
      field.jsonName !== protoCamelCase(field.name)
    )
      pseudoOptions.push(`json_name = ${quote(field.jsonName)}`);
    const rest = `= ${field.number}${this.#bracketedOptions(field, pseudoOptions)}`;
    const inline = this.#definitions.linker.inlineType(field);
    if (inline === undefined) this.#line(`${this.#label(field)}${typeText(field)} ${field.name} ${rest};`);
    else if (field.type === Type.GROUP)
      this.#message(inline, `${this.#label(field)}group ${inline.name} ${rest}`);
    else this.#line(`map<${inline.field.map(typeText).join(', ')}> ${field.name} ${rest};`);
  }

  #label(field: FieldDescriptorProto): string {
    if (field.label !== Label.OPTIONAL) return field.label === Label.REQUIRED ? 'required ' : 'repeated ';
    const isProto2 = this.#file.syntax === '' || this.#file.syntax === 'proto2';
    return field.proto3Optional || (isProto2 && !isInOneof(field)) ? 'optional ' : '';
  }

  /** @param endOffset 1 if the ends of the ranges are exclusive, and otherwise 0 */
  #reserved(owner: DescriptorProto | EnumDescriptorProto, endOffset: number, max: number): void {
    for (const range of this.#order<{ start: number; end: number }>(
      owner.reservedRange,
      ({ start }) => start,
    ))
      this.#line(`reserved ${rangeText(range.start, range.end - endOffset, max)};`);
    for (const name of this.#order(owner.reservedName, (text) => text))
      this.#line(
        `reserved ${this.#file.syntax === 'editions' && IDENTIFIER.test(name) ? name : quote(name)};`,
      );
  }

  #enum(enumeration: EnumDescriptorProto): void {
    this.#block(`${visibility(enumeration)}enum ${enumeration.name}`, () => {
      this.#optionLines(enumeration);
      this.#section();
      this.#reserved(enumeration, 0, MAX_ENUM_NUMBER);
      this.#section();
      // The first value is the default, so it stays first.
      const [first, ...others] = enumeration.value;
      for (const value of [first!, ...this.#order(others, ({ number }) => number)])
        this.#line(`${value.name} = ${value.number}${this.#bracketedOptions(value)};`);
    });
  }

  #service(service: ServiceDescriptorProto): void {
    this.#block(`service ${service.name}`, () => {
      this.#optionLines(service);
      this.#section();
      for (const method of this.#order(service.method, ({ name }) => name)) {
        const input = `${method.clientStreaming ? 'stream ' : ''}${method.inputType}`;
        const output = `${method.serverStreaming ? 'stream ' : ''}${method.outputType}`;
        const header = `rpc ${method.name} (${input}) returns (${output})`;
        if (optionTexts(method, this.#definitions).length === 0) this.#line(`${header};`);
        else this.#block(header, () => this.#optionLines(method));
      }
    });
  }
}

function isInOneof(field: FieldDescriptorProto): boolean {
  return Object.hasOwn(field, 'oneofIndex') && !field.proto3Optional;
}

function visibility(type: DescriptorProto | EnumDescriptorProto): string {
  if (type.visibility === SymbolVisibility.VISIBILITY_EXPORT) return 'export ';
  return type.visibility === SymbolVisibility.VISIBILITY_LOCAL ? 'local ' : '';
}

function typeText({ type, typeName }: FieldDescriptorProto): string {
  return typeName === '' ? Type[type].toLowerCase() : typeName;
}

function rangeText(start: number, end: number, max: number): string {
  return start === end ? String(start) : `${start} to ${end === max ? 'max' : end}`;
}

function defaultText({ name, type, defaultValue }: FieldDescriptorProto): string {
  if (type === Type.STRING) return quote(defaultValue);
  const bytes = type === Type.BYTES ? unescapeBytes(defaultValue) : undefined;
  if (bytes !== undefined) return `"${escapeBytes(bytes)}"`;
  return /^[-+.\w]+$/.test(defaultValue) ? defaultValue : fail(`The field ${name} has an invalid default.`);
}
