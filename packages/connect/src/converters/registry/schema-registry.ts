// A client for the REST API of Confluent's Schema Registry, which other registries also implement.
//
//     failure                                        error                      effect
//     no response, 408, 429, 5xx, malformed body     RegistryUnavailableError   retried on the next URL
//     unknown id or subject, incompatible schema     DataError                  the record is rejected
//     401, 403, any other status (a wrong URL)       ConnectorFailure           the task fails
//
// Invariant: a record is never rejected because the registry is unavailable or misconfigured.

import { DataError } from '@moldau/schemas/data/data-error';
import { isPlainObject } from '@moldau/schemas/data/schema';
import { ConnectorFailure } from '../../connector.ts';
import { type HttpEndpoint, request } from '../../connectors/http-client.ts';
import { errorMessage } from '../../sink/retry.ts';
import { RegistryUnavailableError } from '../converter.ts';

export type RegistrySchemaType = 'AVRO' | 'PROTOBUF' | 'JSON';

export interface RegisteredSchema {
  readonly id: number;
  readonly type: RegistrySchemaType;
  readonly text: string;
  /** The schemas that this one refers to, directly or indirectly. Each is listed after its own references. */
  readonly references: readonly { readonly name: string; readonly text: string }[];
}

interface SchemaResponse {
  readonly id?: number;
  readonly schema: string;
  readonly schemaType?: RegistrySchemaType;
  readonly references?:
    | readonly { readonly name: string; readonly subject: string; readonly version: number }[]
    | null;
}

const MAX_REFERENCES = 1000;

/** Methods throw RegistryUnavailableError, ConnectorFailure or DataError, as the file header describes. */
export class SchemaRegistry {
  readonly #endpoint: HttpEndpoint;
  readonly #urls: readonly string[];
  /** The index of the URL that is tried first. */
  #current = 0;

  constructor(endpoint: HttpEndpoint, urls: readonly string[]) {
    this.#endpoint = endpoint;
    this.#urls = urls;
  }

  async schema(id: number): Promise<RegisteredSchema> {
    return this.#resolve(id, await this.#getSchema(`/schemas/ids/${id}`));
  }

  async latest(subject: string): Promise<RegisteredSchema> {
    const response = await this.#getSchema(`/subjects/${encodeURIComponent(subject)}/versions/latest`);
    return this.#resolve(response.id!, response);
  }

  /** Returns the id of a schema in a subject. With `register`, adds the schema if it is new. */
  async resolveId(
    subject: string,
    type: RegistrySchemaType,
    schema: string,
    { register, normalize }: { readonly register: boolean; readonly normalize: boolean },
  ): Promise<number> {
    const path = `/subjects/${encodeURIComponent(subject)}${register ? '/versions' : ''}${normalize ? '?normalize=true' : ''}`;
    const body = JSON.stringify({ schema, ...(type === 'AVRO' ? {} : { schemaType: type }) });
    return (await this.#call(path, { method: 'POST', body }, ({ id }) => typeof id === 'number'))
      .id as number;
  }

  async #getSchema(path: string): Promise<SchemaResponse> {
    return (await this.#call(
      path,
      { method: 'GET' },
      ({ schema }) => typeof schema === 'string',
    )) as unknown as SchemaResponse;
  }

  async #resolve(id: number, root: SchemaResponse): Promise<RegisteredSchema> {
    const visited = new Set<string>();
    const references: { name: string; text: string }[] = [];
    const visit = async (response: SchemaResponse): Promise<void> => {
      for (const { name, subject, version } of response.references ?? []) {
        if (visited.has(name)) continue;
        if (visited.add(name).size > MAX_REFERENCES)
          throw new DataError(`Schema ${id} has more than ${MAX_REFERENCES} references.`);
        const referenced = await this.#getSchema(
          `/subjects/${encodeURIComponent(subject)}/versions/${version === -1 ? 'latest' : version}`,
        );
        await visit(referenced);
        references.push({ name, text: referenced.schema });
      }
    };
    await visit(root);
    return { id, type: root.schemaType ?? 'AVRO', text: root.schema, references };
  }

  async #call(
    path: string,
    init: { readonly method: string; readonly body?: string },
    isValid: (body: Readonly<Record<string, unknown>>) => boolean,
  ): Promise<Readonly<Record<string, unknown>>> {
    const index = this.#current;
    const failOver = (message: string, cause?: unknown): Error => {
      this.#current = (index + 1) % this.#urls.length;
      return new RegistryUnavailableError(message, { cause });
    };
    const { status, body } = await this.#send(`${this.#urls[index]}${path}`, init).catch((error: unknown) => {
      throw error instanceof ConnectorFailure ? error : failOver(errorMessage(error), error);
    });
    const success = status >= 200 && status < 300;
    if (success && isValid(body)) return body;
    const detail = typeof body.message === 'string' ? body.message.slice(0, 500) : 'unexpected response body';
    const message = `The schema registry returned ${status} for ${init.method} ${path}: ${detail}`;
    if (success || status === 408 || status === 429 || status >= 500) throw failOver(message);
    if (status === 401 || status === 403)
      throw new ConnectorFailure(
        `${message}. Check "basic.auth.user.info" or "bearer.auth.token", and the principal's permissions.`,
      );
    // A registry reports an unknown subject, version or schema with a five-digit `error_code` such as 40401.
    // A plain 404 means that the URL path is wrong.
    const code = Number(body.error_code);
    if (status === 409 || status === 413 || status === 422 || (code > 40_400 && code < 40_500))
      throw new DataError(message);
    throw new ConnectorFailure(`${message}. Check "${this.#endpoint.configKey}".`);
  }

  async #send(
    url: string,
    init: RequestInit,
  ): Promise<{ readonly status: number; readonly body: Readonly<Record<string, unknown>> }> {
    const response = await request(this.#endpoint, url, {
      ...init,
      headers: {
        accept: 'application/vnd.schemaregistry.v1+json, application/json',
        'content-type': 'application/vnd.schemaregistry.v1+json',
      },
    });
    // If the body is cut off, this throws and the request is retried.
    const text = await response.text();
    try {
      const body: unknown = JSON.parse(text);
      return { status: response.status, body: isPlainObject(body) ? body : {} };
    } catch {
      return { status: response.status, body: {} };
    }
  }
}
