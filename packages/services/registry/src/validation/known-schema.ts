// The lookups that validation makes in the registry's state.
//
// Invariant: a lookup stays in one context. Ids in different contexts are unrelated.

import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import type { SchemaId } from '@moldau/schemas/client/wire-format';
import { InvalidSchemaError, type SchemaType } from '@moldau/schemas/language';
import type { StoredSchema, SubjectVersion } from '../state/model.ts';
import { resolveSource } from '../state/references.ts';
import { isLive, type RegistryState } from '../state/registry-state.ts';
import { qualify } from '../state/subject-name.ts';

/** A registered schema. Its methods take subjects without a context. */
export class KnownSchema {
  /** The same object until the schema's record is replaced or deleted. Caches use it as their key. */
  readonly identity: StoredSchema;
  readonly #state: RegistryState;
  readonly #versions: readonly SubjectVersion[];

  /** Returns undefined if no version in the context has the id or GUID. */
  static find(state: RegistryState, schemaId: SchemaId, context: string): KnownSchema | undefined {
    const versions =
      typeof schemaId === 'number'
        ? state.versionsWithId(context, schemaId)
        : state.versionsWithGuid(schemaId).filter(({ schema }) => schema.context === context);
    return versions.length === 0 ? undefined : new KnownSchema(state, versions);
  }

  /** Returns undefined if the subject has no live version. */
  static findLatest(state: RegistryState, subject: string, context: string): KnownSchema | undefined {
    const latest = state.versions(followAlias(state, subject, context)).findLast(isLive);
    return latest && new KnownSchema(state, [latest]);
  }

  private constructor(state: RegistryState, versions: readonly SubjectVersion[]) {
    this.identity = versions[0]!.schema;
    this.#state = state;
    this.#versions = versions;
  }

  get id(): number {
    return this.#versions[0]!.id;
  }

  get type(): SchemaType {
    return this.identity.type;
  }

  /** Returns `deleted` if all versions of the subject that have this schema are soft-deleted. */
  statusIn(subject: string): 'active' | 'deleted' | 'absent' {
    const target = followAlias(this.#state, subject, this.identity.context);
    const versions = this.#versions.filter((version) => version.subject === target);
    if (versions.length === 0) return 'absent';
    return versions.some(isLive) ? 'active' : 'deleted';
  }

  hasSubjectWithPrefix(prefix: string): boolean {
    const qualified = qualify(prefix, this.identity.context);
    return this.#versions.some(({ subject }) => subject.startsWith(qualified));
  }

  /** @throws InvalidSchemaError if a reference cannot be resolved */
  source(): TypedSource {
    try {
      return resolveSource(this.#state, this.identity, this.identity.context);
    } catch (cause) {
      throw new InvalidSchemaError((cause as Error).message, { cause });
    }
  }
}

function followAlias(state: RegistryState, subject: string, context: string): string {
  const name = qualify(subject, context);
  return qualify(state.config(name)?.alias || name, context);
}
