// Emits the functions that read and write a struct. Each struct has up to three readers, and matching
// writers:
//
//   readX(r, v)                 reads the fields in wire order into an object literal, then the tagged fields
//   readXArray(r, v, n, field)  reads n structs, only in the messages of HOT_MESSAGES
//   readXField(r, v, field)     reads a nested struct and prepends `field` to the path of an error
import { defaultExpression, differsFromDefault, isNullable } from './emit-types.ts';
import { quote } from './names.ts';
import {
  contains,
  type FieldSchema,
  getStruct,
  intersect,
  isEmptyRange,
  listVersions,
  type MessageSchema,
  type PrimitiveName,
  type StructSchema,
  type VersionRange,
} from './schema.ts';

/** These messages get their own loop for each array of structs. The shared loops are about 4% slower. */
const HOT_MESSAGES = /^(Produce|Fetch)(Request|Response)$/;

/** The wire sizes of the fixed-size primitives. */
const FIXED_SIZES: Partial<Record<PrimitiveName, number>> = {
  bool: 1,
  int8: 1,
  int16: 2,
  uint16: 2,
  int32: 4,
  uint32: 4,
  int64: 8,
  bits64: 8,
  float64: 8,
  uuid: 16,
};

/** @param incremental reads long arrays incrementally (see emit-incremental.ts) */
export function emitRead(message: MessageSchema, struct: StructSchema, incremental = false): string {
  const name = struct.typeName;
  const flexible = isFlexible(message, struct.versions);
  const literal = struct.fields.map((field) => {
    if (field.tag !== null) return `    ${field.name}: ${defaultExpression(field)},`;
    const present = inRange(field.versions, struct.versions);
    return `    ${field.name}: ${chooseExpression(present, readExpression(message, struct, field, incremental), defaultExpression(field))},`;
  });
  const body =
    flexible === false
      ? ['  return {', ...literal, '  };']
      : [
          `  const m: ${name} = {`,
          ...literal,
          '  };',
          `  ${chooseStatement(flexible, readTags(message, struct, incremental), '')}`,
          '  return m;',
        ];
  return functionText(`read${name}`, 'r: Reader', ': ' + name, body);
}

export function emitReadArray(struct: StructSchema): string {
  const name = struct.typeName;
  return `function read${name}Array(r: Reader, v: number, n: number, field: string): ${name}[] {
  const array: ${name}[] = [];
  try {
    for (let i = 0; i < n; i++) array.push(read${name}(r, v));
  } catch (error) {
    throw within(error, field, array.length);
  }
  return array;
}`;
}

export function emitReadField(struct: StructSchema): string {
  const name = struct.typeName;
  return `function read${name}Field(r: Reader, v: number, field: string): ${name} {
  try {
    return read${name}(r, v);
  } catch (error) {
    throw within(error, field);
  }
}`;
}

/** Emits a function that takes a version parameter, which is named `_v` if the body does not use it. */
function functionText(name: string, parameters: string, result: string, body: string[]): string {
  const version = body.some((line) => /\bv\b/.test(line)) ? 'v' : '_v';
  return `function ${name}(${parameters}, ${version}: number)${result} {\n${body.join('\n')}\n}`;
}

function isFlexible(message: MessageSchema, known: StructSchema['versions']): Condition {
  return inRange({ from: message.flexibleFrom, to: Infinity }, known);
}

function readExpression(
  message: MessageSchema,
  struct: StructSchema,
  field: FieldSchema,
  incremental: boolean,
): string {
  const known = intersect(field.versions, struct.versions);
  const flexible = field.rigid ? false : isFlexible(message, known);
  const nullable = inRange(field.nullable, known);
  const name = quote(field.name);
  const { type } = field;
  if (type.kind === 'primitive') {
    const method = (compact: boolean, orNull: boolean): string =>
      `r.${primitiveMethod(type.name, compact, orNull)}(${name})`;
    const choose = (compact: boolean): string =>
      chooseExpression(nullable, method(compact, true), method(compact, false));
    return chooseExpression(flexible, choose(true), choose(false));
  }
  if (type.kind === 'struct') {
    const read = `read${type.struct.typeName}Field(r, v, ${name})`;
    const present = field.tag === null ? 'present' : 'presentInTag';
    return chooseExpression(nullable, `(r.${present}(${name}) ? ${read} : null)`, read);
  }
  const length = (compact: boolean): string => {
    const size = minElementSize(message, type.element, known, compact);
    const method = (orNull: boolean): string => `r.${lengthMethod(compact, orNull)}(${name}, ${size})`;
    return chooseExpression(nullable, method(true), method(false));
  };
  const lengths =
    flexible === true
      ? length(true)
      : flexible === false
        ? length(false)
        : chooseExpression(flexible, length(true), length(false));
  const suffix = isNullable(field) ? 'ArrayOrNull' : 'Array';
  if (typeof type.element !== 'string') {
    if (HOT_MESSAGES.test(message.name) && !incremental && !isNullable(field))
      return `read${type.element.typeName}Array(r, v, ${lengths}, ${name})`;
    return `${incremental ? 'yield* ' : ''}read${suffix}(r, v, read${type.element.typeName}, ${lengths}, ${name})`;
  }
  const compact = type.element === 'string' ? `, ${String(flexible)}` : '';
  if (incremental && ['string', 'uuid', 'int64', 'int8'].includes(type.element))
    return `yield* readElements${isNullable(field) ? 'OrNull' : ''}(${lengths}, (n) => r.${type.element}Array(n, ${name}${compact}))`;
  return `r.${type.element}${suffix}(${lengths}, ${name}${compact})`;
}

/** Emits the statements that read the tagged fields into `m`. */
function readTags(message: MessageSchema, struct: StructSchema, incremental: boolean): string {
  const tagged = struct.fields.filter((field) => field.tag !== null);
  if (tagged.length === 0) return 'readUnknownTags(r, m);';
  const cases = tagged.map((field) => {
    const name = quote(field.name);
    const known = intersect(struct.versions, { from: message.flexibleFrom, to: Infinity });
    const missing = inRange(field.versions, known);
    const check =
      missing === true ? '' : `if (!(${String(missing)})) throw r.misplacedTag(${name}, v);\n          `;
    return `        case ${field.tag}:
          ${check}m.${field.name} = ${readExpression(message, struct, field, incremental)};
          r.expectTagEnd(end, ${name});
          break;`;
  });
  return `for (let count = r.tagCount(); count > 0; count--) {
      const tag = r.uvarint('tag');
      const end = r.tagEnd('tag');
      switch (tag) {
${cases.join('\n')}
        default:
          m.unknownTaggedFields = r.unknownTag(m.unknownTaggedFields, tag, end);
      }
    }`;
}

/** Returns the method name for a primitive type. Reader and Writer use the same names. */
function primitiveMethod(name: PrimitiveName, compact: boolean, orNull: boolean): string {
  if (name !== 'string' && name !== 'bytes' && name !== 'records') return name;
  const base = name === 'string' ? 'String' : 'ByteString';
  const method = `${compact ? 'compact' : ''}${orNull ? 'Nullable' : ''}${base}`;
  return method.charAt(0).toLowerCase() + method.slice(1);
}

function lengthMethod(compact: boolean, orNull: boolean): string {
  if (compact) return orNull ? 'compactNullableArrayLength' : 'compactArrayLength';
  return orNull ? 'nullableArrayLength' : 'arrayLength';
}

/**
 * The writers mirror the readers. A field that the version lacks must have its default value, unless it is
 * ignorable.
 *
 * @param incremental see `emitRead`
 */
export function emitWrite(message: MessageSchema, struct: StructSchema, incremental = false): string {
  const body: string[] = [];
  for (const field of struct.fields) {
    const present = inRange(field.versions, struct.versions);
    const rejectNonDefault = `if (${differsFromDefault(field)}) throw notInVersion(${quote(field.name)});`;
    if (field.tag === null) {
      body.push(
        `  ${chooseStatement(present, writeStatement(message, struct, field, incremental), field.ignorable ? '' : rejectNonDefault)}`,
      );
    } else if (present !== true && !field.ignorable) {
      body.push(
        `  if (!(${String(present)}) && (${differsFromDefault(field)})) throw notInVersion(${quote(field.name)});`,
      );
    }
  }
  const flexible = isFlexible(message, struct.versions);
  if (flexible !== false) {
    body.push(
      `  ${chooseStatement(flexible, writeTags(message, struct, incremental), 'rejectUnknownTags(m.unknownTaggedFields);')}`,
    );
  }
  return functionText(`write${struct.typeName}`, `w: Writer, m: ${struct.typeName}`, ': void', body);
}

export function emitWriteArray(struct: StructSchema): string {
  const name = struct.typeName;
  return `function write${name}Array(w: Writer, array: readonly ${name}[], v: number, field: string): void {
  let i = 0;
  try {
    for (; i < array.length; i++) write${name}(w, array[i]!, v);
  } catch (error) {
    throw within(error, field, i);
  }
}`;
}

export function emitWriteField(struct: StructSchema): string {
  const name = struct.typeName;
  return `function write${name}Field(w: Writer, m: ${name}, v: number, field: string): void {
  try {
    write${name}(w, m, v);
  } catch (error) {
    throw within(error, field);
  }
}`;
}

function writeStatement(
  message: MessageSchema,
  struct: StructSchema,
  field: FieldSchema,
  incremental: boolean,
): string {
  const known = intersect(field.versions, struct.versions);
  const flexible = field.rigid ? false : isFlexible(message, known);
  const nullable = inRange(field.nullable, known);
  const name = quote(field.name);
  const value = `m.${field.name}`;
  const { type } = field;
  const choose = (statement: (compact: boolean, orNull: boolean) => string): string =>
    chooseStatement(
      flexible,
      chooseStatement(nullable, statement(true, true), statement(true, false)),
      chooseStatement(nullable, statement(false, true), statement(false, false)),
    );
  if (type.kind === 'primitive') {
    return choose(
      (compact, orNull) => `w.${primitiveMethod(type.name, compact, orNull)}(${value}, ${name});`,
    );
  }
  if (type.kind === 'struct') {
    const write = `write${type.struct.typeName}Field(w, ${value}, v, ${name});`;
    if (nullable === false) return write;
    if (nullable !== true)
      throw new Error(
        `${message.name}.${field.name}: a struct must be nullable in all of its versions or in none`,
      );
    // Kafka encodes a null struct differently in a tagged field.
    const absent = field.tag === null ? `w.int8(-1, ${name})` : 'w.uvarint(0)';
    return `if (${value} === null) { ${absent}; } else { w.int8(1, ${name}); ${write} }`;
  }
  const length = choose((compact, orNull) => `w.${lengthMethod(compact, orNull)}(${value}, ${name});`);
  const compact = type.element === 'string' ? `, ${String(flexible)}` : '';
  const writeStructs = ({ typeName }: StructSchema): string =>
    HOT_MESSAGES.test(message.name) && !incremental
      ? `write${typeName}Array(w, ${value}, v, ${name});`
      : `${incremental ? 'yield* ' : ''}writeArray(w, v, write${typeName}, ${value}, ${name});`;
  const elements =
    typeof type.element !== 'string'
      ? writeStructs(type.element)
      : incremental && (type.element === 'string' || type.element === 'uuid')
        ? `yield* writeElements(${value}, (chunk) => w.${type.element}Array(chunk, ${name}${compact}));`
        : `w.${type.element}Array(${value}, ${name}${compact});`;
  return `${length} ${isNullable(field) ? `if (${value} !== null) ${elements}` : elements}`;
}

function writeTags(message: MessageSchema, struct: StructSchema, incremental: boolean): string {
  const tagged = struct.fields.filter((field) => field.tag !== null).sort((a, b) => a.tag! - b.tag!);
  if (tagged.length === 0) return 'w.unknownTags(m.unknownTaggedFields);';
  const known = intersect(struct.versions, { from: message.flexibleFrom, to: Infinity });
  const lines = [
    'const unknown = m.unknownTaggedFields;',
    `let count = unknown === undefined ? 0 : countUnknownTags(unknown, [${tagged.map((field) => field.tag).join(', ')}]);`,
  ];
  for (const field of tagged) {
    const present = inRange(field.versions, known);
    const differs = differsFromDefault(field);
    lines.push(
      `const has${field.tag} = ${present === true ? differs : `${String(present)} && (${differs})`};`,
      `if (has${field.tag}) count++;`,
    );
  }
  lines.push('w.uvarint(count);');
  let previous = -1;
  for (const field of tagged) {
    lines.push(
      `if (unknown !== undefined) w.unknownTagsBetween(unknown, ${previous}, ${field.tag});`,
      `if (has${field.tag}) { const tag = w.beginTag(${field.tag}); ${writeStatement(message, struct, field, incremental)} w.endTag(tag); }`,
    );
    previous = field.tag!;
  }
  lines.push(`if (unknown !== undefined) w.unknownTagsBetween(unknown, ${previous}, Infinity);`);
  return lines.join('\n    ');
}

/**
 * Returns the minimum wire size of an array element across the flexible, or the non-flexible, versions in
 * `known`.
 *
 * Decoders reject an array length that cannot fit into the remaining bytes at this size. So the result must
 * be positive and must never exceed the size of a valid element.
 */
function minElementSize(
  message: MessageSchema,
  element: PrimitiveName | StructSchema,
  known: VersionRange,
  flexible: boolean,
): number {
  const sizes = listVersions(known)
    .filter((version) => version >= message.flexibleFrom === flexible)
    .map((version) =>
      typeof element === 'string' ? primitiveSize(element, flexible) : structSize(message, element, version),
    );
  const smallest = Math.min(...sizes);
  if (smallest === 0)
    throw new Error(`${message.name}: cannot bound an array whose elements may be 0 bytes long`);
  return smallest;
}

function primitiveSize(name: PrimitiveName, flexible: boolean): number {
  return FIXED_SIZES[name] ?? (flexible ? 1 : name === 'string' ? 2 : 4);
}

function structSize(message: MessageSchema, struct: StructSchema, version: number): number {
  const flexible = version >= message.flexibleFrom;
  let size = flexible ? 1 : 0;
  for (const field of struct.fields) {
    if (field.tag === null && contains(field.versions, version))
      size += fieldSize(message, field, version, flexible);
  }
  return size;
}

function fieldSize(message: MessageSchema, field: FieldSchema, version: number, flexible: boolean): number {
  if (field.type.kind === 'array') return flexible ? 1 : 4;
  if (field.type.kind === 'primitive') return primitiveSize(field.type.name, flexible && !field.rigid);
  return contains(field.nullable, version) ? 1 : structSize(message, getStruct(field.type)!, version);
}

/**
 * A minimal condition on the version `v`: a constant, or the source text of an expression. For example, a
 * field with versions 10+ needs no condition inside a struct that exists only since version 12.
 */
type Condition = boolean | string;

/** Returns the condition for `v` being in `range`, given that it is in `known`. */
function inRange(range: VersionRange, known: VersionRange): Condition {
  const both = intersect(range, known);
  if (isEmptyRange(both)) return false;
  const low = both.from > known.from;
  const high = both.to < known.to;
  if (!low && !high) return true;
  if (low && high)
    return both.from === both.to ? `v === ${both.from}` : `v >= ${both.from} && v <= ${both.to}`;
  return low ? `v >= ${both.from}` : `v <= ${both.to}`;
}

/** Returns an expression that evaluates `yes` if the condition holds and `no` otherwise. */
function chooseExpression(condition: Condition, yes: string, no: string): string {
  if (condition === true || yes === no) return yes;
  return condition === false ? no : `(${condition} ? ${yes} : ${no})`;
}

/** Returns a statement that runs `yes` if the condition holds and `no` otherwise. */
function chooseStatement(condition: Condition, yes: string, no: string): string {
  if (condition === true || yes === no) return yes;
  if (condition === false) return no;
  return no === '' ? `if (${condition}) ${block(yes)}` : `if (${condition}) ${block(yes)} else ${block(no)}`;
}

/** Encloses the statements in braces, unless they are a single call. */
function block(statements: string): string {
  return /^[\w.]+\([^;]*;$/.test(statements) ? statements : `{ ${statements} }`;
}
