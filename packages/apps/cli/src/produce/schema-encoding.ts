// Encodes the keys and values of `moldau produce` with --key-schema and --schema.
//
//   text or JSON line ──> JSON text ──> codec ──> magic byte, schema id, data
//
// A string has two readings. In a text line, `o-1` without quotes is a string too. In a JSON line, a string
// can hold the JSON text of an object, as `consume -o json` prints it for a topic without schemas.
//
// Invariant: a JSON line loses the schema id header of an encoded part, which would override the new id.

import {
  fromJsonRecord,
  LineError,
  parseExactJson,
  parseJsonLine,
  type RecordInput,
  tryDecodeUtf8,
} from '@moldau/client/record-lines';
import { rejectEncryptionRules } from '@moldau/schemas/client/encryption-rules';
import { createJsonEncoder } from '@moldau/schemas/client/record-encoder';
import {
  type RecordPart,
  SCHEMA_ID_HEADERS,
  subjectName,
  writePrefix,
} from '@moldau/schemas/client/wire-format';
import { DataError } from '@moldau/schemas/data/data-error';
import type { CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import {
  loadSchema,
  parseSchemaArgument,
  resolveSchema,
  toDefinition,
  withSchema,
} from '../schemas/schema-arguments.ts';
import type { RecordEncoder } from './record-source.ts';

export interface SchemaOptions {
  readonly schema?: string;
  readonly keySchema?: string;
  readonly message?: string;
  readonly keyMessage?: string;
}

/** Encodes the first JSON text that matches the schema. Throws the first text's error as a LineError. */
type PartEncoder = (json: string, alternative?: string) => Uint8Array;

/** @throws CommandFailure, or RegistryError */
export async function loadRecordEncoder(
  context: CommandContext,
  options: SchemaOptions,
  topic: string | undefined,
): Promise<RecordEncoder> {
  const load = async (part: RecordPart, argument: string | undefined, message: string | undefined) =>
    argument === undefined ? undefined : loadPartEncoder(context, { part, argument, message, topic });
  return combine({
    key: await load('key', options.keySchema, options.keyMessage),
    value: await load('value', options.schema, options.message),
  });
}

interface PartSchema {
  readonly part: RecordPart;
  readonly argument: string;
  readonly message: string | undefined;
  readonly topic: string | undefined;
}

async function loadPartEncoder(
  context: CommandContext,
  { part, argument, message, topic }: PartSchema,
): Promise<PartEncoder> {
  const parsed = parseSchemaArgument(argument);
  if ('file' in parsed && topic === undefined)
    throw usageFailure(`A schema file needs a topic, because it is registered as TOPIC-${part}.`);
  const schema = await loadSchema(context, parsed);
  const source = await resolveSchema(context, schema);
  const encode = withSchema(schema, () => createJsonEncoder(source, message));
  const registered =
    'file' in parsed
      ? await (await context.registry()).register(subjectName('topic', topic!, part), toDefinition(schema))
      : schema;
  withSchema(schema, () => rejectEncryptionRules(registered));
  const prefix = writePrefix(registered.id ?? registered.guid!);
  const encodePart: PartEncoder = (json, alternative) => {
    try {
      return Buffer.concat([prefix, encode(json)]);
    } catch (error) {
      if (!(error instanceof DataError)) throw error;
      try {
        if (alternative !== undefined) return encodePart(alternative);
      } catch {
        // The first error describes the reading that the user probably meant.
      }
      throw new LineError(`the ${part} does not match ${schema.label}. ${error.message.replace(/\.$/, '')}`);
    }
  };
  return encodePart;
}

function combine(encoders: Readonly<Record<RecordPart, PartEncoder | undefined>>): RecordEncoder {
  const parts = (['key', 'value'] as const).filter((part) => encoders[part] !== undefined);
  const staleHeaders = new Set<string>(parts.map((part) => SCHEMA_ID_HEADERS[part]));
  const encodeText = (part: RecordPart, bytes: Uint8Array | null): Uint8Array | null => {
    const encode = encoders[part];
    if (encode === undefined || bytes === null) return bytes;
    const text = tryDecodeUtf8(bytes)?.replace(/^\uFEFF/, '');
    if (text === undefined) throw new LineError(`the ${part} is not valid UTF-8`);
    return encode(text, /^\s*["[{]/.test(text) ? undefined : JSON.stringify(text));
  };
  const encodeField = (encode: PartEncoder, field: unknown): Uint8Array | null => {
    if (field === undefined || field === null) return null;
    const json = JSON.stringify(field);
    if (typeof field !== 'string') return encode(json);
    try {
      return encode(json);
    } catch {
      return /^\s*[[{]/.test(field) ? encode(field) : encode(json, field);
    }
  };
  return {
    encodesValues: encoders.value !== undefined,
    encodeText,
    parseJsonLine(line): RecordInput {
      let fields: Record<string, unknown>;
      try {
        fields = parseExactJson(line.replace(/^\uFEFF/, '')) as typeof fields;
      } catch {
        return parseJsonLine(line);
      }
      const isObject = fields?.constructor === Object;
      const rest = isObject
        ? { ...fields, ...Object.fromEntries(parts.map((part) => [part, null])) }
        : fields;
      const record = fromJsonRecord(rest);
      return {
        ...record,
        ...Object.fromEntries(parts.map((part) => [part, encodeField(encoders[part]!, fields[part])])),
        headers: record.headers.filter(([name]) => !staleHeaders.has(name)),
      };
    },
  };
}
