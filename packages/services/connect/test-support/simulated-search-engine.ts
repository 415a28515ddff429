// A model of the part of Elasticsearch that the search sink uses for events and keys: indexes, mappings,
// aliases, versions, bulk requests and the search of an erasure. It does not index values, so it accepts any
// document.
//
// Invariants:
// - It passes search-contract.ts, as Elasticsearch and OpenSearch do.
// - A request that it does not model throws.

import assert from 'node:assert/strict';
import type { MappingNode } from '../src/connectors/search/index-mapping.ts';

export interface SearchResponse {
  readonly status: number;
  readonly body: object;
}

interface StoredDocument {
  /** Undefined after a delete, whose version is remembered. */
  readonly source: object | undefined;
  readonly version: bigint;
  readonly sequence: number;
}

interface Index {
  readonly name: string;
  readonly uuid: string;
  readonly aliases: Set<string>;
  readonly documents: Map<string, StoredDocument>;
  mappings: MappingNode;
}

/** The parameters of a write, from a URL or from the first line of a bulk item. */
type Conditions = Readonly<Partial<Record<string, string>>>;

interface AliasAction {
  readonly add?: { readonly index: string; readonly alias: string };
  readonly remove?: { readonly index: string; readonly aliases: readonly string[] };
}

interface SearchRequest {
  readonly size: number;
  readonly query?: Query;
}

interface Query {
  readonly bool?: Partial<Record<'should' | 'filter' | 'must_not', readonly Query[]>>;
  readonly term?: Readonly<Record<string, string>>;
  readonly range?: Readonly<Record<string, { readonly lte: number }>>;
  readonly exists?: { readonly field: string };
}

const ACKNOWLEDGED: SearchResponse = { status: 200, body: { acknowledged: true } };

export class SimulatedSearchEngine {
  readonly #indexes = new Map<string, Index>();
  #sequence = 0;

  /** Returns the documents of an index by id. */
  documents(name: string): Record<string, object> {
    const entries = [...(this.#find(name)?.documents ?? [])];
    return Object.fromEntries(entries.flatMap(([id, { source }]) => (source ? [[id, source]] : [])));
  }

  handle(method: string, target: string, text = ''): SearchResponse {
    const { pathname, searchParams } = new URL(target, 'http://search');
    const [name = '', api = '', id = ''] = pathname.slice(1).split('/').map(decodeURIComponent);
    if (name === '') return { status: 200, body: { version: { number: '8.19.0' } } };
    if (name === '_bulk') return this.#bulk(text);
    const body = JSON.parse(text || '{}') as { mappings?: MappingNode; actions?: AliasAction[] };
    if (name === '_aliases') return this.#changeAliases(body.actions!);
    const route = `${method} /${api}`;
    const conditions = Object.fromEntries(searchParams);
    const index = route === 'GET /' && name.includes('*') ? this.#match(name).at(-1) : this.#find(name);
    if (searchParams.has('ignore_unavailable') || index !== undefined) {
      if (route === 'POST /_refresh') return ACKNOWLEDGED;
      if (route === 'POST /_search') return search(this.#match(name), body as SearchRequest);
    }
    if (route === 'PUT /_doc') return this.#write(index ?? this.#create(name), id, body, conditions);
    if (route === 'PUT /') {
      if (index !== undefined) return failure(400, 'resource_already_exists_exception');
      this.#create(name).mappings = body.mappings ?? {};
      return ACKNOWLEDGED;
    }
    if (index === undefined)
      return searchParams.has('ignore_unavailable')
        ? { status: 200, body: {} }
        : failure(404, 'index_not_found_exception');
    const describe = (description: object) => ({ status: 200, body: { [index.name]: description } });
    switch (route) {
      case 'GET /':
        return describe({ mappings: index.mappings, settings: { 'index.uuid': index.uuid } });
      case 'GET /_mapping':
        return describe({ mappings: index.mappings });
      case 'GET /_alias':
        return describe({ aliases: Object.fromEntries([...index.aliases].map((alias) => [alias, {}])) });
      case 'GET /_settings':
        return { status: 200, body: {} };
      case 'GET /_doc':
        return readDocument(index.documents.get(id));
      case 'PUT /_mapping':
        return changeMapping(index, body as MappingNode);
      case 'DELETE /':
        this.#indexes.delete(index.name);
        return ACKNOWLEDGED;
      default:
        return assert.fail(`the simulated search engine lacks ${method} ${target}`);
    }
  }

  #find(name: string): Index | undefined {
    return this.#indexes.get(name) ?? this.#indexes.values().find(({ aliases }) => aliases.has(name));
  }

  #match(patterns: string): Index[] {
    const names = new RegExp(
      `^(?:${patterns.replaceAll('.', '\\.').replaceAll('*', '.*').replaceAll(',', '|')})$`,
    );
    return [...this.#indexes.values()].filter(({ name }) => names.test(name));
  }

  #create(name: string): Index {
    const uuid = `uuid-${this.#sequence++}`;
    const index: Index = { name, uuid, aliases: new Set(), documents: new Map(), mappings: {} };
    this.#indexes.set(name, index);
    return index;
  }

  #changeAliases(actions: readonly AliasAction[]): SearchResponse {
    for (const { add, remove } of actions) {
      const index = this.#indexes.get((add ?? remove)!.index);
      if (index === undefined) return failure(404, 'index_not_found_exception');
      if (add !== undefined) index.aliases.add(add.alias);
      for (const alias of remove?.aliases ?? []) index.aliases.delete(alias);
    }
    return ACKNOWLEDGED;
  }

  #bulk(text: string): SearchResponse {
    const lines = text.trimEnd().split('\n');
    const actions: { type: string; conditions: Conditions; source: object | undefined }[] = [];
    for (let position = 0; position < lines.length;) {
      const header = JSON.parse(lines[position++]!, keepDigits) as Record<string, Conditions>;
      const [type, conditions] = Object.entries(header)[0]!;
      const source = type === 'delete' ? undefined : (JSON.parse(lines[position++]!) as object);
      actions.push({ type, conditions, source });
    }
    const requiredAliases = new Set(
      actions.flatMap(({ conditions }) => (conditions['require_alias'] ? conditions['_index']! : [])),
    );
    const items = actions.map(({ type, conditions, source }) => {
      const name = conditions['_index']!;
      const id = conditions['_id'] ?? `generated-${this.#sequence}`;
      const index = this.#find(name);
      let response: SearchResponse;
      if (requiredAliases.has(name) && index?.aliases.has(name) !== true)
        response = failure(404, 'index_not_found_exception');
      else if (type === 'update') {
        assert.equal(id, name, 'the simulated search engine updates only the missing document of an alias');
        response = failure(404, 'document_missing_exception');
      } else response = this.#write(index ?? this.#create(name), id, source, conditions);
      return { [type]: { status: response.status, ...response.body } };
    });
    return { status: 200, body: { items } };
  }

  #write(index: Index, id: string, source: object | undefined, conditions: Conditions): SearchResponse {
    const stored = index.documents.get(id);
    const exists = stored?.source !== undefined;
    const { version: external, op_type: operation, if_seq_no: sequence } = conditions;
    const current = stored?.version ?? 0n;
    const version = external === undefined ? current + 1n : BigInt(external);
    const isConflict =
      version < current ||
      (operation === 'create' && exists) ||
      (sequence !== undefined && Number(sequence) !== stored?.sequence);
    if (isConflict) return failure(409, 'version_conflict_engine_exception', `current version [${current}]`);
    index.documents.set(id, { source, version, sequence: this.#sequence++ });
    if (exists) return { status: 200, body: {} };
    return { status: source === undefined ? 404 : 201, body: {} };
  }
}

/** A version can exceed the safe integers. */
function keepDigits(_key: string, value: unknown, context?: { readonly source?: string }): unknown {
  return typeof value === 'number' ? context!.source : value;
}

function failure(status: number, type: string, reason = ''): SearchResponse {
  return { status, body: { error: { type, reason } } };
}

function search(indexes: readonly Index[], { query = {}, size }: SearchRequest): SearchResponse {
  const hits = indexes.flatMap(({ name, documents, mappings: { dynamic, properties = {} } }) =>
    [...documents].flatMap(([id, { source }]) => {
      const indexed = Object.entries(source ?? {}).filter(
        ([field]) => dynamic !== 'false' || field in properties,
      );
      return source !== undefined && matches(new Map(indexed), query) ? { _index: name, _id: id } : [];
    }),
  );
  return { status: 200, body: { hits: { hits: hits.slice(0, size) } } };
}

function matches(
  fields: ReadonlyMap<string, unknown>,
  { bool = {}, term = {}, range = {}, exists }: Query,
): boolean {
  const passes = (query: Query): boolean => matches(fields, query);
  return (
    (bool.should?.some(passes) ?? true) &&
    (bool.filter?.every(passes) ?? true) &&
    bool.must_not?.some(passes) !== true &&
    (exists === undefined || fields.has(exists.field)) &&
    Object.entries(term).every(([field, value]) => fields.get(field) === value) &&
    Object.entries(range).every(([field, { lte }]) => Number(fields.get(field)) <= lte)
  );
}

function readDocument(stored: StoredDocument | undefined): SearchResponse {
  if (stored?.source === undefined) return { status: 404, body: { found: false } };
  return { status: 200, body: { _seq_no: stored.sequence, _primary_term: 1, _source: stored.source } };
}

function changeMapping(index: Index, update: MappingNode): SearchResponse {
  const merged = mergeMappings(index.mappings, update);
  if (merged === undefined) return failure(400, 'illegal_argument_exception');
  index.mappings = merged;
  return ACKNOWLEDGED;
}

/** Returns undefined if a field would change its type. */
function mergeMappings(stored: MappingNode, update: MappingNode): MappingNode | undefined {
  if ((stored.type ?? 'object') !== (update.type ?? 'object')) return undefined;
  const properties = { ...stored.properties };
  for (const [name, node] of Object.entries(update.properties ?? {})) {
    const merged = Object.hasOwn(properties, name) ? mergeMappings(properties[name]!, node) : node;
    if (merged === undefined) return undefined;
    properties[name] = merged;
  }
  return {
    ...stored,
    ...update,
    ...(update.dynamic !== undefined && { dynamic: String(update.dynamic) }),
    ...(Object.keys(properties).length > 0 && { properties }),
  };
}
