// The options of the registry serdes. Each comment names the config of Confluent's serializers, if any.

import { MoldauError, type OptionRules } from '@moldau/primitives';
import type { SchemaReference, SchemaVersion } from '@moldau/schemas/client/registry-client';
import { isPlainObject } from '@moldau/schemas/data/schema';

/** A schema that another schema refers to, given as text. A producer registers or looks it up first. */
export interface LocalReference {
  /** The name that the schema uses: an Avro type's full name, a Protobuf import path or a `$ref`. */
  readonly name: string;
  readonly schema: string | object;
  /** Default: `name`. */
  readonly subject?: string;
  readonly references?: readonly (SchemaReference | LocalReference)[];
}

export interface SerdeOptions {
  /**
   * The application's schema, as text or as a JSON value. A producer writes with it, and a consumer reads
   * every record as this type. Without it, a consumer reads each record with the record's own schema, and a
   * producer needs `useLatest` or `schemaId`.
   */
  readonly schema?: string | object;
  /** The schemas that `schema` refers to: registered versions, or their texts. */
  readonly references?: readonly (SchemaReference | LocalReference)[];
  /**
   * Whether a producer registers `schema` (`auto.register.schemas`). If false, the subject must already have
   * it. Default: true, unless `useLatest` or `schemaId` is set.
   */
  readonly autoRegister?: boolean;
  /** Whether a producer writes with the subject's latest version (`use.latest.version`). Default: false. */
  readonly useLatest?: boolean;
  /**
   * With `useLatest`, the age in ms at which the latest version is fetched again (`latest.cache.ttl.sec`).
   * The producer does not wait for that request, and keeps its version if the request fails. Default: 60,000.
   */
  readonly latestRefresh?: number;
  /** The id of the schema that a producer writes with (`use.schema.id`). */
  readonly schemaId?: number;
  /** Whether the registry normalizes `schema` first (`normalize.schemas`). Default: false. */
  readonly normalize?: boolean;
  /**
   * How the subject is named (`key.subject.name.strategy`, `value.subject.name.strategy`). `topic` gives
   * `orders-value` or `orders-key`, `record` gives `shop.Order`, and `topic-record` gives
   * `orders-shop.Order`. Default: `topic`.
   */
  readonly subject?:
    | 'topic'
    | 'record'
    | 'topic-record'
    | ((topic: string, part: 'key' | 'value', recordName: string | undefined) => string);
}

export interface AvroOptions extends SerdeOptions {
  /**
   * The type of decoded 64-bit integers. With `number`, a record is rejected if it has an integer beyond
   * 2^53 - 1. Encoding always accepts both types. Default: `bigint`.
   */
  readonly longs?: 'bigint' | 'number';
}

export interface ProtobufOptions extends AvroOptions {
  /** The text of the .proto file. */
  readonly schema?: string;
  /** The name of the message, such as `shop.Order` or `Order`. Default: the first message of the file. */
  readonly message?: string;
}

export interface JsonSchemaOptions extends SerdeOptions {
  /**
   * What happens to a decoded integer that a `number` would alter. With `bigint` it becomes a bigint, and
   * with `number` the record is rejected. Default: `bigint`.
   */
  readonly longs?: 'bigint' | 'number';
  /**
   * Whether a consumer validates each value against `schema`, or without one against the record's own schema
   * (`json.fail.invalid.schema`). A producer always validates. Default: false.
   */
  readonly validateOnRead?: boolean;
}

/** A reference may be a version that the registry has returned, with a `name`. */
const REFERENCE_RULES: OptionRules<SchemaReference | LocalReference, SchemaVersion> = {
  name: true,
  subject: true,
  version: true,
  schema: 'opaque',
  id: 'ignored',
  guid: 'ignored',
  schemaType: 'ignored',
  metadata: 'ignored',
  ruleSet: 'ignored',
  ts: 'ignored',
  deleted: 'ignored',
  get references() {
    return REFERENCE_RULES;
  },
};

/** The rules for the options that all formats have. */
export const SERDE_RULES: OptionRules<AvroOptions> = {
  schema: 'opaque',
  references: REFERENCE_RULES,
  autoRegister: 'boolean',
  useLatest: 'boolean',
  latestRefresh: 'duration',
  schemaId: true,
  normalize: 'boolean',
  subject: true,
  longs: true,
};

/** @throws MoldauError INVALID_ARGUMENT if an option is invalid, or contradicts another */
export function checkSerdeOptions(options: AvroOptions): void {
  const { schema, references, autoRegister, useLatest, schemaId, subject = 'topic' } = options;
  const check = (isValid: boolean, message: string): void => {
    if (!isValid) throw new MoldauError('INVALID_ARGUMENT', message);
  };
  checkSchemas(options);
  check(
    [autoRegister === true, useLatest === true, schemaId !== undefined].filter(Boolean).length <= 1,
    'Set only one of "autoRegister", "useLatest" and "schemaId".',
  );
  check(
    schema !== undefined || (references === undefined && autoRegister !== true),
    '"references" and "autoRegister" require "schema".',
  );
  check(
    schemaId === undefined || (Number.isInteger(schemaId) && schemaId >= 0 && schemaId < 2 ** 31),
    `"schemaId" must be an integer from 0 to ${2 ** 31 - 1}, but is ${schemaId}.`,
  );
  check(['bigint', 'number'].includes(options.longs ?? 'bigint'), '"longs" must be "bigint" or "number".');
  if (typeof subject === 'function' || subject === 'topic') return;
  check(
    subject === 'record' || subject === 'topic-record',
    `"subject" must be "topic", "record", "topic-record" or a function. For a fixed name, pass () => '${subject}'.`,
  );
  check(
    schema !== undefined || useLatest !== true,
    `The subject name strategy "${subject}" requires "schema".`,
  );
}

/** Rejects objects that JSON.stringify would turn into another schema, which can even be valid. */
function checkSchemas({ schema, references = [] }: Pick<SerdeOptions, 'schema' | 'references'>): void {
  if (schema instanceof Uint8Array)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      '"schema" must be text or a JSON value, but is a Buffer. Read the file as "utf8".',
    );
  // Validation libraries mark their objects with `~standard`. So does z.toJSONSchema(), but its result is a
  // plain object in which that property is not enumerable.
  const value = Object(schema) as object;
  if (isPlainObject(value) ? Object.keys(value).includes('~standard') : '~standard' in value)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      '"schema" is an object of a validation library. Convert it to JSON Schema first, for example ' +
        'with z.toJSONSchema().',
    );
  for (const reference of references) if ('schema' in reference) checkSchemas(reference);
}

export function toSchemaText(schema: string | object): string {
  return typeof schema === 'string' ? schema : JSON.stringify(schema);
}
