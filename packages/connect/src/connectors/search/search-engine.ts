// An HTTP client for Elasticsearch and OpenSearch. It fails over to the next address when one is unavailable.

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { ConnectorFailure, RetriableError } from '../../connector.ts';
import { exchange, type HttpResponse, type HttpEndpoint } from '../http-request.ts';

export interface SearchRequest {
  readonly method: 'GET' | 'POST' | 'PUT';
  readonly path: string;
  readonly body?: string;
  readonly signal?: AbortSignal | undefined;
}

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

  /** @throws ConnectorFailure if the server is not a search engine, or rejects the credentials */
  async ping(): Promise<void> {
    const { status, text } = await this.send({ method: 'GET', path: '/' });
    if (status < 300 && !/"version"\s*:\s*\{/.test(text))
      throw new ConnectorFailure(
        'The server is neither Elasticsearch nor OpenSearch. Check "connection.url".',
      );
  }

  /**
   * Returns the response if the request succeeded or was rejected for its content or a missing privilege.
   *
   * @throws RetriableError if the search engine is unavailable or overloaded
   * @throws ConnectorFailure if it rejects the credentials
   */
  async send({ method, path, body, signal }: SearchRequest): Promise<HttpResponse> {
    const headers: Record<string, string> = {
      'content-type': path === '/_bulk' ? 'application/x-ndjson' : 'application/json',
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
        { method, headers, body: payload },
        signal,
      );
      const { status, text } = response;
      if (status === 401)
        throw new ConnectorFailure(
          'The search engine rejected the credentials (401). Check "connection.username" and "connection.password".',
        );
      // A cluster that is temporarily read-only responds with 403.
      if (
        status >= 500 ||
        status === 408 ||
        status === 429 ||
        (status === 403 && text.includes('cluster_block'))
      )
        throw new RetriableError(
          `The search engine at ${url} responded with ${status}: ${text.slice(0, 300)}`,
        );
      return response;
    } catch (error) {
      if (error instanceof RetriableError) this.#current = (current + 1) % this.#urls.length;
      throw error;
    }
  }
}

/** Returns the JSON body of a successful response. @throws ConnectorFailure for any other response */
export function requireJson(response: HttpResponse, action: string): unknown {
  try {
    if (response.status < 300) return JSON.parse(response.text) as unknown;
  } catch {
    // The error below quotes the body.
  }
  const hint = response.status === 403 ? `Check the user's privileges.` : 'Check "connection.url".';
  throw new ConnectorFailure(
    `Cannot ${action}: the search engine responded with ${response.status}: ${response.text.slice(0, 300)}. ${hint}`,
  );
}
