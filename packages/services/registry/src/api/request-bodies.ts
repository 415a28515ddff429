// Validates the JSON bodies of requests.
//
// Invariant: an unknown top-level property is rejected, unless the client has asked the server to ignore it.

import { COMPATIBILITY_POLICIES } from '@moldau/schemas/language';
import { z } from 'zod';
import {
  COMPATIBILITY_LEVELS,
  type ConfigChange,
  configFields,
  metadataShape,
  type Mode,
  MODES,
  referenceShape,
  ruleSetShape,
  SCHEMA_TYPES,
} from '../state/model.ts';
import { MAX_REFERENCES } from '../state/references.ts';
import type { SchemaRequest } from '../state/registration.ts';
import { type ErrorReason, RegistryError } from '../state/registry-error.ts';

/** Metadata and rule sets are validated and merged on the event loop, so their size has a lower limit. */
const MAX_CONTRACT_CHARACTERS = 65_536;

export interface Body {
  readonly text: string;
  readonly ignoresUnknown: boolean;
}

const upperCase = <const Names extends readonly string[]>(names: Names) =>
  z
    .string()
    .transform((name) => name.toUpperCase() || undefined)
    .pipe(z.enum(names).optional())
    .nullish();
const unsupported = (feature: string) =>
  z.union([z.literal(false), z.tuple([])], `${feature} is not supported`).nullish();
const wellFormed = z.string().refine((text) => text.isWellFormed(), 'The text has an unpaired surrogate');

const schemaBody = z.object({
  schema: wellFormed.nullish(),
  schemaType: upperCase(SCHEMA_TYPES),
  references: z
    .array(referenceShape)
    .refine((items) => new Set(items.map(({ name }) => name)).size === items.length, 'A name occurs twice')
    .nullish(),
  metadata: metadataShape.nullish(),
  ruleSet: ruleSetShape.nullish(),
  id: z.int32().min(-1).nullish(),
  version: z.int32().min(-1).nullish(),
  guid: z.union([z.guid(), z.literal('')]).nullish(),
  schemaTagsToAdd: unsupported('Editing tags'),
  schemaTagsToRemove: unsupported('Editing tags'),
  propagateSchemaTags: z.boolean().nullish(),
  // Migration scripts send the response of one registry to another, including these properties.
  subject: z.unknown().optional(),
  ts: z.unknown().optional(),
  deleted: unsupported('Registering a deleted version'),
});

const configBody = z.object({
  ...configFields,
  compatibility: upperCase(COMPATIBILITY_LEVELS),
  compatibilityLevel: upperCase(COMPATIBILITY_LEVELS),
  compatibilityPolicy: upperCase(COMPATIBILITY_POLICIES),
  validateRules: z.literal(false, 'Validating rules is not supported').nullish(),
});

const modeBody = z.object({ mode: upperCase(MODES).pipe(z.enum(MODES)) });

const REASONS: Readonly<Record<string, ErrorReason>> = {
  schema: 'INVALID_SCHEMA',
  schemaType: 'INVALID_SCHEMA',
  references: 'INVALID_SCHEMA',
  version: 'INVALID_VERSION',
  ruleSet: 'INVALID_RULE_SET',
  defaultRuleSet: 'INVALID_RULE_SET',
  overrideRuleSet: 'INVALID_RULE_SET',
  compatibility: 'INVALID_COMPATIBILITY_LEVEL',
  compatibilityLevel: 'INVALID_COMPATIBILITY_LEVEL',
  compatibilityPolicy: 'INVALID_COMPATIBILITY_LEVEL',
  mode: 'INVALID_MODE',
};

export function parseSchemaBody(body: Body): Omit<SchemaRequest, 'subject' | 'normalize' | 'owner'> {
  const { schema, schemaType, references, metadata, ruleSet, id, version, guid, propagateSchemaTags } = parse(
    schemaBody,
    body,
  );
  // Clients send 0 or -1 for "not set".
  const positive = (value: number | null | undefined): number | undefined =>
    (value ?? 0) > 0 ? value! : undefined;
  return {
    type: schemaType ?? 'AVRO',
    text: schema || undefined,
    references: references ?? [],
    metadata: metadata ?? undefined,
    ruleSet: ruleSet ?? undefined,
    id: positive(id),
    version: positive(version),
    guid: guid?.toLowerCase() || undefined,
    propagatesTags: propagateSchemaTags ?? false,
  };
}

/** Accepts `compatibilityLevel` for `compatibility`, so that a client can send back a config that it read. */
export function parseConfigBody(body: Body): ConfigChange {
  const { compatibility, ...change } = parse(configBody, body);
  return {
    ...change,
    compatibilityLevel: compatibility ?? change.compatibilityLevel ?? undefined,
    alias: change.alias === '' ? null : change.alias,
    compatibilityGroup: change.compatibilityGroup === '' ? null : change.compatibilityGroup,
  };
}

export const parseModeBody = (body: Body): Mode => parse(modeBody, body).mode;

function parse<Shape extends z.ZodObject>(shape: Shape, { text, ignoresUnknown }: Body): z.output<Shape> {
  const json = parseObject(text);
  for (const [name, value] of Object.entries(json)) {
    if (value === null) continue;
    if (Object.hasOwn(shape.shape, name)) checkSize(name, value);
    else if (!ignoresUnknown)
      throw new RegistryError('INVALID_REQUEST', `The property "${name}" is not supported. Remove it.`);
  }
  const result = shape.safeParse(json);
  if (result.success) return result.data;
  const { path, message } = result.error.issues[0]!;
  throw invalidProperty(String(path[0]), path.join('.'), message);
}

function checkSize(name: string, value: unknown): void {
  if (name === 'references') {
    if (Array.isArray(value) && value.length > MAX_REFERENCES)
      throw invalidProperty(name, name, `It has more than ${MAX_REFERENCES} items`);
  } else if (typeof value === 'object' && jsonLength(value) > MAX_CONTRACT_CHARACTERS)
    throw invalidProperty(name, name, `It has more than ${MAX_CONTRACT_CHARACTERS} characters`);
}

function jsonLength(value: unknown): number {
  try {
    return JSON.stringify(value).length;
  } catch {
    // The value is nested too deeply.
    return Infinity;
  }
}

const invalidProperty = (name: string, path: string, problem: string): RegistryError =>
  new RegistryError(REASONS[name] ?? 'INVALID_REQUEST', `The property "${path}" is invalid. ${problem}.`);

function parseObject(text: string): object {
  let json: unknown;
  try {
    json = JSON.parse(text || 'null');
  } catch (error) {
    throw new RegistryError('BAD_REQUEST', `The request body is not valid JSON: ${(error as Error).message}`);
  }
  if (typeof json !== 'object' || json === null || Array.isArray(json))
    throw new RegistryError('INVALID_REQUEST', 'The request body must be a JSON object.');
  return json;
}
