// Loads schemas from the registry, through the query's source. A topic of plain JSON never loads this module.
//
// Invariant: a missing or invalid schema is a DataError, which affects only its records. Any other failure
// of the registry fails the query.

import { toSchemaProblem } from '@moldau/schemas/client/record-decoder';
import { RegistryClient, RegistryError, type ResolvedSchema } from '@moldau/schemas/client/registry-client';
import { createSchemaDecoder, type SchemaDecoder } from '@moldau/schemas/client/schema-decoder';
import type { SchemaId } from '@moldau/schemas/client/wire-format';
import { DataError } from '@moldau/schemas/data/data-error';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import { QueryError } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';

/** The source knows the real URL. */
const BASE_URL = 'http://registry';
const MAX_VERSIONS = 200;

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

  load(id: SchemaId): Promise<SchemaDecoder> {
    return this.#client.resolveId(id).then(createDecoder, (error: unknown) => {
      throw toDataError(error);
    });
  }

  /** Describes these Protobuf messages of each valid version of the subject, newest first. */
  async describeVersions(messageNames: readonly (string | undefined)[]): Promise<Data[]> {
    // The caller may be denied a subject that the topic does not use. The records then give the columns.
    const versions = await this.#client
      .listVersions(this.#subject)
      .catch((error: Error) =>
        error.cause instanceof QueryError && error.cause.code === 'ACCESS_DENIED' ? [] : toDataError(error),
      );
    if (versions instanceof DataError) return [];
    const decoders: SchemaDecoder[] = [];
    for (const version of versions.toSorted((a, b) => b - a).slice(0, MAX_VERSIONS)) {
      const decoder = await this.#client
        .getVersion(this.#subject, version)
        .then((schema) => this.#client.resolve(schema))
        .then(createDecoder)
        .catch(toDataError);
      if (!(decoder instanceof DataError)) decoders.push(decoder);
    }
    return decoders.flatMap((decoder) => messageNames.map((name) => describeSchema(decoder, name)));
  }
}

/**
 * Returns what TypeInference needs to know of a schema.
 *
 * @param messageName selects a Protobuf message. Default: the first.
 */
function describeSchema(decoder: SchemaDecoder, messageName: string | undefined): Data {
  const schema = decoder.dataSchema(messageName);
  // A JSON Schema does not say whether a number is a price or a double, so the values refine its types.
  return decoder.isTyped
    ? { schema, value: null }
    : { schema: undefined, value: schema ? exampleOf(schema) : null };
}

function createDecoder(schema: ResolvedSchema): Promise<SchemaDecoder> {
  return createSchemaDecoder(schema, { isIsolated: true });
}

function toDataError(error: unknown): DataError {
  const problem = toSchemaProblem(error);
  if (problem !== undefined) return problem;
  if (!(error instanceof RegistryError)) throw error;
  if (error.cause instanceof QueryError) throw error.cause;
  throw new QueryError('CLUSTER_UNAVAILABLE', error.message, { cause: error });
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
