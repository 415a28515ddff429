// Loads schemas from the registry, through the query's source. A topic of plain JSON never loads this module.
//
// Invariant: a missing or invalid schema is a DataError, which affects only its records. Any other failure
// of the registry fails the query.

import { RegistryClient, RegistryError, type ResolvedSchema } from '@moldau/schemas/client/registry-client';
import type { SchemaId } from '@moldau/schemas/client/wire-format';
import type { SchemaFormat } from '@moldau/schemas/codec/codec';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import type { SchemaType } from '@moldau/schemas/language';
import { QueryError } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';

export interface SchemaReader {
  /** @throws DataError */
  read(body: Uint8Array): Data;
  /**
   * Returns what TypeInference needs to know of the schema.
   *
   * @param messageName selects a Protobuf message. Default: the first.
   */
  describe(messageName?: string): Data;
}

/** The source knows the real URL. */
const BASE_URL = 'http://registry';
const MAX_VERSIONS = 200;
const FORMATS: Readonly<Record<SchemaType, () => Promise<SchemaFormat>>> = {
  AVRO: async () => (await import('@moldau/schemas/avro/avro-codec')).avroFormat(),
  PROTOBUF: async () => (await import('@moldau/schemas/protobuf/protobuf-codec')).protobufFormat(),
  JSON: async () => (await import('@moldau/schemas/json-schema/json-schema-codec')).jsonSchemaFormat(),
};

export class RegistrySchemas {
  readonly #client: RegistryClient;
  readonly #subject: string;

  constructor(source: TopicSource, subject: string) {
    this.#subject = subject;
    this.#client = new RegistryClient({
      url: BASE_URL,
      // The source has its own timeouts.
      clock: { setTimer: () => ({ cancel: () => undefined }) },
      async transport(url) {
        const body = await source.readRegistry(url.slice(BASE_URL.length));
        if (body !== undefined) return new Response(body);
        return Response.json(
          { error_code: 40_403, message: 'The schema does not exist, or no registry is configured.' },
          { status: 404 },
        );
      },
    });
  }

  load(id: SchemaId): Promise<SchemaReader | DataError> {
    return this.#client.resolveId(id).then(createReader, toDataError);
  }

  /** Returns the valid versions of the subject, newest first. */
  async loadVersions(): Promise<SchemaReader[]> {
    // The caller may be denied a subject that the topic does not use. The records then give the columns.
    const versions = await this.#client
      .listVersions(this.#subject)
      .catch((error: Error) =>
        error.cause instanceof QueryError && error.cause.code === 'ACCESS_DENIED' ? [] : toDataError(error),
      );
    if (versions instanceof DataError) return [];
    const readers: SchemaReader[] = [];
    for (const version of versions.toSorted((a, b) => b - a).slice(0, MAX_VERSIONS)) {
      const reader = await this.#client
        .getVersion(this.#subject, version)
        .then((schema) => this.#client.resolve(schema))
        .then(createReader, toDataError);
      if (!(reader instanceof DataError)) readers.push(reader);
    }
    return readers;
  }
}

function toDataError(error: unknown): DataError {
  if (!(error instanceof RegistryError)) throw error;
  if (error.code === 'NOT_FOUND' || error.code === 'REJECTED') return new DataError(error.message);
  if (error.cause instanceof QueryError) throw error.cause;
  throw new QueryError('CLUSTER_UNAVAILABLE', error.message, { cause: error });
}

async function createReader(schema: ResolvedSchema): Promise<SchemaReader | DataError> {
  if (!Object.hasOwn(FORMATS, schema.type))
    return new DataError(`The schema type ${schema.type} is unknown.`);
  const format = await FORMATS[schema.type]();
  try {
    const codec = format.createCodec(schema);
    const declared = codec.dataSchema();
    if (schema.type !== 'JSON' || schema.text.includes('"connect.type"'))
      return {
        read: (body) => codec.read(body),
        describe: (name) => ({ schema: codec.dataSchema(name), value: null }),
      };
    // A JSON Schema does not say whether a number is a price or a double, so the values refine its types.
    return {
      read: (body) => ({ schema: undefined, value: parseJsonBytes(body) }),
      describe: () => ({ schema: undefined, value: exampleOf(declared!) }),
    };
  } catch (error) {
    return new DataError(`Its schema is invalid: ${(error as Error).message}`, { cause: error });
  }
}

/** Returns a value from which the declared type is inferred. Null leaves the type to the records. */
function exampleOf({ type, fields = [], items }: DataSchema): unknown {
  if (type === 'struct') return Object.fromEntries(fields.map((field) => [field.field, exampleOf(field)]));
  if (type === 'array') return [exampleOf(items!)];
  const examples: Partial<Record<typeof type, unknown>> = {
    boolean: true,
    int64: 0,
    double: 0.5,
    map: new Map(),
  };
  return examples[type] ?? null;
}
