// Loads schemas from the registry, through the query's source. A topic without any never loads this module.
//
// Invariant: a missing or invalid schema is a DataError, which affects only its records. Any other failure
// of the registry fails the query.

import { toSchemaProblem } from '@moldau/schemas/client/record-decoder';
import { RegistryClient, RegistryError, type ResolvedSchema } from '@moldau/schemas/client/registry-client';
import { createSchemaDecoder, type SchemaDecoder } from '@moldau/schemas/client/schema-decoder';
import type { SchemaId } from '@moldau/schemas/client/wire-format';
import { DataError } from '@moldau/schemas/data/data-error';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { QueryError } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';
import type { Declaration } from './inferred-table.ts';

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

  /** Returns the latest JSON Schema, or else these messages of each valid version that has typed values. */
  async describeSubject(messageNames: readonly (string | undefined)[]): Promise<Declaration | undefined> {
    const versions = await this.#client.listVersions(this.#subject).catch(toDataError);
    if (versions instanceof DataError) return undefined;
    const schemas: DataSchema[] = [];
    for (const version of versions.toSorted((a, b) => b - a).slice(0, MAX_VERSIONS)) {
      const found = await this.#describeVersion(version, messageNames).catch(toDataError);
      if (found instanceof DataError) continue;
      if (found.kind === 'typed') schemas.push(...found.schemas);
      else if (schemas.length === 0) return found;
    }
    return schemas.length === 0 ? undefined : { kind: 'typed', schemas };
  }

  async #describeVersion(
    version: number,
    messageNames: readonly (string | undefined)[],
  ): Promise<Declaration> {
    const schema = await this.#client.resolve(await this.#client.getVersion(this.#subject, version));
    const decoder = await createDecoder(schema);
    if (decoder.isTyped)
      return { kind: 'typed', schemas: messageNames.flatMap((name) => decoder.dataSchema(name) ?? []) };
    const { declaredSchema } = await import('@moldau/schemas/json-schema/declared-schema');
    const declared = declaredSchema(schema);
    // A schema that names no properties leaves the columns to the records.
    return {
      kind: 'json-schema',
      schemas: declared.type === 'json' || declared.type === 'map' ? [] : [declared],
    };
  }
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
