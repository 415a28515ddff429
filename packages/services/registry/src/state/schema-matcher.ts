// Decides whether the schema in a request equals a stored schema.
//
// The texts are equal if they are identical, or if the stored text is the request's canonical text. The
// normalized texts are compared as well if the request asks for normalization, or if another registry wrote
// the stored text.
//
// Invariant: an identical text is found without the analyzer, and each stored schema is analyzed once.

import { hash } from 'node:crypto';
import type { SchemaAnalysis } from '@moldau/schemas/analyzer/analyzer';
import { InvalidSchemaError } from '@moldau/schemas/language';
import type { CachedAnalyzer } from './cached-analyzer.ts';
import { isSameValue } from './data-contract.ts';
import { referencesKey, type SchemaContent, type StoredSchema, type SubjectVersion } from './model.ts';
import { resolveSource } from './references.ts';
import { RegistryError } from './registry-error.ts';
import type { RegistryState } from './registry-state.ts';

/** How many similar schemas of other subjects a registration analyzes before it assigns a new id. */
const MAX_SIMILAR_SCHEMAS = 32;

/** A schema from a request. */
export interface Probe extends Pick<SchemaContent, 'type' | 'text' | 'references'> {
  readonly context: string;
  readonly normalize: boolean;
  /** Identifies the client, for the analyzer's fair queue. */
  readonly owner: string;
}

export class SchemaMatcher {
  readonly #state: RegistryState;
  readonly #analyzer: CachedAnalyzer;
  /** The hash of the normalized text, or the empty string if the analyzer rejects the schema. */
  readonly #digests = new WeakMap<StoredSchema, string>();

  constructor(state: RegistryState, analyzer: CachedAnalyzer) {
    this.#state = state;
    this.#analyzer = analyzer;
  }

  analyze(probe: Probe, isNew: boolean): Promise<SchemaAnalysis> {
    return this.#analyzer.analyze(resolveSource(this.#state, probe, probe.context), { isNew }, probe.owner);
  }

  /** Returns the last of `candidates` that equals the probe. Metadata and rule sets are not compared. */
  async find(probe: Probe, candidates: readonly SubjectVersion[]): Promise<SubjectVersion | undefined> {
    const sameReferences = referencesKey(probe.references, probe.context);
    const sameReferenceSet = referenceSetKey(probe);
    const comparable = candidates.filter(
      ({ schema }) => schema.type === probe.type && referenceSetKey(schema) === sameReferenceSet,
    );
    if (comparable.length === 0) return undefined;
    const withText = (text: string): SubjectVersion | undefined =>
      comparable.findLast(
        ({ schema }) =>
          schema.text === text && referencesKey(schema.references, schema.context) === sameReferences,
      );
    const identical = withText(probe.text);
    if (identical !== undefined) return identical;
    const { canonical, normalized } = await this.analyze(probe, false);
    const exact = withText(probe.normalize ? normalized : canonical);
    if (exact !== undefined) return exact;
    const digest = hash('sha256', normalized, 'base64');
    for (const entry of comparable.reverse()) {
      if (!probe.normalize && !entry.schema.isForeign) continue;
      if ((this.#digests.get(entry.schema) ?? (await this.#digest(entry.schema, probe.owner))) === digest)
        return entry;
    }
    return undefined;
  }

  /** Returns a version of any subject in the context that has the content of `schema`. */
  async findInContext(probe: Probe, schema: StoredSchema): Promise<SubjectVersion | undefined> {
    const inContext = (entry: SubjectVersion): boolean => entry.schema.context === schema.context;
    const identical = this.#state
      .versionsWithGuid(schema.fingerprint)
      .find((entry) => inContext(entry) && entry.schema.fingerprint === schema.fingerprint);
    if (identical !== undefined) return identical;
    const similar = (await this.#state.foreign.findSimilar([probe.text, schema.text])).filter(
      (entry) =>
        inContext(entry) &&
        isSameValue(entry.schema.metadata, schema.metadata) &&
        isSameValue(entry.schema.ruleSet, schema.ruleSet),
    );
    const onePerId = new Map(similar.map((entry) => [entry.id, entry]));
    return this.find(probe, [...onePerId.values()].slice(-MAX_SIMILAR_SCHEMAS));
  }

  async #digest(schema: StoredSchema, owner: string): Promise<string> {
    let digest = '';
    try {
      const { normalized } = await this.analyze({ ...schema, normalize: true, owner }, false);
      digest = hash('sha256', normalized, 'base64');
    } catch (error) {
      // A missing reference can be imported later.
      if (error instanceof RegistryError) return '';
      if (!(error instanceof InvalidSchemaError)) throw error;
    }
    this.#digests.set(schema, digest);
    return digest;
  }
}

const referenceSetKey = ({ references, context }: Pick<Probe, 'references' | 'context'>): string =>
  references.length === 0 ? '' : referencesKey(sortByName(references), context);

export const sortByName = <T extends { readonly name: string }>(items: readonly T[]): T[] =>
  items.toSorted((a, b) => (a.name < b.name ? -1 : 1));
