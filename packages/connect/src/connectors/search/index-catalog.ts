// Creates the resources that documents need in the search engine: the connector's template, indexes, data
// streams and mappings.
// Invariants: nothing is created before the first record, because the search engine can be unavailable at
// startup. Mappings are never cached, because other writers and rollovers change them.

import { ConnectorFailure, RecordError, RetriableError } from '../../connector.ts';
import type { MappingNode } from './index-mapping.ts';
import { requireJson, type SearchEngine } from './search-engine.ts';

export interface CatalogOptions {
  readonly connector: string;
  readonly engine: SearchEngine;
  /** An index template as JSON text. */
  readonly template: string | undefined;
  /**
   * The kind of resource to create for a name that does not exist. With `nothing`, the task fails instead.
   */
  readonly creates: 'index' | 'stream' | 'nothing';
}

export class IndexCatalog {
  readonly #options: CatalogOptions;
  #templateStored = false;

  constructor(options: CatalogOptions) {
    this.#options = options;
  }

  /**
   * Returns the mapping of an index, and creates the index if it is missing. For an alias or a data stream it
   * returns the mapping of the newest index.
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
    if (response.status === 404 && response.text.includes('index_not_found')) {
      if (creates === 'nothing')
        throw new ConnectorFailure(`${index} does not exist. Create it, or check "external.resource.usage".`);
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

  /** Returns false if the search engine rejects the fields, or the user may not map fields. */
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
      // Some field names crash the mapping parser.
      if (error instanceof RetriableError && / responded with 500: /.test(error.message)) return false;
      throw error;
    }
  }

  async #create(name: string): Promise<void> {
    const { engine, creates } = this.#options;
    const path = `${creates === 'stream' ? '/_data_stream' : ''}/${encodeURIComponent(name)}`;
    let response = await engine.send({ method: 'PUT', path });
    if (creates === 'stream' && /no matching (?:index )?template/.test(response.text)) {
      await this.#putTemplate(
        `moldau-${name}`,
        JSON.stringify({ index_patterns: [name], data_stream: {}, priority: 1 }),
      );
      response = await engine.send({ method: 'PUT', path });
    }
    const { status, text } = response;
    if (status < 300 || text.includes('resource_already_exists')) return;
    const message = `Cannot create ${name}: the search engine responded with ${status}: ${text.slice(0, 300)}`;
    if (text.includes('invalid_index_name')) throw new RecordError(message);
    throw text.includes('shards open') ? new RetriableError(message) : new ConnectorFailure(message);
  }

  async #putTemplate(name: string, body: string): Promise<void> {
    const path = `/_index_template/${encodeURIComponent(name.toLowerCase())}`;
    const { status, text } = await this.#options.engine.send({ method: 'PUT', path, body });
    if (status >= 300)
      throw new ConnectorFailure(
        `The search engine rejected the index template ${name} ("template.file") with ${status}: ${text.slice(0, 300)}`,
      );
  }
}
