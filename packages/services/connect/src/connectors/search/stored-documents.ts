// Reads the documents of an index with every digit of their numbers and versions.

import { type Numeric, toBigInt } from '@moldau/schemas/data/exact-number';
import { parseJson } from '@moldau/schemas/data/json';
import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type { HttpResponse } from '../../toolkit/http-client.ts';
import { type BulkItem, formatBulk, readResponse } from './bulk-request.ts';
import { isMissingIndex, requireJson, type SearchEngine } from './search-engine.ts';

export interface StoredDocument {
  readonly index: string;
  readonly id: string;
  readonly version: bigint;
  readonly source: object | undefined;
}

interface Hit {
  readonly _index: string;
  readonly _id: string;
  readonly _version: Numeric;
  readonly _source?: object;
  /** Absent in a search, and if the shard has failed. */
  readonly found?: boolean;
}

interface Response {
  readonly timed_out?: boolean;
  readonly _shards?: { readonly failed: number };
  readonly _scroll_id?: string;
  readonly hits: { readonly hits: readonly Hit[] };
  readonly docs: readonly Hit[];
}

const DOCUMENTS_PER_PAGE = 500;
const SCROLL_TIMEOUT = '5m';

export class StoredDocuments {
  readonly #engine: SearchEngine;
  readonly #signal: AbortSignal;

  constructor(engine: SearchEngine, signal: AbortSignal) {
    this.#engine = engine;
    this.#signal = signal;
  }

  /** Omits the documents that do not exist. */
  async get(index: string, ids: readonly string[]): Promise<StoredDocument[]> {
    const { docs } = await this.#read(`/${encodeURIComponent(index)}/_mget`, { ids });
    if (docs.some(({ found }) => found === undefined))
      throw new RetriableError(`Cannot read documents of ${index}: some shards have not responded.`);
    return docs.filter(({ found }) => found).map(toDocument);
  }

  /** Lists the documents that the index has at the first call. A missing index has none. */
  async *list(index: string, content: 'ids' | 'sources'): AsyncGenerator<StoredDocument[]> {
    const path = `/${encodeURIComponent(index)}`;
    // With `ignore_unavailable`, an index that the user may not read would look empty.
    const refresh = await this.#engine.send({
      method: 'POST',
      path: `${path}/_refresh`,
      signal: this.#signal,
    });
    if (isMissingIndex(refresh)) return;
    parseResponse(refresh);
    const search = { size: DOCUMENTS_PER_PAGE, sort: '_doc', version: true, _source: content === 'sources' };
    let page = await this.#read(`${path}/_search?scroll=${SCROLL_TIMEOUT}`, search);
    while (page.hits.hits.length > 0) {
      yield page.hits.hits.map(toDocument);
      page = await this.#read('/_search/scroll', { scroll: SCROLL_TIMEOUT, scroll_id: page['_scroll_id'] });
    }
    const id = page['_scroll_id'];
    if (id !== undefined)
      await this.#engine.send({ method: 'DELETE', path: `/_search/scroll/${encodeURIComponent(id)}` });
  }

  /** A document with a higher version stays. */
  async write(items: readonly Omit<BulkItem, 'record'>[], alias?: string): Promise<void> {
    const body = formatBulk(items, alias);
    const response = await this.#engine.send({ method: 'POST', path: '/_bulk', body, signal: this.#signal });
    for (const result of readResponse(requireJson(response, 'write documents'), items, alias))
      if (result.outcome === 'rejected')
        throw new ConnectorFailure(result.error.message, { cause: result.error });
  }

  async #read(path: string, request: object): Promise<Response> {
    const body = JSON.stringify(request);
    return parseResponse(await this.#engine.send({ method: 'POST', path, body, signal: this.#signal }));
  }
}

function parseResponse(response: HttpResponse): Response {
  if (response.status === 404) throw new RetriableError('An index was replaced while it was being read.');
  requireJson(response, 'read documents');
  const result = parseJson(response.text) as Response;
  if (result.timed_out === true || (result['_shards']?.failed ?? 0) > 0)
    throw new RetriableError('Cannot read documents: some shards have not responded.');
  return result;
}

function toDocument({ _index: index, _id: id, _version: version, _source: source }: Hit): StoredDocument {
  return { index, id, version: toBigInt(version), source };
}
