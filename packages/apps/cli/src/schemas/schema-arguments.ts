// Parses the arguments that name a schema, and loads the schema from the registry or from a file.
//
//   orders-value   orders-value@3   orders-value@latest     a version of a subject
//   id:7   id:3f2b6c1e-…                                    a schema id or GUID
//   order.avsc   order.proto   order.json   -               a file or standard input, where one is allowed
//
// Invariant: an argument that ends in @VERSION is always a subject, so every subject name can be written.

import { readFile } from 'node:fs/promises';
import { extname } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { tryDecodeUtf8 } from '@moldau/client/record-lines';
import type {
  RegistryError,
  ResolvedSchema,
  SchemaReference,
  SchemaVersion,
  StoredSchema,
} from '@moldau/schemas/client/registry-client';
import type { SchemaId } from '@moldau/schemas/client/wire-format';
import { detectSchemaType, TYPES_BY_EXTENSION } from '@moldau/schemas/detect-schema-type';
import type { SchemaSource, SchemaType } from '@moldau/schemas/language';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import { collectPairs } from '../command/option-values.ts';

const SCHEMA_TYPES = [...TYPES_BY_EXTENSION.values()];

export interface SubjectArgument {
  readonly subject: string;
  /** Undefined if the argument names only the subject. */
  readonly version: number | 'latest' | undefined;
}

type SchemaArgument = SubjectArgument | { readonly id: SchemaId } | { readonly file: string };

export function parseSubject(text: string): SubjectArgument {
  const [, subject = text, version] = /^(.+)@(\d{1,10}|latest)$/s.exec(text) ?? [];
  return { subject, version: version === undefined || version === 'latest' ? version : Number(version) };
}

/** Parses an argument that names a registered schema. */
export function parseRegistered(text: string): Exclude<SchemaArgument, { readonly file: string }> {
  const [, id, guid] = /^id:(?:(\d{1,10})|([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}))$/i.exec(text) ?? [];
  if (id !== undefined) return { id: Number(id) };
  return guid === undefined ? parseSubject(text) : { id: guid.toLowerCase() };
}

/** Parses an argument that names a registered schema or a file. */
export function parseSchemaArgument(text: string): SchemaArgument {
  const isFile = text === '-' || /^\.{0,2}[/\\]/.test(text) || TYPES_BY_EXTENSION.has(extname(text));
  return isFile && parseSubject(text).version === undefined ? { file: text } : parseRegistered(text);
}

export interface FileOptions {
  readonly type?: SchemaType;
  /** The arguments of the referenced schemas, by the name that the schema uses. */
  readonly reference?: Readonly<Record<string, string>>;
}

/** Adds the options that describe a schema file. */
export function addFileOptions(command: Command): Command {
  const parseType = (text: string): SchemaType => {
    const type = SCHEMA_TYPES.find((each) => each === text.toUpperCase());
    if (type === undefined) throw new InvalidArgumentError(`Supported types: ${SCHEMA_TYPES.join(', ')}.`);
    return type;
  };
  return command
    .addOption(
      new Option(
        '-t, --type <type>',
        "the file's type: avro, protobuf or json (default: from the extension .avsc, .proto or .json)",
      ).argParser(parseType),
    )
    .option(
      '--reference <name=subject>',
      'a schema that the file refers to, such as shop.Money=money@2; may be repeated',
      collectPairs,
    );
}

/** A schema from the registry or from a file. */
export interface LoadedSchema
  extends StoredSchema, Partial<Pick<SchemaVersion, 'subject' | 'version' | 'id'>> {
  /** The name for messages, such as `orders-value@3` or `order.avsc`. */
  readonly label: string;
}

/** @throws CommandFailure, or RegistryError */
export async function loadSchema(
  context: CommandContext,
  argument: SchemaArgument,
  options: FileOptions & { readonly deleted?: boolean } = {},
): Promise<LoadedSchema> {
  if ('file' in argument) return readSchemaFile(context, argument.file, options);
  const registry = await context.registry();
  if ('id' in argument) {
    const { id } = argument;
    return { ...(typeof id === 'number' && { id }), ...(await registry.getSchema(id)), label: `id:${id}` };
  }
  const found = await registry.getVersion(argument.subject, argument.version, { deleted: options.deleted });
  return { ...found, label: `${argument.subject}@${found.version}` };
}

/**
 * Reads a schema file. A reference without a version gets the latest one.
 * @throws CommandFailure, or RegistryError
 */
export async function readSchemaFile(
  context: CommandContext,
  file: string,
  options: FileOptions,
): Promise<LoadedSchema> {
  const label = file === '-' ? 'standard input' : file;
  const schema = await readText(file);
  const schemaType = options.type ?? detectSchemaType(file, schema);
  if (schemaType === undefined)
    throw usageFailure(
      `The schema type of ${label} is unknown.`,
      'Use the extension .avsc, .proto or .json, or pass --type avro, protobuf or json.',
    );
  const references: SchemaReference[] = [];
  for (const [name, text] of Object.entries(options.reference ?? {})) {
    const { subject, version } = parseSubject(text);
    if (typeof version === 'number') references.push({ name, subject, version });
    else
      references.push({
        name,
        subject,
        version: (await (await context.registry()).getVersion(subject)).version,
      });
  }
  return { label, schema, schemaType, references };
}

/** @throws CommandFailure */
export async function readText(file: string): Promise<string> {
  let bytes: Buffer;
  try {
    bytes = await (file === '-' ? buffer(process.stdin) : readFile(file));
  } catch (error) {
    throw usageFailure(
      `Cannot read the schema file: ${(error as Error).message}`,
      `Check the path. Where a subject is allowed too, ${file}@latest names a subject.`,
    );
  }
  const text = tryDecodeUtf8(bytes);
  if (text === undefined) throw usageFailure(`The schema file ${file} is not valid UTF-8.`);
  return text.replace(/^\uFEFF/, '');
}

/** Fetches the schemas that a schema refers to. Without references, it needs no registry. */
export async function resolveSchema(context: CommandContext, schema: LoadedSchema): Promise<ResolvedSchema> {
  if (schema.references.length > 0) return (await context.registry()).resolve(schema);
  return {
    type: schema.schemaType,
    text: schema.schema,
    references: [] satisfies SchemaSource['references'],
  };
}

/**
 * Runs a function that parses a schema.
 * @throws CommandFailure if it fails
 */
export function withSchema<Result>({ label }: LoadedSchema, parse: () => Result): Result {
  try {
    return parse();
  } catch (error) {
    throw usageFailure(`Cannot use ${label}. ${(error as Error).message}`);
  }
}

/** Resolves to undefined if the request fails with one of the codes. */
export async function unless<Result>(
  request: Promise<Result>,
  ...codes: readonly RegistryError['code'][]
): Promise<Result | undefined> {
  try {
    return await request;
  } catch (error) {
    if (codes.includes((error as RegistryError).code)) return undefined;
    throw error;
  }
}

/** Returns the fields that the registry client takes. */
export function toDefinition({ label: _label, ...definition }: LoadedSchema): Omit<LoadedSchema, 'label'> {
  return definition;
}
