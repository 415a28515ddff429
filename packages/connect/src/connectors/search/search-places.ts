// What has to be in a search engine before documents come: the connector's template, and data streams, each once.
//
//     template ──> PUT _index_template/moldau-NAME      stream ──> PUT _data_stream/NAME ──no template for it──> make one, and again
//
// Must stay true: it is asked for before the first documents, not at the start: the search engine may be away then.

import { ConnectorFailure, RetriableError } from '../../connector.ts';
import type { SearchEngine } from './search-engine.ts';

export interface PlacesOptions {
  /** The connector's. */
  readonly name: string;
  readonly engine: SearchEngine;
  /** JSON. */
  readonly template: string | undefined;
  readonly streams: boolean;
}

export class SearchPlaces {
  readonly #options: PlacesOptions;
  readonly #there = new Set<string>();
  #template: Promise<void> | undefined;

  constructor(options: PlacesOptions) {
    this.#options = options;
  }

  /** Resolves when documents may be sent to these indexes. */
  async prepare(indexes: Iterable<string>): Promise<void> {
    const { template, streams, name } = this.#options;
    if (template !== undefined) {
      this.#template ??= this.#putTemplate(`moldau-${name}`, template);
      await this.#template.catch((error: unknown) => {
        this.#template = undefined;
        throw error;
      });
    }
    if (!streams) return;
    for (const index of new Set(indexes)) {
      if (this.#there.has(index)) continue;
      await this.#makeStream(index);
      this.#there.add(index);
    }
  }

  async #makeStream(stream: string): Promise<void> {
    const path = `/_data_stream/${encodeURIComponent(stream)}`;
    const make = async (): Promise<string> => {
      const response = await this.#options.engine.ask({ method: 'PUT', path });
      const said = await response.text();
      return response.ok || said.includes('resource_already_exists')
        ? ''
        : `${response.status}: ${said.slice(0, 300)}`;
    };
    let refused = await make();
    if (/no matching (index )?template/.test(refused)) {
      const template = { index_patterns: [stream], data_stream: {}, priority: 1 };
      await this.#putTemplate(`moldau-${stream}`, JSON.stringify(template));
      refused = await make();
    }
    if (refused !== '')
      throw new RetriableError(`The search engine makes no data stream ${stream}: ${refused}`);
  }

  async #putTemplate(name: string, body: string): Promise<void> {
    const path = `/_index_template/${encodeURIComponent(name.toLowerCase())}`;
    const response = await this.#options.engine.ask({ method: 'PUT', path, body });
    const said = await response.text();
    if (response.status === 400)
      throw new ConnectorFailure(
        `The search engine refuses the template ("template.file"): ${said.slice(0, 300)}`,
      );
    if (!response.ok)
      throw new RetriableError(
        `The search engine answers ${response.status} to a template: ${said.slice(0, 300)}`,
      );
  }
}
