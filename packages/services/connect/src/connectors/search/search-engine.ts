// Access to Elasticsearch and OpenSearch. SearchEngine is an HTTP client that fails over to the next address
// when a server is unavailable. IndexCatalog creates indexes and mappings.
//
// Nothing is created before the first record, because the search engine can be unavailable at startup.
// Mappings are never cached, because other writers and rollovers change them.

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { ConnectorFailure, RecordError, RetriableError } from '../../api/connector.ts';
import { AccessError } from '../../toolkit/access-error.ts';
import { BlockedError } from '../../toolkit/blocked-error.ts';
import { OverloadError } from '../../toolkit/request-limit.ts';
import {
  exchange,
  type HttpEndpoint,
  type HttpResponse,
  HttpTimeoutError,
} from '../../toolkit/http-client.ts';
import { asSentence } from '../../toolkit/retry.ts';
import type { MappingNode } from './index-mapping.ts';
import { DEFAULT_FIELD_LIMIT } from './mapping-limits.ts';
import { describeUnauthorized } from './search-access.ts';

export interface SearchRequest {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: string;
  readonly signal?: AbortSignal | undefined;
}

/** Matches the bodies with which the engine itself reports a missing index, document, alias or scroll. */
const ENGINE_404 = /^\{\s*\}\s*$|"(?:found|result|succeeded)"\s*:|_exception"|"alias(?:es)? \[/;

export class SearchEngine {
  readonly #endpoint: HttpEndpoint;
  readonly #urls: readonly string[];
  readonly #compressed: boolean;
  #current = 0;

  /** @param compressed whether request bodies are compressed with gzip */
  constructor(endpoint: HttpEndpoint, urls: readonly string[], compressed: boolean) {
    this.#endpoint = endpoint;
    this.#urls = urls;
    this.#compressed = compressed;
  }

  /**
   * Checks that the server is reachable and is a search engine.
   *
   * @throws AccessError if the server is not a search engine, or rejects the credentials
   */
  async ping(): Promise<void> {
    const { status, text } = await this.send({ method: 'GET', path: '/' });
    if (status < 300 && !/"version"\s*:\s*\{/.test(text))
      throw new AccessError('The server is neither Elasticsearch nor OpenSearch. Check "connection.url".');
  }

  /**
   * Sends a request and returns the response. A client error such as invalid content, a missing index or a
   * missing privilege is also returned.
   *
   * @throws RetriableError if the search engine is unavailable or overloaded
   * @throws AccessError if it rejects the credentials, or if a proxy redirects or has no route to it
   */
  async send({ method, path, body, signal }: SearchRequest): Promise<HttpResponse> {
    const headers: Record<string, string> = {
      'content-type': path.startsWith('/_bulk') ? 'application/x-ndjson' : 'application/json',
    };
    let payload: string | Uint8Array<ArrayBuffer> | null = body ?? null;
    if (body !== undefined && this.#compressed) {
      headers['content-encoding'] = 'gzip';
      payload = await promisify(gzip)(body);
    }
    const current = this.#current;
    const url = this.#urls[current]!;
    try {
      const response = await exchange(
        this.#endpoint,
        `${url}${path}`,
        { method, headers, body: payload, redirect: 'manual' },
        signal,
      );
      const { status, text } = response;
      if (status === 401) throw new AccessError(describeUnauthorized(this.#endpoint));
      const message = `The search engine at ${url} responded with ${status}: ${text.slice(0, 300)}`;
      // The caller would take a proxy's 404 for a missing index or document. Some services have no root.
      if ((status >= 300 && status < 400) || (status === 404 && path !== '/' && !ENGINE_404.test(text)))
        throw new AccessError(`${asSentence(message.trim())} Check "connection.url".`);
      // An index or a cluster that is temporarily read-only responds with 403.
      if (status === 403 && text.includes('cluster_block')) throw new BlockedError(message);
      if (status >= 500 || status === 408 || status === 429) throw new RetriableStatusError(status, message);
      return response;
    } catch (error) {
      if (error instanceof RetriableError) this.#current = (current + 1) % this.#urls.length;
      // The requests that grow with a batch, _bulk and _mget, use POST.
      if (method === 'POST' && isOverload(error)) throw new OverloadError(error.message, { cause: error });
      throw error;
    }
  }
}

/**
 * Returns the JSON body of a successful response.
 *
 * @throws the error of `toResponseError` for any other response
 */
export function requireJson(response: HttpResponse, action: string): unknown {
  try {
    if (response.status < 300) return JSON.parse(response.text) as unknown;
  } catch {
    // The body is not JSON. Fall through to the error below, which quotes the body.
  }
  const hint = response.status === 403 ? `Check the user's privileges.` : 'Check "connection.url".';
  throw toResponseError(
    response,
    `Cannot ${action}: the search engine ${describeResponse(response)}. ${hint}`,
  );
}

/** Only the engine's own verdict on a request is final. A proxy's page or a missing privilege can end. */
export function toResponseError({ status, text }: HttpResponse, message: string): Error {
  const isFinal = status >= 400 && status !== 403 && text.includes('_exception"');
  return isFinal ? new ConnectorFailure(message) : new AccessError(message);
}

export const isMissingIndex = ({ status, text }: HttpResponse): boolean =>
  status === 404 && text.includes('index_not_found');

/** The reason of a 403 ends with the privileges that the user lacks, which a cut of the JSON would lose. */
function describeResponse({ status, text }: HttpResponse): string {
  const reason = status === 403 ? /"reason":"([^"]{1,1000})"/.exec(text)?.[1] : undefined;
  return `responded with ${status}: ${reason ?? text.slice(0, 300)}`;
}

export interface CatalogOptions {
  readonly connector: string;
  readonly engine: SearchEngine;
  /** An index template as JSON text. */
  readonly template: string | undefined;
  /**
   * The kind of resource to create if the target index or data stream does not exist. With `nothing`, the
   * task fails instead.
   */
  readonly creates: 'index' | 'stream' | 'nothing';
  /** The mapping of a new index, which the search engine merges with that of its template. */
  readonly initialMapping?: MappingNode | undefined;
  /** Called if an index does not exist, before it is created. */
  readonly onMissing?: ((signal: AbortSignal) => Promise<void>) | undefined;
}

/** Creates the templates, indexes, data streams and mappings that the connector's documents need. */
export class IndexCatalog {
  readonly #options: CatalogOptions;
  #templateStored = false;

  constructor(options: CatalogOptions) {
    this.#options = options;
  }

  /**
   * Returns the mapping of an index. A missing index is created, unless the `creates` option is `nothing`.
   * For an alias or a data stream, returns the mapping of the newest index.
   *
   * @throws RecordError if the search engine rejects the name
   */
  async mapping(index: string, signal: AbortSignal): Promise<MappingNode> {
    const { engine, template, connector, creates } = this.#options;
    if (template !== undefined && !this.#templateStored) {
      await this.#putTemplate(`moldau-${connector}`, template);
      this.#templateStored = true;
    }
    const request = { method: 'GET', path: `/${encodeURIComponent(index)}/_mapping`, signal } as const;
    let response = await engine.send(request);
    if (isMissingIndex(response)) {
      if (creates === 'nothing')
        throw new ConnectorFailure(`${index} does not exist. Create it, or check "external.resource.usage".`);
      await this.#options.onMissing?.(signal);
      await this.#create(index);
      response = await engine.send(request);
      if (response.status === 404) throw new RetriableError(`The new index ${index} is not visible yet.`);
    }
    const indexes = requireJson(response, `read the mapping of ${index}`) as Record<
      string,
      { mappings?: MappingNode }
    >;
    return indexes[Object.keys(indexes).sort().at(-1) ?? '']?.mappings ?? {};
  }

  /** Returns how many fields an index may have. Assumes the default if the user may not read its settings. */
  async fieldLimit(index: string, signal: AbortSignal): Promise<number> {
    const path = `/${encodeURIComponent(index)}/_settings/index.mapping.total_fields.limit`;
    const { text } = await this.#options.engine.send({ method: 'GET', path, signal });
    return Number(/"limit":"(\d+)"/.exec(text)?.[1] ?? DEFAULT_FIELD_LIMIT);
  }

  /**
   * Adds fields to the mapping of an index. Returns false if the search engine rejects the fields, or if the
   * user lacks the privilege to map fields.
   */
  async addFields(index: string, update: MappingNode, signal: AbortSignal): Promise<boolean> {
    const path = `/${encodeURIComponent(index)}/_mapping`;
    try {
      const { status } = await this.#options.engine.send({
        method: 'PUT',
        path,
        body: JSON.stringify(update),
        signal,
      });
      return status < 300;
    } catch (error) {
      // Some field names crash the search engine's mapping parser. Treat the resulting status 500 as a
      // rejection.
      if (error instanceof RetriableStatusError && error.status === 500) return false;
      throw error;
    }
  }

  async #create(name: string): Promise<void> {
    const { engine, creates, initialMapping: mappings } = this.#options;
    const path = `${creates === 'stream' ? '/_data_stream' : ''}/${encodeURIComponent(name)}`;
    let response = await engine.send({
      method: 'PUT',
      path,
      ...(mappings && { body: JSON.stringify({ mappings }) }),
    });
    if (creates === 'stream' && /no matching (?:index )?template/.test(response.text)) {
      await this.#putTemplate(
        `moldau-${name}`,
        JSON.stringify({ index_patterns: [name], data_stream: {}, priority: 1 }),
      );
      response = await engine.send({ method: 'PUT', path });
    }
    const { status, text } = response;
    if (status < 300 || text.includes('resource_already_exists')) return;
    const message = `Cannot create ${name}: the search engine ${describeResponse(response)}`;
    if (text.includes('invalid_index_name')) throw new RecordError(message);
    throw text.includes('shards open') ? new RetriableError(message) : toResponseError(response, message);
  }

  async #putTemplate(name: string, body: string): Promise<void> {
    const path = `/_index_template/${encodeURIComponent(name.toLowerCase())}`;
    const { status, text } = await this.#options.engine.send({ method: 'PUT', path, body });
    if (status >= 300)
      throw toResponseError(
        { status, text },
        `The search engine rejected the index template ${name} ("template.file") with ${status}: ${text.slice(0, 300)}`,
      );
  }
}

function isOverload(error: unknown): error is RetriableError {
  if (error instanceof RetriableStatusError) return [408, 429, 504].includes(error.status);
  return error instanceof HttpTimeoutError;
}

/** The search engine has responded with a status that can be temporary. */
class RetriableStatusError extends RetriableError {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}
