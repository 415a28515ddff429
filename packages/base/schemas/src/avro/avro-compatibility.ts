// Decides whether a reader's schema can decode all data of a writer's schema, by the schema resolution rules
// of the Avro specification. Each result describes the change from the old schema to the new one.
//
// Invariants:
// - The verdict equals that of `SchemaCompatibility` in Apache Avro's Java library. The `avro` part of the
//   `registry` suite compares the two.
// - Each pair of named types is compared once. A pair that is still being compared counts as compatible.

import { type Direction, type Incompatibility, InvalidSchemaError } from '../language.ts';
import { typeName } from './avro-parser.ts';
import {
  type EnumSchema,
  type Field,
  isNamed,
  type NamedSchema,
  type RecordSchema,
  type Schema,
  type UnionSchema,
} from './avro-schema.ts';

/** Maximum number of types, fields and symbols that one comparison visits. */
const MAX_STEPS = 2_000_000;
/** Maximum nesting of a comparison. Types that refer to each other can be nested deeper than their text. */
const MAX_COMPARISON_DEPTH = 500;
const MAX_RESULTS = 100;
const MAX_PATH_LENGTH = 500;

/** The types that can read a type, other than itself. */
const PROMOTIONS: Readonly<Partial<Record<Schema['kind'], readonly Schema['kind'][]>>> = {
  int: ['long', 'float', 'double'],
  long: ['float', 'double'],
  float: ['double'],
  string: ['bytes'],
  bytes: ['string'],
};

type Results = readonly Incompatibility[];

/** @throws InvalidSchemaError if the comparison exceeds a limit */
export function compareAvro(previous: Schema, next: Schema, direction: Direction): Incompatibility[] {
  const backward = direction === 'BACKWARD';
  const [reader, writer] = backward ? [next, previous] : [previous, next];
  return new Comparison(backward)
    .check(reader, writer, '')
    .map((result) => ({ ...result, path: result.path === '' ? '(root)' : result.path }));
}

class Comparison {
  /** Whether the reader is the new schema. */
  readonly #backward: boolean;
  readonly #results = new Map<NamedSchema, Map<NamedSchema, Results>>();
  #steps = 0;
  #depth = 0;

  constructor(backward: boolean) {
    this.#backward = backward;
  }

  check(reader: Schema, writer: Schema, path: string): Results {
    this.#count(1);
    if (++this.#depth > MAX_COMPARISON_DEPTH)
      throw new InvalidSchemaError(`Cannot compare types that are nested over ${MAX_COMPARISON_DEPTH} deep.`);
    const shortPath = path.length > MAX_PATH_LENGTH ? `...${path.slice(-MAX_PATH_LENGTH / 2)}` : path;
    const results = this.#checkTypes(reader, writer, shortPath);
    this.#depth--;
    return results;
  }

  #count(steps: number): void {
    this.#steps += steps;
    if (this.#steps > MAX_STEPS)
      throw new InvalidSchemaError(`The comparison of the schemas takes more than ${MAX_STEPS} steps.`);
  }

  /** Returns the old and the new one of a reader's and a writer's value. */
  #oldAndNew<T>(reader: T, writer: T): [T, T] {
    return this.#backward ? [writer, reader] : [reader, writer];
  }

  #checkTypes(reader: Schema, writer: Schema, path: string): Results {
    if (writer.kind === 'union')
      return merge(writer.branches, (branch) =>
        reader.kind === 'union' || matches(reader, branch)
          ? this.check(reader, branch, path)
          : [this.#mismatch(reader, writer, branch, path)],
      );
    if (reader.kind === 'union') return this.#checkUnion(reader, writer, path);
    if (reader.kind !== writer.kind)
      return matches(reader, writer) ? [] : [this.#mismatch(reader, writer, writer, path)];
    if (isNamed(reader) && isNamed(writer)) return this.#checkNamedOnce(reader, writer, path);
    if ('element' in reader && 'element' in writer)
      return this.check(reader.element, writer.element, `${path}${reader.kind === 'array' ? '[]' : '{}'}`);
    return [];
  }

  #checkUnion(reader: UnionSchema, writer: Schema, path: string): Results {
    this.#count(reader.branches.length >> 3);
    let firstFailure: Results | undefined;
    for (const branch of reader.branches) {
      if (!matches(branch, writer) || (isNamed(branch) && !namesMatch(branch, writer as NamedSchema)))
        continue;
      const results = this.check(branch, writer, path);
      if (results.length === 0) return results;
      firstFailure ??= results;
    }
    // Java reports a missing branch in both cases. The difference inside the branch is more useful.
    if (firstFailure !== undefined) return firstFailure;
    const type = typeName(writer);
    const alias = isNamed(writer) ? ` If you renamed the type, add the alias "${writer.fullName}".` : '';
    const text = this.#backward
      ? {
          change: `The new union ${typeName(reader)} has no branch for the old type ${type}.`,
          fix: `Add ${type} to the union.${alias}`,
        }
      : {
          change: `The new type ${type} is not a branch of the old union ${typeName(reader)}.`,
          fix: `Remove ${type} here, and put such values in a new field.`,
        };
    return [{ code: 'MISSING_UNION_BRANCH', path, ...text }];
  }

  /** @param unreadable the writer's type, or the branch of it that the reader cannot read */
  #mismatch(reader: Schema, writer: Schema, unreadable: Schema, path: string): Incompatibility {
    const [before, after] = this.#oldAndNew(typeName(reader), typeName(writer));
    const promotions = this.#backward ? PROMOTIONS[writer.kind] : undefined;
    const promote = promotions === undefined ? '' : `, or change it to ${promotions.join(' or ')}`;
    return {
      code: 'TYPE_MISMATCH',
      path,
      change: `The type changed from ${before} to ${after}, and ${typeName(unreadable)} cannot be read as ${typeName(reader)}.`,
      fix: `Keep the type ${before}${promote}. For another type, add a new field with a default.`,
    };
  }

  #checkNamedOnce(reader: NamedSchema, writer: NamedSchema, parentPath: string): Results {
    const byWriter = this.#results.get(reader) ?? new Map<NamedSchema, Results>();
    this.#results.set(reader, byWriter);
    const known = byWriter.get(writer);
    if (known !== undefined) return known;
    byWriter.set(writer, []);
    const path = parentPath === '' ? this.#oldAndNew(reader, writer)[1].name : parentPath;
    const results = [...this.#checkName(reader, writer, path), ...this.#checkBody(reader, writer, path)];
    byWriter.set(writer, results);
    return results;
  }

  #checkName(reader: NamedSchema, writer: NamedSchema, path: string): Results {
    if (namesMatch(reader, writer)) return [];
    const [before, after] = this.#oldAndNew(reader.fullName, writer.fullName);
    const change = `The ${reader.kind} ${before} was renamed to ${after}.`;
    const fix = this.#backward
      ? `Keep the name, or add "aliases": ["${before}"] to ${after}.`
      : `Keep the name ${before}. An alias does not help readers that use the old schema.`;
    return [{ code: 'NAME_MISMATCH', path, change, fix }];
  }

  #checkBody(reader: NamedSchema, writer: NamedSchema, path: string): Results {
    if (reader.kind === 'record' && writer.kind === 'record')
      return merge(reader.fields.values(), (field) =>
        this.#checkField(field, writer, `${path}.${field.name}`),
      );
    if (reader.kind === 'enum' && writer.kind === 'enum') return this.#checkSymbols(reader, writer, path);
    if (reader.kind !== 'fixed' || writer.kind !== 'fixed' || reader.size === writer.size) return [];
    const [before, after] = this.#oldAndNew(reader, writer);
    const change = `The size of ${after.fullName} changed from ${before.size} to ${after.size} bytes.`;
    const fix = `Keep the size ${before.size}. For another size, add a new field with a default.`;
    return [{ code: 'FIXED_SIZE_MISMATCH', path, change, fix }];
  }

  #checkField(field: Field, writer: RecordSchema, path: string): Results {
    this.#count(1 + field.aliases.size);
    const { name } = field;
    const [first, second] = [...new Set([name, ...field.aliases])].flatMap(
      (key) => writer.fields.get(key) ?? [],
    );
    if (first === undefined) {
      if (field.default !== undefined) return [];
      const text = this.#backward
        ? {
            change: `The field "${name}" was added without a default.`,
            fix: `Give "${name}" a default. If you renamed a field, add its old name to "aliases".`,
          }
        : {
            change: `The field "${name}" was removed, and the old schema has no default for it.`,
            fix: `Keep "${name}". To remove it later, first register a version that gives it a default.`,
          };
      return [{ code: 'READER_FIELD_MISSING_DEFAULT_VALUE', path, ...text }];
    }
    if (second === undefined) return this.check(field.type, first.type, path);
    const [readerAge, writerAge] = this.#backward ? ['new', 'old'] : ['old', 'new'];
    const change = `The ${readerAge} field "${name}" and its aliases match the ${writerAge} fields "${first.name}" and "${second.name}".`;
    const fix = this.#backward
      ? `Remove the alias "${second.name}".`
      : 'Remove or rename one of the two fields.';
    return [{ code: 'AMBIGUOUS_FIELD_ALIAS', path, change, fix }];
  }

  #checkSymbols(reader: EnumSchema, writer: EnumSchema, path: string): Results {
    if (reader.default !== undefined) return [];
    this.#count(writer.symbols.size);
    const missing = [...writer.symbols].filter((symbol) => !reader.symbols.has(symbol));
    if (missing.length === 0) return [];
    const symbols = `${missing.slice(0, 10).join(', ')}${missing.length > 10 ? ` and ${missing.length - 10} more` : ''}`;
    const text = this.#backward
      ? {
          change: `The enum ${reader.fullName} no longer has ${symbols}.`,
          fix: `Keep ${symbols}, or give the enum a "default" symbol.`,
        }
      : {
          change: `The enum ${writer.fullName} now has ${symbols}, and the old enum has no default.`,
          fix: `Remove ${symbols}. To add symbols later, first register a version that gives the enum a "default".`,
        };
    return [{ code: 'MISSING_ENUM_SYMBOLS', path, ...text }];
  }
}

/** Returns whether the kinds of two types match. Their names and contents can still differ. */
function matches(reader: Schema, writer: Schema): boolean {
  return reader.kind === writer.kind || PROMOTIONS[writer.kind]?.includes(reader.kind) === true;
}

function namesMatch(reader: NamedSchema, writer: NamedSchema): boolean {
  return reader.name === writer.name || reader.aliases.has(writer.fullName);
}

/** Collects the results for all items. A named type that is used several times is reported once. */
function merge<T>(items: Iterable<T>, check: (item: T) => Results): Results {
  const results = new Set<Incompatibility>();
  for (const item of items) {
    for (const result of check(item)) results.add(result);
    if (results.size >= MAX_RESULTS) break;
  }
  return [...results].slice(0, MAX_RESULTS);
}
