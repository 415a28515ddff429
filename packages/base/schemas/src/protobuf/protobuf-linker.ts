// Resolves the type names in FileDescriptorProtos by Protobuf's scoping rules. A descriptor can come from the
// parser or from a client, so the linker also checks the structure that the parser would guarantee.
//
// Invariants, after link():
// - Every name is an identifier, and every type name is fully qualified. Both are safe to print.
// - Each map entry and each group belongs to exactly one field, which is declared in the same scope.

import {
  type DescriptorProto,
  type EnumDescriptorProto,
  type FieldDescriptorProto,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  type FileDescriptorProto,
} from '@bufbuild/protobuf/wkt';
import { InvalidSchemaError } from '../language.ts';
import { type Element, mapEntryName, MAX_MESSAGE_DEPTH } from './protobuf-parser.ts';
import { IDENTIFIER, quote } from './protobuf-tokens.ts';

/** Maximum length of a fully qualified name. The name of a scope is copied into all names inside it. */
const MAX_NAME_LENGTH = 1000;

const NON_KEY_TYPES = new Set([Type.FLOAT, Type.DOUBLE, Type.BYTES, Type.MESSAGE, Type.GROUP, Type.ENUM]);

type Kind = 'package' | 'message' | 'enum' | 'service' | 'extension' | 'member';

interface Declaration {
  readonly kind: Kind;
  readonly fullName: string;
  readonly element: Element;
  readonly file: FileDescriptorProto;
}

export function fail(message: string): never {
  throw new InvalidSchemaError(message);
}

function qualify(scope: string, name: string): string {
  return scope === '' ? name : `${scope}.${name}`;
}

/** Holds the names of one schema and of everything that it imports. */
export class Linker {
  readonly #declarations = new Map<string, Declaration>();
  readonly #scopes = new Map<Element, string>();
  readonly #inlineTypes = new Map<FieldDescriptorProto, DescriptorProto>();
  readonly #owned = new Set<DescriptorProto>();
  /** The files that the current file can use. Undefined if it can use all. */
  #visible: ReadonlySet<FileDescriptorProto> | undefined;

  /**
   * Declares the names of a file, and resolves its type names in place. Link its imports first.
   *
   * @param visible for a new schema, the file itself and the files whose names it may use
   * @throws InvalidSchemaError
   */
  link(file: FileDescriptorProto, visible?: ReadonlySet<FileDescriptorProto>): void {
    this.#visible = visible;
    const elements = this.declare(file);
    for (const element of elements) {
      if (element.$typeName === 'google.protobuf.FieldDescriptorProto') this.#resolveField(element);
      if (element.$typeName !== 'google.protobuf.MethodDescriptorProto') continue;
      element.inputType = `.${this.#resolve(element.inputType, element, ['message']).fullName}`;
      element.outputType = `.${this.#resolve(element.outputType, element, ['message']).fullName}`;
    }
    for (const element of elements)
      if (element.$typeName === 'google.protobuf.DescriptorProto') this.#checkMessage(element);
  }

  /** Declares the names of a file without changing it, and returns its named elements. */
  declare(file: FileDescriptorProto): Element[] {
    const elements: Element[] = [];
    const add = (kind: Kind, element: Element & { name: string }, scope: string): string => {
      elements.push(element);
      this.#scopes.set(element, scope);
      return this.#add({ kind, element, file }, scope, element.name);
    };
    const addEnum = (enumeration: EnumDescriptorProto, scope: string): void => {
      const fullName = add('enum', enumeration, scope);
      if (enumeration.value.length === 0) fail(`The enum ${fullName} needs at least one value.`);
      // An enum's values belong to the scope that contains the enum.
      for (const value of enumeration.value) add('member', value, scope);
    };
    const addMessage = (message: DescriptorProto, scope: string, depth: number): void => {
      if (depth > MAX_MESSAGE_DEPTH + 1)
        fail(`Messages are nested more than ${MAX_MESSAGE_DEPTH} levels deep.`);
      const fullName = add('message', message, scope);
      for (const range of message.extensionRange) this.#scopes.set(range, scope);
      for (const nested of message.nestedType) addMessage(nested, fullName, depth + 1);
      for (const enumeration of message.enumType) addEnum(enumeration, fullName);
      for (const extension of message.extension) add('extension', extension, fullName);
      for (const member of [...message.field, ...message.oneofDecl]) add('member', member, fullName);
    };
    let scope = '';
    for (const part of file.package === '' ? [] : file.package.split('.'))
      scope = this.#add({ kind: 'package', element: file, file }, scope, part);
    this.#scopes.set(file, scope);
    for (const message of file.messageType) addMessage(message, scope, 1);
    for (const enumeration of file.enumType) addEnum(enumeration, scope);
    for (const extension of file.extension) add('extension', extension, scope);
    for (const service of file.service) {
      const fullName = add('service', service, scope);
      for (const method of service.method) add('member', method, fullName);
    }
    return elements;
  }

  /** Returns the entry type of a map field or the type of a group, and undefined for other fields. */
  inlineType(field: FieldDescriptorProto): DescriptorProto | undefined {
    return this.#inlineTypes.get(field);
  }

  /** Returns whether a message is defined by a map field or a group. */
  isInline(message: DescriptorProto): boolean {
    return this.#owned.has(message);
  }

  isDeclared(fullName: string): boolean {
    return this.#declarations.has(fullName);
  }

  /** Returns the full name of the extension that an option of `user` refers to, if there is one. */
  findExtension(name: string, user: Element): string | undefined {
    const found = this.#find(name, user, ['extension']);
    return found !== undefined && this.#isVisible(found) ? found.fullName : undefined;
  }

  #add(declaration: Omit<Declaration, 'fullName'>, scope: string, name: string): string {
    const fullName = qualify(scope, name);
    if (fullName.length > MAX_NAME_LENGTH) fail(`A full name is longer than ${MAX_NAME_LENGTH} characters.`);
    if (!IDENTIFIER.test(name)) fail(`The name ${quote(fullName)} is not a valid identifier.`);
    const { kind, element, file } = declaration;
    // The reflection library uses the full name of an extension as a property name.
    if (kind === 'extension' && fullName === '__proto__') fail('An extension cannot be named __proto__.');
    const existing = this.#declarations.get(fullName);
    if (existing === undefined) this.#declarations.set(fullName, { ...declaration, fullName });
    else if (kind === 'package' ? existing.kind !== kind : kind !== 'member' || this.#visible !== undefined) {
      const where = existing.file === file ? 'twice' : `here and in ${quote(existing.file.name)}`;
      const isValue = element.$typeName === 'google.protobuf.EnumValueDescriptorProto';
      const hint = isValue ? ' Enum values must be unique among all enums of a message or package.' : '';
      fail(`The name ${fullName} is defined ${where}.${hint}`);
    }
    return fullName;
  }

  #isVisible({ kind, file }: Declaration): boolean {
    return kind === 'package' || this.#visible === undefined || this.#visible.has(file);
  }

  /** Searches from the innermost scope outwards. The first part of a qualified name selects the scope. */
  #find(name: string, user: Element, kinds: readonly Kind[]): Declaration | undefined {
    const get = (fullName: string): Declaration | undefined => {
      const found = this.#declarations.get(fullName);
      return found !== undefined && kinds.includes(found.kind) ? found : undefined;
    };
    if (name.startsWith('.')) return get(name.slice(1));
    const first = name.split('.', 1)[0]!;
    let scope = this.#scopes.get(user)!;
    for (; scope !== ''; scope = scope.slice(0, Math.max(0, scope.lastIndexOf('.')))) {
      const head = this.#declarations.get(`${scope}.${first}`);
      if (head === undefined || !this.#isVisible(head)) continue;
      if (first === name ? kinds.includes(head.kind) : head.kind !== 'member' && head.kind !== 'extension')
        return get(`${scope}.${name}`);
    }
    return get(name);
  }

  #nameOf(element: Element & { name: string }): string {
    return qualify(this.#scopes.get(element)!, element.name);
  }

  #resolve(name: string, user: Element & { name: string }, kinds: readonly Kind[]): Declaration {
    const found = this.#find(name, user, kinds);
    if (found !== undefined && this.#isVisible(found)) return found;
    const problem =
      found === undefined
        ? `is not a defined ${kinds.join(' or ')}. Define it, or import its file`
        : `is defined in ${quote(found.file.name)}. Import that file`;
    return fail(`${this.#nameOf(user)} uses the type ${quote(name.slice(0, 200))}, which ${problem}.`);
  }

  #resolveField(field: FieldDescriptorProto): void {
    const name = this.#nameOf(field);
    if (this.#declarations.get(name)!.kind === 'extension')
      field.extendee = `.${this.#resolve(field.extendee, field, ['message']).fullName}`;
    else if (field.extendee !== '') fail(`The field ${name} is not an extension, but has an extendee.`);
    const hasType = Object.hasOwn(field, 'type');
    if (hasType && ![Type.MESSAGE, Type.GROUP, Type.ENUM].includes(field.type)) {
      if (field.typeName !== '' || !(field.type in Type)) fail(`The field ${name} has an invalid type.`);
      return;
    }
    const { kind, fullName, element } = this.#resolve(field.typeName, field, ['message', 'enum']);
    if (hasType && (field.type === Type.ENUM) !== (kind === 'enum'))
      fail(`The field ${name} has an invalid type.`);
    field.typeName = `.${fullName}`;
    if (!hasType) field.type = kind === 'enum' ? Type.ENUM : Type.MESSAGE;
    if (element.$typeName !== 'google.protobuf.DescriptorProto') return;
    const isMap = element.options?.mapEntry === true;
    if (!isMap && field.type !== Type.GROUP) return;
    const isOwner = isMap
      ? element.name === mapEntryName(field.name) && field.label === Label.REPEATED && field.extendee === ''
      : element.name.toLowerCase() === field.name;
    if (!isOwner || this.#owned.has(element) || this.#scopes.get(element) !== this.#scopes.get(field))
      fail(`The field ${name} cannot use ${fullName}, which is the type of another map or group.`);
    this.#owned.add(element);
    this.#inlineTypes.set(field, element);
  }

  #checkMessage(message: DescriptorProto): void {
    const name = this.#nameOf(message);
    const used = new Set(
      message.field.flatMap((field) => (Object.hasOwn(field, 'oneofIndex') ? field.oneofIndex : [])),
    );
    if (used.size !== message.oneofDecl.length || !message.oneofDecl.every((_, index) => used.has(index)))
      fail(`Each oneof of ${name} must be declared and have at least one field.`);
    if (message.options?.mapEntry !== true) return;
    const [key, value] = message.field;
    const isEntry =
      message.field.length === 2 &&
      [key?.name, key?.number, value?.name, value?.number].join(' ') === 'key 1 value 2' &&
      message.field.every(({ label, type }) => label === Label.OPTIONAL && type !== Type.GROUP) &&
      message.nestedType.length + message.enumType.length + message.extension.length === 0;
    if (!isEntry || !this.#owned.has(message))
      fail(`${name} is not a valid map entry. Use map<K, V> instead.`);
    if (NON_KEY_TYPES.has(key!.type))
      fail(`The key of the map ${name} must be an integer, a bool or a string.`);
  }
}
