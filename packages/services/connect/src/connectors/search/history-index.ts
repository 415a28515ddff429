// Stores the history of each partition in a hidden index, so that the search sink notices a rewound log even
// if the cluster has lost its committed offsets too. The index also has the pages of each InsertJournal.
//
// Invariants:
// - A history is replaced only if it has not changed since it was read.
// - A page is never replaced by an earlier one, because its document has an external version.
// - If the history cannot be read or stored, the task writes no document.

import type { TopicPartition } from '@moldau/client';
import { RetriableError } from '../../api/connector.ts';
import type { HistoryStore } from '../../api/writer-api.ts';
import type { HttpResponse } from '../../toolkit/http-client.ts';
import { requireJson, type SearchEngine, toResponseError } from './search-engine.ts';

export interface HistoryIndexOptions {
  readonly engine: SearchEngine;
  readonly index: string;
  readonly connector: string;
}

/** Without a page, it names the partition's history. */
type Place = TopicPartition & { readonly page?: number };

interface VersionedText {
  readonly text: string;
  readonly version: bigint;
}

interface StoredDocument {
  readonly _seq_no: number;
  readonly _primary_term: number;
  readonly _source?: { readonly history?: unknown };
}

const MAX_CONFLICTS = 10;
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

  async read(place: Place, signal: AbortSignal): Promise<string | undefined> {
    return (await this.#get(place, signal)).text;
  }

  async update(
    partition: TopicPartition,
    change: (stored: string | undefined) => string | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts++) {
      const stored = await this.#get(partition, signal);
      const text = change(stored.text);
      if (text === undefined || (await this.#put(partition, text, stored.condition, signal))) return;
    }
    throw new RetriableError(`Another worker keeps writing ${partition.topic}-${partition.partition}.`);
  }

  async write(page: Place, { text, version }: VersionedText, signal: AbortSignal): Promise<void> {
    await this.#put(page, text, `version=${version}&version_type=external_gte`, signal);
  }

  /** `condition` makes a write fail if the document has changed since. */
  async #get(
    partition: Place,
    signal: AbortSignal,
  ): Promise<{ readonly text: string | undefined; readonly condition: string }> {
    const { engine, index } = this.#options;
    const response = await engine.send({ method: 'GET', path: this.#path(partition), signal });
    if (response.status === 404) {
      this.#isMissing ||= response.text.includes('index_not_found');
      return { text: undefined, condition: 'op_type=create' };
    }
    this.#requireSuccess(response, 'read');
    const document = requireJson(response, `read the index ${index}`) as StoredDocument;
    const history = document['_source']?.history;
    return {
      text: typeof history === 'string' ? history : undefined,
      condition: `if_seq_no=${document['_seq_no']}&if_primary_term=${document['_primary_term']}`,
    };
  }

  /** Resolves to false if the condition does not hold. */
  async #put(partition: Place, text: string, condition: string, signal: AbortSignal): Promise<boolean> {
    const { engine, index } = this.#options;
    if (this.#isMissing) {
      const path = `/${encodeURIComponent(index)}`;
      const created = await engine.send({ method: 'PUT', path, body: INDEX_DEFINITION, signal });
      if (!created.text.includes('resource_already_exists')) this.#requireSuccess(created, 'create');
      this.#isMissing = false;
    }
    const path = `${this.#path(partition)}?${condition}`;
    const body = JSON.stringify({ history: text });
    const response = await engine.send({ method: 'PUT', path, body, signal });
    if (response.status !== 409) this.#requireSuccess(response, 'write');
    return response.status !== 409;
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
    throw toResponseError(
      { status, text },
      `Cannot ${action} the index ${this.#options.index}. Without it, new records would replace other documents ` +
        'after a failover or a restore. Let the user create, read and write it, or set "offsets.index" to a ' +
        `name that the user may use. The search engine responded with ${status}: ${text.slice(0, 300)}`,
    );
  }
}
