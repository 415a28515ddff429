// The JSON Schema language: drafts 4, 6, 7, 2019-09 and 2020-12.
//
// Invariant: the canonical and the normalized text keep every digit of every number.

import { isPlainObject } from '../data/schema.ts';
import { mergeTags, TAGS_ATTRIBUTE } from '../inline-tags.ts';
import {
  type CompatibilityPolicy,
  InvalidSchemaError,
  type ParsedSchema,
  type SchemaLanguage,
  type SchemaSource,
} from '../language.ts';
import { findProblems } from './compatibility/inclusion.ts';
import { describeProblem, type Problem, problem } from './compatibility/problem.ts';
import { type CompiledSchema, compileSchema } from './compile-schema.ts';
import type { JsonObject } from './json-instance.ts';
import { StepLimitError } from './step-budget.ts';

/** The keywords whose arrays of names are sets. The order of `enum` matters to code generators. */
const UNORDERED_KEYWORDS: ReadonlySet<string> = new Set(['required', 'type']);
const LENIENT_HINT =
  " Alternatively, set the subject's compatibilityPolicy to LENIENT, which allows this change.";

export const jsonSchemaLanguage: SchemaLanguage<ParsedJsonSchema> = {
  parse: (source, { isNew }) => new ParsedJsonSchema(source, isNew),
  compare(previous, next, direction, policy) {
    const [writer, reader] = direction === 'BACKWARD' ? [previous, next] : [next, previous];
    const problems = compareSchemas(writer, reader, policy);
    const underLenient =
      policy !== 'LENIENT' && problems.length > 0 ? compareSchemas(writer, reader, 'LENIENT') : problems;
    return problems.map((item) => {
      const incompatibility = describeProblem(item, direction);
      const isAllowedByLenient =
        underLenient.length === 0 ||
        (item.code.startsWith('PROPERTY_') && !underLenient.some(({ path }) => path === item.path));
      return isAllowedByLenient
        ? { ...incompatibility, fix: incompatibility.fix + LENIENT_HINT }
        : incompatibility;
    });
  },
  propagateTags(previous, source) {
    const { document, schemaObjects } = compileSchema(source, { isNew: false });
    let isChanged = false;
    // Subschemas are matched by their position in the document.
    const copy = (from: unknown, to: unknown): void => {
      if (typeof from !== 'object' || from === null || typeof to !== 'object' || to === null) return;
      for (const [key, item] of Object.entries(from))
        if (Object.hasOwn(to, key)) copy(item, (to as JsonObject)[key]);
      if (!isPlainObject(from) || !isPlainObject(to) || !schemaObjects.has(to)) return;
      const tags = mergeTags(to[TAGS_ATTRIBUTE], from[TAGS_ATTRIBUTE]);
      if (tags === undefined) return;
      Object.assign(to, { [TAGS_ATTRIBUTE]: tags });
      isChanged = true;
    };
    copy(previous.compiled.document, document);
    return isChanged ? JSON.stringify(document) : source.text;
  },
};

class ParsedJsonSchema implements ParsedSchema {
  readonly compiled: CompiledSchema;
  readonly references: SchemaSource['references'];

  constructor(source: SchemaSource, isNew: boolean) {
    this.compiled = compileSchema(source, { isNew });
    this.references = source.references;
  }

  canonical(): string {
    return JSON.stringify(this.compiled.document);
  }

  normalized(): string {
    return this.#normalize(this.compiled.document);
  }

  format(): undefined {
    return undefined;
  }

  recordNames(): readonly string[] {
    const { document } = this.compiled;
    return isPlainObject(document) && typeof document.title === 'string' ? [document.title] : [];
  }

  fieldNames(): readonly string[] {
    const { document } = this.compiled;
    return isPlainObject(document) && isPlainObject(document.properties)
      ? Object.keys(document.properties)
      : [];
  }

  #normalize(value: unknown): string {
    if (Array.isArray(value)) return `[${value.map((item) => this.#normalize(item)).join()}]`;
    if (!isPlainObject(value)) return JSON.stringify(value);
    const members = Object.keys(value)
      .sort()
      .map((key) => {
        const item = value[key];
        const isSet =
          UNORDERED_KEYWORDS.has(key) && Array.isArray(item) && this.compiled.schemaObjects.has(value);
        const text = isSet
          ? `[${item
              .map((name) => this.#normalize(name))
              .sort()
              .join()}]`
          : this.#normalize(item);
        return `${JSON.stringify(key)}:${text}`;
      });
    return `{${members.join()}}`;
  }
}

function compareSchemas(
  writer: ParsedJsonSchema,
  reader: ParsedJsonSchema,
  policy: CompatibilityPolicy,
): readonly Problem[] {
  // With dynamic references, the meaning of a subschema depends on where it is used.
  if (writer.compiled.hasDynamicReferences || reader.compiled.hasDynamicReferences) {
    const [a, b] = [writer, reader].map((schema) => schema.normalized() + JSON.stringify(schema.references));
    return a === b ? [] : problem({ code: 'DYNAMIC_SCHEMA_CHANGED' });
  }
  try {
    return findProblems(writer.compiled.root, reader.compiled.root, policy);
  } catch (error) {
    if (!(error instanceof StepLimitError)) throw error;
    throw new InvalidSchemaError(
      `The JSON Schemas cannot be compared: ${error.message}. Use fewer "anyOf" and "oneOf" alternatives.`,
    );
  }
}
