// The interface that each schema language (Avro, Protobuf and JSON Schema) implements for a registry.
//
// Invariants:
// - A language does no I/O. It resolves references only from `SchemaSource.references`.
// - Its methods are deterministic, because every registry process must compute the same canonical text.

import { MoldauError } from '@moldau/primitives';

/** The `schemaType` of Confluent's REST API. */
export type SchemaType = 'AVRO' | 'PROTOBUF' | 'JSON';

/** The text of a schema and of everything that it refers to. */
export interface SchemaSource {
  readonly text: string;
  /** The schemas that this one refers to, directly or indirectly. Each is listed after its own references. */
  readonly references: readonly { readonly name: string; readonly text: string }[];
}

/** The schema is malformed, has an unresolved reference or exceeds a limit. */
export class InvalidSchemaError extends MoldauError {
  override readonly name = 'InvalidSchemaError';

  constructor(message?: string, options?: ErrorOptions) {
    super('INVALID_SCHEMA', message, options);
  }
}

/**
 * Each policy accepts what the one before it accepts. Avro ignores the policy.
 *
 * - LOSSLESS accepts a change only if every value stays readable and unaltered.
 * - STRICT, the default, also accepts the changes that Confluent's registry accepts by default.
 * - LENIENT also lets a JSON Schema add and remove optional properties.
 */
export const COMPATIBILITY_POLICIES = ['LOSSLESS', 'STRICT', 'LENIENT'] as const;
export type CompatibilityPolicy = (typeof COMPATIBILITY_POLICIES)[number];

/** BACKWARD: the new schema reads the old schema's data. FORWARD: the old schema reads the new one's. */
export type Direction = 'BACKWARD' | 'FORWARD';

/** One reason why a reader cannot read a writer's data. */
export interface Incompatibility {
  /** A stable identifier, such as `READER_FIELD_MISSING_DEFAULT_VALUE`. */
  readonly code: string;
  /** The affected field or type, such as `Order.items[].price`. */
  readonly path: string;
  /** A sentence that states what changed from the old schema to the new one. */
  readonly change: string;
  /** A sentence that states how to change the new schema. */
  readonly fix: string;
}

export interface ParsedSchema {
  /**
   * The estimated length of the built-in files that the schema imports, in characters. They take memory, but
   * are not part of the schema's text or references. Default: 0.
   */
  readonly builtInLength?: number;
  /** The text that a registry stores. Schemas that differ only in formatting have the same text. */
  canonical(): string;
  /** The text for `normalize=true`. It also ignores differences in order that have no meaning. */
  normalized(): string;
  /** Returns the text for the `format` parameter, or undefined if the language has no such format. */
  format(name: string): string | undefined;
  /**
   * The fully qualified names for the record name strategies. Protobuf has one for each message, and the
   * other languages have at most one.
   */
  recordNames(): readonly string[];
  /** The names of the top-level fields. For Protobuf, these are the fields of the first message. */
  fieldNames(): readonly string[];
}

export interface SchemaLanguage<Parsed extends ParsedSchema = ParsedSchema> {
  /**
   * @param options.isNew true for a schema that is being registered. Stored schemas are checked less
   *   strictly, because another registry may have accepted them.
   * @throws InvalidSchemaError
   */
  parse(source: SchemaSource, options: { readonly isNew: boolean }): Parsed;
  /**
   * Returns the reasons why the change from `previous` to `next` is incompatible, or an empty array.
   *
   * @throws InvalidSchemaError if the comparison exceeds a limit
   */
  compare(
    previous: Parsed,
    next: Parsed,
    direction: Direction,
    policy: CompatibilityPolicy,
  ): Incompatibility[];
  /**
   * Returns the text of `next`, in which each element also has the inline tags of the same element in
   * `previous`. The text is unchanged if that adds no tag.
   *
   * @throws InvalidSchemaError
   */
  propagateTags(previous: Parsed, next: SchemaSource): string;
}
