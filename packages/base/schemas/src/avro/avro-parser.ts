// Parses and validates an Avro schema. It accepts what the Java parser of Apache Avro 1.12 accepts, including
// a name that is used before its definition. Names and defaults are checked only in new schemas.
//
// Invariants:
// - All uses of a full name resolve to one object.
// - Recursion is bounded by the depth of the JSON, and the check of defaults by MAX_DEFAULT_CHECKS.

import { ExactNumber } from '../data/exact-number.ts';
import { MAX_DEPTH } from '../data/limits.ts';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { type Json, type JsonObject, readAvroJson, writeAvroJson } from './avro-json.ts';
import {
  type Definition,
  type Field,
  isNamed,
  type NamedSchema,
  PRIMITIVES,
  type RecordSchema,
  type Schema,
  toAvroText,
} from './avro-schema.ts';

/** Maximum number of symbols in an enum. */
const MAX_SYMBOLS = 10_000;
/** Maximum length of a name or a namespace. A namespace is copied into every name that inherits it. */
const MAX_NAME_LENGTH = 1000;
/** Maximum number of values checked for all defaults. Unions of records can require exponentially many. */
const MAX_DEFAULT_CHECKS = 1_000_000;

const SKIP_HINT = " To skip this check, set validateNewSchemas to false in the subject's config.";
const NAME = /^[\p{L}_][\p{L}\p{Nd}_]*$/u;
const NAMED_KINDS = new Set<Json | undefined>(['record', 'error', 'enum', 'fixed']);
const RESERVED = new Set('type name namespace doc aliases fields items values symbols size'.split(' '));
const ENUM_RESERVED = new Set([...RESERVED, 'default']);
const FIELD_RESERVED = new Set(['name', 'type', 'doc', 'default', 'order', 'aliases']);
const ORDERS = new Set(['ascending', 'descending', 'ignore']);
const NON_FINITE = new Set<Json>(['NaN', 'Infinity', '-Infinity']);

/** A schema can use the named types of the schemas that the same parser has parsed earlier. */
export class AvroParser {
  readonly #named = new Map<string, NamedSchema>();
  /** The named types that the current text defines, including repeated definitions of a name. */
  readonly #definitions = new Map<JsonObject, NamedSchema>();
  #isNew = false;
  #defaultChecks = 0;

  /** Returns the named types that have been parsed so far. */
  namedTypes(): ReadonlySet<NamedSchema> {
    return new Set(this.#named.values());
  }

  /** @throws InvalidSchemaError, or DataError if the text is not JSON */
  parse(text: string, isNew: boolean): Schema {
    this.#isNew = isNew;
    this.#definitions.clear();
    const json = readAvroJson(text);
    this.#declare(json, '');
    for (const [definition, schema] of this.#definitions)
      if (schema.kind === 'record') this.#addFields(schema, definition);
    for (const schema of this.#definitions.values()) {
      const first = this.#named.get(schema.fullName)!;
      if (first !== schema && signature(first) !== signature(schema))
        fail(
          `The type ${schema.fullName} has two different definitions. Rename one, or refer to it by name.`,
        );
      if (isNew && schema.kind === 'record') this.#checkDefaults(schema);
    }
    return this.#resolve(json, '', 'The schema');
  }

  /** Registers the named types that `json` defines. Records get their fields later. */
  #declare(json: Json | undefined, namespace: string): void {
    if (Array.isArray(json)) for (const branch of json) this.#declare(branch, namespace);
    if (!(json instanceof Map)) return;
    const type = json.get('type');
    if (type === 'array') this.#declare(json.get('items'), namespace);
    if (type === 'map') this.#declare(json.get('values'), namespace);
    if (!NAMED_KINDS.has(type)) return;
    const schema = this.#define(json, namespace);
    this.#definitions.set(json, schema);
    if (!this.#named.has(schema.fullName)) this.#named.set(schema.fullName, schema);
    if (schema.kind === 'record')
      for (const field of fieldsOf(schema, json)) this.#declare(field.get('type'), schema.namespace);
  }

  #define(json: JsonObject, enclosing: string): NamedSchema {
    const type = json.get('type') as string;
    const definition = this.#definition(json, type, enclosing);
    const { fullName } = definition;
    if (type === 'fixed') {
      const size = json.get('size');
      if (!isInteger(size, 32) || Number(size) < 0)
        fail(`The "size" of ${fullName} must be a non-negative integer, but is ${show(size)}.`);
      return { ...definition, kind: type, size: Number(size) };
    }
    if (type !== 'enum')
      return { ...definition, kind: 'record', isError: type === 'error', fields: new Map() };
    const list = strings(json.get('symbols'), `The "symbols" of ${fullName}`);
    if (this.#isNew && list.length > MAX_SYMBOLS)
      fail(`The enum ${fullName} has ${list.length} symbols. The limit is ${MAX_SYMBOLS}. Use a string.`);
    const symbols = new Set<string>();
    for (const symbol of list) {
      this.#checkName(symbol, `A symbol of ${fullName}`);
      if (symbols.has(symbol)) fail(`The enum ${fullName} has the symbol "${symbol}" twice.`);
      symbols.add(symbol);
    }
    const fallback = optionalString(json, 'default');
    if (fallback !== undefined && !symbols.has(fallback))
      fail(`The default of the enum ${fullName}, ${show(fallback)}, is not one of its symbols.`);
    return { ...definition, kind: type, symbols, default: fallback };
  }

  #definition(json: JsonObject, type: string, enclosing: string): Definition {
    const declared = optionalString(json, 'name') ?? fail(`The ${type} ${show(json)} needs a "name".`);
    const { name, namespace, fullName } = qualify(declared, optionalString(json, 'namespace') ?? enclosing);
    this.#checkName(name, `The name of the ${type}`);
    if (namespace !== '')
      for (const part of namespace.split('.')) this.#checkName(part, `A part of the namespace of ${name}`);
    if (isPrimitive(fullName)) fail(`The ${type} "${fullName}" has the name of a primitive type. Rename it.`);
    const aliases = aliasesOf(json, fullName).map((text) => {
      const alias = qualify(text, namespace);
      this.#checkName(alias.name, `An alias of ${fullName}`);
      return alias.namespace === '' && namespace !== '' ? `.${alias.name}` : alias.fullName;
    });
    return {
      name,
      namespace,
      fullName,
      doc: optionalString(json, 'doc'),
      aliases: new Set(aliases),
      properties: properties(json, type === 'enum' ? ENUM_RESERVED : RESERVED),
    };
  }

  #addFields(record: RecordSchema, definition: JsonObject): void {
    for (const json of fieldsOf(record, definition)) {
      const name = optionalString(json, 'name') ?? fail(`A field of ${record.fullName} has no "name".`);
      this.#checkName(name, `A field name of ${record.fullName}`);
      if (record.fields.has(name)) fail(`The record ${record.fullName} has two fields named "${name}".`);
      const path = `${record.fullName}.${name}`;
      const type = this.#resolve(json.get('type'), record.namespace, `The field ${path}`);
      const order = json.has('order') ? optionalString(json, 'order')?.toLowerCase() : 'ascending';
      if (order === undefined || !ORDERS.has(order))
        fail(`The "order" of ${path} must be ascending, descending or ignore.`);
      record.fields.set(name, {
        name,
        type,
        doc: optionalString(json, 'doc'),
        default: isFloat(type) ? parseQuotedFloat(json.get('default')) : json.get('default'),
        order,
        aliases: new Set(aliasesOf(json, path)),
        properties: properties(json, FIELD_RESERVED),
      });
    }
  }

  /** @param owner the subject of error messages */
  #resolve(json: Json | undefined, namespace: string, owner: string): Schema {
    if (Array.isArray(json))
      return union(
        json.map((branch) => this.#resolve(branch, namespace, owner)),
        owner,
      );
    const attributes = typeof json === 'string' ? new Map([['type', json]]) : json;
    const type = attributes instanceof Map ? optionalString(attributes, 'type') : undefined;
    if (!(attributes instanceof Map) || type === undefined)
      fail(
        `${owner} needs a type name, a union or an object whose "type" is a string, but has ${show(json)}.`,
      );
    if (isPrimitive(type)) return { kind: type, properties: properties(attributes, RESERVED) };
    if (attributes === json && (type === 'array' || type === 'map')) {
      const key = type === 'array' ? 'items' : 'values';
      if (!attributes.has(key)) fail(`${owner} has the type "${type}" without "${key}".`);
      const element = this.#resolve(attributes.get(key), namespace, owner);
      return { kind: type, element, properties: properties(attributes, RESERVED) };
    }
    const defined = this.#definitions.get(attributes);
    const fullName = defined?.fullName ?? qualify(type, namespace).fullName;
    return (
      this.#named.get(fullName) ??
      this.#named.get(type) ??
      fail(`${owner} uses the undefined type ${show(fullName)}. Define it, or add a reference to its schema.`)
    );
  }

  #checkName(name: string, role: string): void {
    if (name.length > MAX_NAME_LENGTH) fail(`${role} is longer than ${MAX_NAME_LENGTH} characters.`);
    if (this.#isNew && !NAME.test(name))
      fail(
        `${role}, ${show(name)}, must have only letters, digits and "_", and must not start with a digit.${SKIP_HINT}`,
      );
  }

  #checkDefaults({ fullName, fields }: RecordSchema): void {
    for (const { name, type, default: value } of fields.values()) {
      if (value === undefined || this.#fits(type, value, 0)) continue;
      const hint = value === null ? ' To allow null, use a union with "null".' : '';
      fail(
        `The default of ${fullName}.${name}, ${show(value)}, is not a valid ${typeName(type)}.${hint}${SKIP_HINT}`,
      );
    }
  }

  #fits(schema: Schema, value: Json | undefined, depth: number): boolean {
    if (depth > MAX_DEPTH || ++this.#defaultChecks > MAX_DEFAULT_CHECKS)
      fail('The defaults are too complex to check. Remove defaults that contain their own record type.');
    if (value === undefined) return false;
    const fits = (inner: Schema, item: Json | undefined): boolean => this.#fits(inner, item, depth + 1);
    const fitsField = (object: JsonObject, field: Field): boolean =>
      fits(field.type, object.has(field.name) ? object.get(field.name) : field.default);
    switch (schema.kind) {
      case 'null':
        return value === null;
      case 'boolean':
        return typeof value === 'boolean';
      case 'int':
        return isInteger(value, 32);
      case 'long':
        return isInteger(value, 64);
      case 'float':
      case 'double':
        return isNumber(value) || (depth === 0 && NON_FINITE.has(value));
      case 'array':
        return Array.isArray(value) && value.every((item) => fits(schema.element, item));
      case 'map':
        return value instanceof Map && value.values().every((item) => fits(schema.element, item));
      case 'union':
        return schema.branches.some((branch) => fits(branch, value));
      case 'record':
        return value instanceof Map && schema.fields.values().every((field) => fitsField(value, field));
      default:
        return typeof value === 'string';
    }
  }
}

/**
 * Parses a stored schema and its references, as the registry does.
 *
 * @throws InvalidSchemaError, or DataError if a text is not JSON
 */
export function parseAvro({ text, references }: SchemaSource): Schema {
  const parser = new AvroParser();
  for (const reference of references) parser.parse(reference.text, false);
  return parser.parse(text, false);
}

/** Returns a short description of a type, such as `array<string>` or `record shop.Order`. */
export function typeName(schema: Schema): string {
  if (isNamed(schema)) return `${schema.kind} ${schema.fullName}`;
  if ('element' in schema) return `${schema.kind}<${typeName(schema.element)}>`;
  if (schema.kind !== 'union') return schema.kind;
  const rest = schema.branches.length > 5 ? ', ...' : '';
  return clip(`[${schema.branches.slice(0, 5).map(typeName).join(', ')}${rest}]`);
}

function fail(message: string): never {
  throw new InvalidSchemaError(message);
}

function clip(text: string): string {
  return text.length > 200 ? `${text.slice(0, 200).toWellFormed()}...` : text;
}

function show(json: Json | undefined): string {
  return json === undefined ? 'none' : clip(writeAvroJson(json));
}

function union(branches: readonly Schema[], owner: string): Schema {
  const seen = new Set<string>();
  for (const branch of branches) {
    if (branch.kind === 'union') fail(`${owner} has a union directly inside a union. Merge the two.`);
    const key = isNamed(branch) ? branch.fullName : branch.kind;
    if (seen.has(key)) fail(`${owner} has a union with two branches of type ${key}.`);
    seen.add(key);
  }
  return { kind: 'union', branches };
}

/** Returns a text that is equal for two definitions that differ only in documentation and aliases. */
function signature(schema: NamedSchema): string {
  const bare = { doc: undefined, aliases: new Set<string>() };
  const copy: NamedSchema =
    schema.kind === 'record'
      ? { ...schema, ...bare, fields: new Map(Array.from(schema.fields, ([k, v]) => [k, { ...v, ...bare }])) }
      : { ...schema, ...bare };
  return toAvroText(copy, { isExternal: (other) => other !== copy, sorted: true });
}

function qualify(text: string, enclosing: string): Pick<Definition, 'name' | 'namespace' | 'fullName'> {
  const dot = text.lastIndexOf('.');
  const name = text.slice(dot + 1);
  const namespace = dot < 0 ? enclosing : text.slice(0, dot);
  if (namespace.length > MAX_NAME_LENGTH) fail(`A namespace is longer than ${MAX_NAME_LENGTH} characters.`);
  return { name, namespace, fullName: namespace === '' ? name : `${namespace}.${name}` };
}

function fieldsOf({ fullName }: RecordSchema, json: JsonObject): JsonObject[] {
  const fields = json.get('fields');
  if (Array.isArray(fields) && fields.every((field) => field instanceof Map)) return fields;
  return fail(`The "fields" of ${fullName} must be an array of objects, but are ${show(fields)}.`);
}

function aliasesOf(json: JsonObject, owner: string): string[] {
  return json.has('aliases') ? strings(json.get('aliases'), `The "aliases" of ${owner}`) : [];
}

function strings(json: Json | undefined, role: string): string[] {
  if (Array.isArray(json) && json.every((item) => typeof item === 'string')) return json;
  return fail(`${role} must be an array of strings, but are ${show(json)}.`);
}

/** Like Java, treats a value of another type as absent. Schema generators write `"doc": null`. */
function optionalString(json: JsonObject, key: string): string | undefined {
  const value = json.get(key);
  return typeof value === 'string' ? value : undefined;
}

function properties(json: JsonObject, reserved: ReadonlySet<string>): JsonObject {
  return new Map(json.entries().filter(([key]) => !reserved.has(key)));
}

function isPrimitive(name: string): name is (typeof PRIMITIVES)[number] {
  return (PRIMITIVES as readonly string[]).includes(name);
}

function isFloat({ kind }: Schema): boolean {
  return kind === 'float' || kind === 'double';
}

function isNumber(json: Json | undefined): json is number | ExactNumber {
  return typeof json === 'number' || json instanceof ExactNumber;
}

function isInteger(json: Json | undefined, bits: number): boolean {
  if (!isNumber(json) || !/^-?\d+$/.test(String(json))) return false;
  const value = BigInt(String(json));
  return BigInt.asIntN(bits, value) === value;
}

/** Java converts a default such as "1.5" to a number if the field is a float or a double. */
function parseQuotedFloat(json: Json | undefined): Json | undefined {
  if (typeof json !== 'string' || !/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(json)) return json;
  return new ExactNumber(/[.eE]/.test(json) ? json : `${json}.0`);
}
