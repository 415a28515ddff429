// The Avro implementation of SchemaLanguage.
//
// Invariant: the canonical text refers to the types of referenced schemas by name, even if the source repeats
// their definitions. Only the `resolved` format includes them.

import { DataError } from '../data/data-error.ts';
import { mergeTags, TAGS_ATTRIBUTE } from '../inline-tags.ts';
import { InvalidSchemaError, type ParsedSchema, type SchemaLanguage } from '../language.ts';
import { compareAvro } from './avro-compatibility.ts';
import type { JsonObject } from './avro-json.ts';
import { AvroParser } from './avro-parser.ts';
import { isNamed, type NamedSchema, type Schema, toAvroText } from './avro-schema.ts';

interface ParsedAvro extends ParsedSchema {
  readonly root: Schema;
  /** The named types that the schema itself defines. */
  readonly definitions: ReadonlySet<NamedSchema>;
}

export const avroLanguage: SchemaLanguage<ParsedAvro> = {
  parse({ text, references }, { isNew }) {
    const parser = new AvroParser();
    for (const reference of references)
      rejectInvalid(
        () => parser.parse(reference.text, false),
        `The reference "${reference.name}" is invalid. `,
      );
    const referenced = parser.namedTypes();
    const isExternal = (schema: NamedSchema): boolean => referenced.has(schema);
    const root = rejectInvalid(
      () => parser.parse(text, isNew),
      '',
      () => otherLanguageHint(text),
    );
    const canonical = rejectInvalid(() => toAvroText(root, { isExternal }));
    return {
      root,
      definitions: parser.namedTypes().difference(referenced),
      canonical: () => canonical,
      normalized: () => toAvroText(root, { isExternal, sorted: true }),
      format: (name) => (name === 'resolved' ? rejectInvalid(() => toAvroText(root)) : undefined),
      recordNames: () => (isNamed(root) ? [root.fullName] : []),
      fieldNames: () => (root.kind === 'record' ? [...root.fields.keys()] : []),
    };
  },
  compare: (previous, next, direction) => compareAvro(previous.root, next.root, direction),
  propagateTags(previous, source) {
    const { root, definitions } = avroLanguage.parse(source, { isNew: false });
    const oldTypes = new Map(previous.definitions.values().map((type) => [type.fullName, type]));
    let isChanged = false;
    const copy = (
      from: { properties: JsonObject } | undefined,
      { properties }: { properties: JsonObject },
    ): void => {
      const tags = mergeTags(properties.get(TAGS_ATTRIBUTE), from?.properties.get(TAGS_ATTRIBUTE));
      if (tags === undefined) return;
      properties.set(TAGS_ATTRIBUTE, tags);
      isChanged = true;
    };
    for (const type of definitions) {
      const old = oldTypes.get(type.fullName);
      copy(old, type);
      if (type.kind !== 'record' || old?.kind !== 'record') continue;
      for (const field of type.fields.values())
        for (const name of [field.name, ...field.aliases]) copy(old.fields.get(name), field);
    }
    const isExternal = (type: NamedSchema): boolean => !definitions.has(type);
    return isChanged ? rejectInvalid(() => toAvroText(root, { isExternal })) : source.text;
  },
};

/** A request without `schemaType` is for Avro, so a client that omits it gets an Avro error. */
function otherLanguageHint(text: string): string {
  if (/^[ \t]*(?:syntax|edition|package|message)\b/m.test(text))
    return ' (The text was parsed as Avro. For Protobuf, set "schemaType" to PROTOBUF.)';
  return /"\$schema"|"type"\s*:\s*"object"/.test(text) && !text.includes('"fields"')
    ? ' (The text was parsed as Avro. For JSON Schema, set "schemaType" to JSON.)'
    : '';
}

function rejectInvalid<T>(action: () => T, prefix = '', suffix = (): string => ''): T {
  try {
    return action();
  } catch (error) {
    if (!(error instanceof DataError || error instanceof InvalidSchemaError)) throw error;
    throw new InvalidSchemaError(`${prefix}${error.message}${suffix()}`, { cause: error });
  }
}
