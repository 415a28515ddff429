// The JSON serde, with optional schema validation.
//
// The serde needs only a subset of Standard Schema v1. Any conforming validation library works, and the
// client does not depend on any of them.
//
// Invariants:
// - With a schema and `check: 'both'`, this serde can read every value that it writes.

import { describeJsonError, MoldauError } from '@moldau/primitives';
import { decodeUtf8 } from '@moldau/protocol';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import { requireBytes, type Serde } from './serde.ts';

/** A Standard Schema v1 validator. See https://standardschema.dev */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** Used only for type inference. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The result of `validate`: the possibly transformed value, or the issues. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The output type of a schema. */
export type SchemaOutput<S> = S extends {
  readonly '~standard': { readonly types?: { readonly output: infer Output } | undefined };
}
  ? Output
  : never;

/** Maximum number of issues listed in an error. */
const MAX_LISTED_ISSUES = 5;

export interface JsonOptions {
  /**
   * When to validate. Default: `both`.
   * - `read` validates only when consuming, which is faster.
   * - `both` also validates before sending, which keeps invalid records out of the topic. It serializes the
   *   value, parses it back and validates the result.
   */
  readonly check?: 'both' | 'read';
}

/**
 * A serde for JSON as UTF-8 text.
 *
 *     json<Order>()          not validated; the type is only asserted
 *     json(orderSchema)      validated by a Standard Schema v1 library (Zod, Valibot, ArkType, …)
 *
 * With a schema, the value type is the schema's output. The schema must be synchronous. A schema that
 * transforms values, for example from text to a Date, must also accept the JSON form of its own output.
 *
 * Reading fails for a document with more than 1,000,000 values or 1,000 levels of nesting, because a small
 * compressed batch could otherwise exhaust the heap. Use a custom serde for such documents.
 */
export function json<T = unknown>(): Serde<T>;
export function json<S extends StandardSchema>(schema: S, options?: JsonOptions): Serde<SchemaOutput<S>>;
export function json(schema?: StandardSchema, options: JsonOptions = {}): Serde<unknown> {
  checkOptions('json()', options, { check: true });
  if (![undefined, 'read', 'both'].includes(options.check))
    throw clientError('INVALID_ARGUMENT', "`check` of json() must be 'read' or 'both'");
  if (schema === undefined) return plainJsonSerde;
  if (!isStandardSchema(schema)) {
    throw clientError(
      'INVALID_ARGUMENT',
      'json() accepts only a Standard Schema v1 validator (an object with `~standard`)',
    );
  }
  const validatesOnSend = options.check !== 'read';
  return {
    name: `json (${schema['~standard'].vendor})`,
    serialize: (value) => {
      const text = stringify(value);
      if (validatesOnSend) validateValue(schema, parseText(text));
      return Buffer.from(text, 'utf8');
    },
    deserialize: (bytes) => validateValue(schema, parse(bytes)),
    applyDefaults: (value) => addMissing(value, revalidate(schema, value)),
    describeSchema: () => describeSchema(schema),
    deserializeAll: (bytes) => ({ value: parse(bytes), bytes }),
  };
}

/** Uses Standard JSON Schema, which not every library implements. See https://standardschema.dev */
function describeSchema(schema: StandardSchema): string | undefined {
  type Converter = Record<'input' | 'output', (options: { target: string }) => unknown>;
  const { jsonSchema } = schema['~standard'] as { readonly jsonSchema?: Converter };
  const options = { target: 'draft-2020-12' };
  try {
    return jsonSchema && JSON.stringify([jsonSchema.input(options), jsonSchema.output(options)]);
  } catch {
    // JSON Schema cannot express a transformation or a Date.
    return undefined;
  }
}

/** Returns the schema's output for one of its earlier outputs, or undefined if the schema rejects it. */
function revalidate(schema: StandardSchema, value: unknown): unknown {
  for (const toInput of [() => value, () => JSON.parse(stringify(value)) as unknown])
    try {
      return validateValue(schema, toInput());
    } catch {
      // A schema that transforms values may accept only their JSON form.
    }
  return undefined;
}

/** Copies only the missing properties, because a transformation must not be applied twice. */
function addMissing(value: unknown, complete: unknown): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if (typeof complete !== 'object' || complete === null || complete === value) return value;
  const target = value as Record<string, unknown>;
  for (const [name, item] of Object.entries(complete))
    if (target[name] === undefined) target[name] = item;
    else if (Object.hasOwn(target, name)) addMissing(target[name], item);
  return value;
}

const plainJsonSerde: Serde<unknown> = {
  name: 'json',
  serialize: (value) => Buffer.from(stringify(value), 'utf8'),
  deserialize: parse,
};

/**
 * Validates a value and returns the schema's output.
 *
 * @throws MoldauError INVALID_DATA if the value is invalid or the schema is asynchronous
 */
export function validateValue<Output>(schema: StandardSchema<unknown, Output>, value: unknown): Output {
  const { vendor, validate } = schema['~standard'];
  const result = validate(value);
  if (result instanceof Promise) {
    result.catch(() => {});
    throw new MoldauError(
      'INVALID_DATA',
      `the ${vendor} schema validates asynchronously, but serdes are synchronous; remove the ` +
        'asynchronous rules from the schema',
    );
  }
  if (result.issues === undefined) return result.value;
  const listed = result.issues.slice(0, MAX_LISTED_ISSUES).map(describeIssue);
  const more = result.issues.length - listed.length;
  throw new MoldauError(
    'INVALID_DATA',
    `the value does not match the schema: ${listed.join('; ')}${more > 0 ? `; and ${more} more` : ''}`,
  );
}

function describeIssue(issue: SchemaIssue): string {
  const path = (issue.path ?? []).map((step) => String(typeof step === 'object' ? step.key : step)).join('.');
  return path === '' ? issue.message : `${path}: ${issue.message}`;
}

/** Whether `value` is a Standard Schema v1 validator. A validator can be a function, as in ArkType. */
export function isStandardSchema(value: unknown): value is StandardSchema {
  if ((typeof value !== 'object' && typeof value !== 'function') || value === null) return false;
  const standard = (value as Partial<StandardSchema>)['~standard'];
  return typeof standard === 'object' && standard.version === 1 && typeof standard.validate === 'function';
}

function stringify(value: unknown): string {
  const text: string | undefined = JSON.stringify(value);
  if (text === undefined) throw new MoldauError('INVALID_DATA', `cannot represent ${typeof value} as JSON`);
  return text;
}

function parse(bytes: Uint8Array | null): unknown {
  const nonNullBytes = requireBytes(bytes);
  return parseText(decodeUtf8(nonNullBytes, 0, nonNullBytes.length));
}

function parseText(text: string): unknown {
  try {
    checkJsonLimits(text);
    return JSON.parse(text);
  } catch (cause) {
    throw new MoldauError('INVALID_DATA', describeJsonError(cause as Error), { cause });
  }
}

const MAX_VALUES = 1_000_000;
const MAX_DEPTH = 1000;

/** @throws RangeError if parsing the text would exceed MAX_VALUES or MAX_DEPTH */
export function checkJsonLimits(text: string): void {
  // Each value and each nesting level takes at least two characters, so a short text cannot exceed the
  // limits. The full scan is skipped for such a text, and for a medium-sized text with few opening brackets.
  if (text.length <= 2 * MAX_DEPTH) return;
  if (text.length <= 2 * MAX_VALUES && count(text, '[') + count(text, '{') <= MAX_DEPTH) return;
  let depth = 0;
  let values = 0;
  let inString = false;
  for (let index = 0; index < text.length; index++) {
    const character = text[index];
    if (character === '"') inString = !inString;
    else if (inString) index += character === '\\' ? 1 : 0;
    else if (character === ']' || character === '}') depth--;
    else if (character === '[' || character === '{' || character === ',') {
      if (++values > MAX_VALUES) throw new RangeError(`the JSON document has more than ${MAX_VALUES} values`);
      if (character !== ',' && ++depth > MAX_DEPTH)
        throw new RangeError(`the JSON document is nested more than ${MAX_DEPTH} levels deep`);
    }
  }
}

function count(text: string, character: string): number {
  let found = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) found++;
  return found;
}
