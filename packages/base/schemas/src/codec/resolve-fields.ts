// Matches the fields of a struct with those of a newer schema, as a consumer with that schema does.
//
// The codecs keep the rules beside a DataSchema, because Connect's envelope has no place for them.

import { getDefault } from '../data/conform.ts';
import { type DataSchema, type FieldSchema, getField, memoizeBySchema } from '../data/schema.ts';

interface ResolvedField {
  /** The reader's name, or the writer's if the reader lacks the field. */
  readonly name: string;
  /** The writer's field, or the reader's if the writer lacks it. */
  readonly schema: FieldSchema;
  /** Returns the field of a struct that has the writer's schema. Throws DataError for an invalid default. */
  read(struct: object): unknown;
}

export interface StructRules {
  /** Returns whether a struct with another name is a version of this one. */
  hasAlias?(name: string): boolean;
  readonly fields: ReadonlyMap<string, FieldRules>;
}

interface FieldRules {
  readonly aliases?: Iterable<string>;
  /** In Protobuf, it identifies the field. */
  readonly number?: number;
  getDefault(): unknown;
}

/** A struct's schema is copied when it becomes a field, but its list of fields is not. */
const rulesByFields = new WeakMap<readonly FieldSchema[], () => StructRules>();
const matchOnce = memoizeBySchema((reader) => memoizeBySchema((writer) => matchFields(writer, reader)));

/**
 * Returns the fields of the writer's reader, and then those that only the writer has.
 *
 * @param readers structs, newest first
 */
export function resolveFields(writer: DataSchema, readers: readonly DataSchema[]): readonly ResolvedField[] {
  return matchOnce(findReader(writer, readers) ?? writer)(writer);
}

function matchFields(writer: DataSchema, reader: DataSchema): ResolvedField[] {
  const readerNames = new Set(reader.fields?.map(({ field }) => field));
  const findWritten = createFieldFinder(writer, readerNames);
  const resolved = (reader.fields ?? []).map((field): ResolvedField => {
    const rules = rulesOf(reader)?.fields.get(field.field);
    const written = findWritten(field.field, rules);
    return {
      name: field.field,
      schema: written ?? field,
      read(struct) {
        if (written === undefined) return rules === undefined ? getDefault(field) : rules.getDefault();
        const value = getField(struct, written.field);
        // The default of an Avro record can omit fields that have defaults of their own.
        return value === undefined && written === field ? rules?.getDefault() : value;
      },
    };
  });
  const used = new Set(resolved.map(({ schema }) => schema));
  for (const schema of writer.fields ?? [])
    if (!used.has(schema) && !readerNames.has(schema.field))
      resolved.push({ name: schema.field, schema, read: (struct) => getField(struct, schema.field) });
  return resolved;
}

/** Returns the first of the structs that is a version of the writer's, and not another type of record. */
export function findReader({ name }: DataSchema, readers: readonly DataSchema[]): DataSchema | undefined {
  return readers.find(
    (reader) => name === undefined || reader.name === name || rulesOf(reader)?.hasAlias?.(name) === true,
  );
}

/** Most users of a codec never need the rules, so they are created on first use. */
export function setStructRules(fields: readonly FieldSchema[], createRules: () => StructRules): void {
  let rules: StructRules | undefined;
  rulesByFields.set(fields, () => (rules ??= createRules()));
}

function rulesOf({ fields }: DataSchema): StructRules | undefined {
  return fields && rulesByFields.get(fields)?.();
}

function createFieldFinder(
  writer: DataSchema,
  readerNames: ReadonlySet<string>,
): (name: string, rules: FieldRules | undefined) => FieldSchema | undefined {
  const { fields = [] } = writer;
  const byName = new Map(fields.map((each) => [each.field, each]));
  const byNumber = new Map(fields.map((each) => [rulesOf(writer)?.fields.get(each.field)?.number, each]));
  return (name, rules) => {
    if (rules?.number !== undefined && !byNumber.has(undefined)) return byNumber.get(rules.number);
    const alias = [...(rules?.aliases ?? [])].find((each) => byName.has(each) && !readerNames.has(each));
    return byName.get(name) ?? byName.get(alias ?? name);
  };
}
