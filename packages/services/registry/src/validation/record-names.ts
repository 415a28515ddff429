// Caches the record names of schemas, for the record name strategies. The analyzer parses the schemas in its
// worker thread.
//
// Invariant: a schema is analyzed once. Its entry lives no longer than the schema in the registry.

import type { SchemaAnalyzer } from '@moldau/schemas/analyzer/analyzer';
import { InvalidSchemaError } from '@moldau/schemas/language';
import type { KnownSchema } from './known-schema.ts';

/** Full names by their message indexes, such as "1,0". The name of an Avro or JSON schema has the key "0". */
type NamesByIndexes = ReadonlyMap<string, string>;

export class RecordNames {
  readonly #analyzer: SchemaAnalyzer;
  readonly #names = new WeakMap<object, NamesByIndexes>();
  readonly #loading = new WeakMap<object, Promise<void>>();

  constructor(analyzer: SchemaAnalyzer) {
    this.#analyzer = analyzer;
  }

  /** Returns undefined until `load` has resolved for the schema. */
  get({ identity }: KnownSchema): NamesByIndexes | undefined {
    return this.#names.get(identity);
  }

  /** @throws AnalyzerBusyError */
  load(schema: KnownSchema, owner: string): Promise<void> {
    const { identity } = schema;
    if (this.#names.has(identity)) return Promise.resolve();
    const loading =
      this.#loading.get(identity) ??
      this.#analyze(schema, owner).finally(() => this.#loading.delete(identity));
    this.#loading.set(identity, loading);
    return loading;
  }

  async #analyze(schema: KnownSchema, owner: string): Promise<void> {
    let names: readonly string[] = [];
    try {
      names = (await this.#analyzer.analyze(schema.source(), { isNew: false }, owner)).recordNames;
    } catch (error) {
      if (!(error instanceof InvalidSchemaError)) throw error;
    }
    this.#names.set(schema.identity, byIndexes(names));
  }
}

/** @param names in the order of declaration, with each message before its nested messages */
function byIndexes(names: readonly string[]): NamesByIndexes {
  const result = new Map<string, string>();
  const file = { path: '', children: 0 };
  const parents = new Map<string, typeof file>();
  for (const name of names) {
    const parent = parents.get(name.slice(0, Math.max(0, name.lastIndexOf('.')))) ?? file;
    const path = `${parent.path}${parent.children++}`;
    parents.set(name, { path: `${path},`, children: 0 });
    result.set(path, name);
  }
  return result;
}
