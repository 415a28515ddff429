// Stores the history of each partition in a hidden index, so that the search sink notices a rewound log even
// if the cluster has lost its committed offsets too. The index also has the pages of each InsertJournal.
//
// Invariants:
// - A stored history is never replaced by an earlier one, because the document has an external version.
// - If the history cannot be read or stored, the task fails before it writes a document.

import type { TopicPartition } from '@moldau/client';
import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type { HistoryStore, StoredHistory } from '../../api/writer-api.ts';
import type { HttpResponse } from '../../toolkit/http-client.ts';
import { requireJson, type SearchEngine } from './search-engine.ts';

export interface HistoryIndexOptions {
  readonly engine: SearchEngine;
  readonly index: string;
  readonly connector: string;
}

/** Without a page, it names the partition's history. */
type Place = TopicPartition & { readonly page?: number };

const INDEX_DEFINITION = JSON.stringify({
  settings: { hidden: true, number_of_shards: 1, auto_expand_replicas: '0-1' },
  mappings: { dynamic: false },
});

export class HistoryIndex implements HistoryStore {
  readonly #options: HistoryIndexOptions;
  #isMissing = false;

  constructor(options: HistoryIndexOptions) {
    this.#options = options;
  }

  async read(partition: Place, signal: AbortSignal): Promise<string | undefined> {
    const { engine, index } = this.#options;
    const response = await engine.send({ method: 'GET', path: this.#path(partition), signal });
    if (response.status === 404) {
      this.#isMissing ||= response.text.includes('index_not_found');
      return undefined;
    }
    this.#requireSuccess(response, 'read');
    const document = requireJson(response, `read the index ${index}`) as { _source?: { history?: unknown } };
    const history = document['_source']?.history;
    return typeof history === 'string' ? history : undefined;
  }

  async write(partition: Place, { text, version }: StoredHistory, signal: AbortSignal): Promise<void> {
    const { engine, index } = this.#options;
    if (this.#isMissing) {
      const path = `/${encodeURIComponent(index)}`;
      const created = await engine.send({ method: 'PUT', path, body: INDEX_DEFINITION, signal });
      if (!created.text.includes('resource_already_exists')) this.#requireSuccess(created, 'create');
      this.#isMissing = false;
    }
    const path = `${this.#path(partition)}?version=${version}&version_type=external_gte`;
    const body = JSON.stringify({ history: text });
    const response = await engine.send({ method: 'PUT', path, body, signal });
    if (response.status !== 409) this.#requireSuccess(response, 'write');
  }

  async delete(page: Place, version: bigint, signal: AbortSignal): Promise<void> {
    const path = `${this.#path(page)}?version=${version}&version_type=external_gte`;
    const response = await this.#options.engine.send({ method: 'DELETE', path, signal });
    if (response.status !== 404 && response.status !== 409) this.#requireSuccess(response, 'write');
  }

  #path({ topic, partition, page }: Place): string {
    const { index, connector } = this.#options;
    const id = `${connector}+${topic}+${partition}${page === undefined ? '' : `#${page}`}`;
    return `/${encodeURIComponent(index)}/_doc/${encodeURIComponent(id)}`;
  }

  #requireSuccess({ status, text }: HttpResponse, action: 'create' | 'read' | 'write'): void {
    if (status < 300) return;
    if (/index_closed_exception|index_create_block_exception|shards open/.test(text))
      throw new RetriableError(`Cannot ${action} the index ${this.#options.index}: ${text.slice(0, 300)}`);
    throw new ConnectorFailure(
      `Cannot ${action} the index ${this.#options.index}. Without it, new records would replace other documents ` +
        'after a failover or a restore. Let the user create, read and write it, or set "offsets.index" to a ' +
        `name that the user may use. The search engine responded with ${status}: ${text.slice(0, 300)}`,
    );
  }
}
