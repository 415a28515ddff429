// A search engine of one or more addresses: the next is asked when one does not answer. Requests are plain HTTP, which Elasticsearch and OpenSearch both take.

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { ConnectorFailure, RetriableError } from '../../connector.ts';
import { type HttpTarget, refuseLogin, request } from '../http-request.ts';

const LOGIN = '"connection.username" and "connection.password"';

interface Asked {
  readonly method: 'GET' | 'POST' | 'PUT';
  readonly path: string;
  readonly body?: string;
  readonly signal?: AbortSignal;
}

export class SearchEngine {
  readonly #target: HttpTarget;
  readonly #places: readonly string[];
  readonly #compressed: boolean;
  #at = 0;

  /** @param compressed whether bodies are sent with gzip */
  constructor(target: HttpTarget, places: readonly string[], compressed: boolean) {
    this.#target = target;
    this.#places = places;
    this.#compressed = compressed;
  }

  /** @throws ConnectorFailure when it is none, or does not let us in */
  async lookAt(): Promise<void> {
    const response = await this.ask({ method: 'GET', path: '/' });
    const said = (await response.json().catch(() => undefined)) as
      | { version?: { number?: string } }
      | undefined;
    if (response.ok && said?.version?.number === undefined)
      throw new ConnectorFailure(
        `What answers at ${this.#place} is neither Elasticsearch nor OpenSearch. Check "connection.url".`,
      );
  }

  /** Whatever it answers, but that we may not come in. @throws ConnectorFailure for that; Error when nothing answers */
  async ask({ method, path, body, signal }: Asked): Promise<Response> {
    const headers: Record<string, string> = {
      'content-type': path === '/_bulk' ? 'application/x-ndjson' : 'application/json',
    };
    let sent: string | Uint8Array<ArrayBuffer> | null = body ?? null;
    if (body !== undefined && this.#compressed) {
      headers['content-encoding'] = 'gzip';
      sent = await promisify(gzip)(body);
    }
    try {
      const response = await request(
        this.#target,
        `${this.#place}${path}`,
        { method, headers, body: sent },
        signal,
      );
      if (response.status === 403) await this.#blocked(response);
      refuseLogin(this.#target, response, LOGIN);
      return response;
    } catch (error) {
      if (!(error instanceof ConnectorFailure)) this.#at++;
      throw error;
    }
  }

  /** The answer's JSON. @throws Error with what it says when it refuses, for now */
  async asked<T>(what: Asked): Promise<T> {
    const response = await this.ask(what);
    if (response.ok) return (await response.json()) as T;
    const cure = response.status === 413 ? ' Lower "bulk.size.bytes".' : '';
    const place = this.#place;
    this.#at++;
    throw new RetriableError(
      `The search engine at ${place} answers ${response.status}: ${(await response.text()).slice(0, 300)}${cure}`,
    );
  }

  /** A cluster that is read-only for now answers as if we had no rights. */
  async #blocked(response: Response): Promise<void> {
    const said = await response.text();
    if (said.includes('cluster_block'))
      throw new RetriableError(`The search engine takes no records now: ${said.slice(0, 300)}`);
  }

  get #place(): string {
    return this.#places[this.#at % this.#places.length]!;
  }
}
