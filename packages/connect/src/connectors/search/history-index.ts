// Stores the history of each partition in a hidden index, so that the search sink notices a rewound log even
// if the cluster has lost its committed offsets too.
//
// Invariants:
// - A stored history is never replaced by an earlier one, because the document has an external version.
// - A user that may not use the index can still write documents. The sink then warns once.

import type { Logger, TopicPartition } from '@moldau/client';
import type { HistoryStore, StoredHistory } from '../../connector.ts';
import type { HttpResponse } from '../http-client.ts';
import { requireJson, type SearchEngine } from './search-engine.ts';

export interface HistoryIndexOptions {
  readonly engine: SearchEngine;
  readonly index: string;
  readonly connector: string;
  readonly logger: Logger;
}

const INDEX_DEFINITION = JSON.stringify({
  settings: { hidden: true, number_of_shards: 1, auto_expand_replicas: '0-1' },
  mappings: { dynamic: false },
});

export class HistoryIndex implements HistoryStore {
  readonly #options: HistoryIndexOptions;
  #isMissing = false;
  #isDisabled = false;

  constructor(options: HistoryIndexOptions) {
    this.#options = options;
  }

  async read(partition: TopicPartition, signal: AbortSignal): Promise<string | undefined> {
    if (this.#isDisabled) return undefined;
    const { engine, index } = this.#options;
    const response = await engine.send({ method: 'GET', path: this.#path(partition), signal });
    if (response.status === 404) {
      this.#isMissing ||= response.text.includes('index_not_found');
      return undefined;
    }
    if (this.#disableIfRejected(response)) return undefined;
    const document = requireJson(response, `read the index ${index}`) as { _source?: { history?: unknown } };
    const history = document['_source']?.history;
    return typeof history === 'string' ? history : undefined;
  }

  async write(
    partition: TopicPartition,
    { text, version }: StoredHistory,
    signal: AbortSignal,
  ): Promise<void> {
    const { engine, index } = this.#options;
    if (this.#isMissing && !this.#isDisabled) {
      const path = `/${encodeURIComponent(index)}`;
      const created = await engine.send({ method: 'PUT', path, body: INDEX_DEFINITION, signal });
      if (!created.text.includes('resource_already_exists')) this.#disableIfRejected(created);
      this.#isMissing = false;
    }
    if (this.#isDisabled) return;
    const path = `${this.#path(partition)}?version=${version}&version_type=external_gte`;
    const body = JSON.stringify({ history: text });
    const response = await engine.send({ method: 'PUT', path, body, signal });
    if (response.status !== 409) this.#disableIfRejected(response);
  }

  #path({ topic, partition }: TopicPartition): string {
    const { index, connector } = this.#options;
    return `/${encodeURIComponent(index)}/_doc/${encodeURIComponent(`${connector}+${topic}+${partition}`)}`;
  }

  #disableIfRejected({ status, text }: HttpResponse): boolean {
    if (status < 300 || this.#isDisabled) return this.#isDisabled;
    this.#isDisabled = true;
    const { logger, index } = this.#options;
    const reason = `Cannot use the index ${index} ("offsets.index"): ${status} ${text.slice(0, 300)}`;
    logger.warn(
      { event: 'sink.history_disabled', reason },
      'the destination cannot store the history, so a rewound log can go unnoticed',
    );
    return true;
  }
}
