// The decisions that involve the text of a schema: lookup, registration, import and the compatibility check.
// They read the state and return records. They do not write.
//
// Invariants:
// - A new id is higher than every id that its context has ever had.
// - Only an import can bring back an id that was deleted permanently.
// - A GUID that the registry assigns belongs to no other schema.
// - While an id or a version exists, its content does not change.

import { hash } from 'node:crypto';
import { MAX_INT32 } from '@moldau/protocol';
import type { SchemaAnalysis } from '@moldau/schemas/analyzer/analyzer';
import type { SchemaType } from '@moldau/schemas/language';
import type { Update } from '../log/schema-log.ts';
import type { CachedAnalyzer } from './cached-analyzer.ts';
import { findViolations, versionsToCompare } from './compatibility.ts';
import {
  type Contract,
  contractMatcher,
  findReservedViolations,
  isSameValue,
  mergeContract,
  namedVersion,
} from './data-contract.ts';
import { guidOf } from './guid.ts';
import type { IdFloor } from './id-floor.ts';
import {
  fingerprintOf,
  formatUuid,
  isEmpty,
  type Reference,
  type SchemaContent,
  type StoredSchema,
  type SubjectVersion,
} from './model.ts';
import { contextRecord, versionRecord } from './records.ts';
import { invalidReference, resolveSource } from './references.ts';
import { RegistryError, schemaNotFound, subjectNotFound } from './registry-error.ts';
import { isLive, type RegistryState } from './registry-state.ts';
import { type Probe, SchemaMatcher, sortByName } from './schema-matcher.ts';
import { checkWritable } from './scope-changes.ts';
import { checkSubject, contextOf, DEFAULT_CONTEXT, qualify } from './subject-name.ts';

const MAX_VERSIONS_PER_SUBJECT = 10_000;

export interface SchemaRequest extends Contract {
  readonly subject: string;
  readonly type: SchemaType;
  /** Undefined stands for the text, the type and the references of the latest version. */
  readonly text: string | undefined;
  /** The version -1 stands for the latest version. */
  readonly references: readonly Reference[];
  readonly id: number | undefined;
  readonly version: number | undefined;
  readonly guid: string | undefined;
  readonly normalize: boolean;
  /** True to copy the inline tags of the latest version into the text. */
  readonly propagatesTags: boolean;
  /** Identifies the client, for the analyzer's fair queue. */
  readonly owner: string;
}

export class Registration {
  readonly #state: RegistryState;
  readonly #analyzer: CachedAnalyzer;
  readonly #matcher: SchemaMatcher;
  readonly #ids: IdFloor;

  constructor(state: RegistryState, analyzer: CachedAnalyzer, ids: IdFloor) {
    this.#ids = ids;
    this.#state = state;
    this.#analyzer = analyzer;
    this.#matcher = new SchemaMatcher(state, analyzer);
  }

  /** Returns the version of the subject that has the schema. */
  async lookUp(request: SchemaRequest, includeDeleted: boolean): Promise<SubjectVersion> {
    const all = [...this.#state.versions(request.subject)];
    const live = all.filter(isLive);
    if ((includeDeleted ? all : live).length === 0) throw subjectNotFound(request.subject);
    const probe = this.#toProbe(request);
    const found =
      (await this.#findVersion(request, probe, live)) ??
      (includeDeleted ? await this.#findVersion(request, probe, all) : undefined);
    if (found === undefined) throw schemaNotFound();
    return found;
  }

  /** Returns the violations against `version`, or against the versions that a registration would check. */
  async check(request: SchemaRequest, version: SubjectVersion | undefined): Promise<string[]> {
    const probe = this.#toProbe(request);
    await this.#analyzeNew(request, probe);
    return this.#findViolations(request, probe, version);
  }

  /** Returns no records if the subject already has the schema. */
  async register(request: SchemaRequest, now: number): Promise<Update<SubjectVersion>> {
    const { subject, id, version } = request;
    checkSubject(subject);
    const requested = this.#toProbe(request);
    const mode = this.#state.effectiveMode(subject);
    if (mode === 'IMPORT' && id !== undefined) return this.#import(request, requested, id, now);

    const probe = request.propagatesTags ? await this.#withInheritedTags(subject, requested) : requested;
    const live = this.#state.liveVersions(subject);
    const existing =
      (await this.#findVersion(request, probe, live)) ??
      (probe.text === requested.text ? undefined : await this.#findVersion(request, requested, live));
    if (existing !== undefined && (id ?? existing.id) === existing.id)
      return { records: [], result: existing };
    checkWritable(this.#state, subject);
    if (mode === 'IMPORT')
      throw notPermitted(`Subject ${subject} is in import mode. Send an id, or set the mode to READWRITE.`);
    if (id !== undefined)
      throw notPermitted(`Subject ${subject} is not in import mode. Omit the id, or set the mode to IMPORT.`);
    const nextVersion = this.#nextVersion(subject);
    if ((version ?? nextVersion) !== nextVersion)
      throw new RegistryError(
        'INVALID_SCHEMA',
        `The request is for version ${version}, but the next version of subject '${subject}' is ${nextVersion}.`,
      );

    const schema = await this.#toNewSchema(request, probe);
    const violations = await this.#findViolations(request, probe, undefined);
    if (violations.length > 0) {
      const level = this.#state.effectiveConfig(subject).compatibilityLevel;
      throw new RegistryError(
        'INCOMPATIBLE_SCHEMA',
        `Schema being registered is incompatible with an earlier schema for subject "${subject}" (compatibility level ${level}). ${violations.join(' ')}`,
      );
    }
    const same = await this.#matcher.findInContext(probe, schema);
    const content = same ?? { id: this.#nextId(probe.context), schema };
    return this.#add({ ...content, subject, version: nextVersion, deleted: false, ts: now });
  }

  /**
   * Adds a schema under the id that it had before the registry lost it. If a registration would add no
   * version, this one is soft-deleted. Its records are then readable, and the subject's rules still hold.
   */
  async restoreId(request: SchemaRequest, now: number): Promise<Update<SubjectVersion>> {
    const { subject, id } = request;
    checkSubject(subject);
    checkWritable(this.#state, subject);
    if (id === undefined) throw new RegistryError('BAD_REQUEST', 'Send the lost id in the "id" property.');
    const probe = this.#toProbe(request);
    const { context } = probe;
    if (this.#state.versionsWithId(context, id).length > 0) throw notPermitted(`The id ${id} is not lost.`);
    if (!this.#ids.mayBeLost(context, id))
      throw notPermitted(`The id ${id} can have been deleted, or is too high. Import the schema instead.`);
    const schema = await this.#toNewSchema(request, probe);
    const deleted =
      (await this.#findVersion(request, probe, this.#state.liveVersions(subject))) !== undefined ||
      (await this.#findViolations(request, probe, undefined)).length > 0;
    return this.#add({ subject, version: this.#nextVersion(subject), id, schema, deleted, ts: now });
  }

  /** An import keeps the text as it is, and applies neither the compatibility level nor the config. */
  async #import(
    request: SchemaRequest,
    probe: Probe,
    id: number,
    now: number,
  ): Promise<Update<SubjectVersion>> {
    const { subject } = request;
    const { normalized } = await this.#matcher.analyze(probe, false);
    const metadata = isEmpty(request.metadata) ? undefined : request.metadata;
    const ruleSet = isEmpty(request.ruleSet) ? undefined : request.ruleSet;
    const text = request.normalize ? normalized : probe.text;
    let schema = this.#toStored({ ...probe, text, metadata, ruleSet }, probe.context, true);

    const holder = this.#state.versionsWithId(probe.context, id)[0];
    if (holder !== undefined) {
      const isSame =
        isSameValue(holder.schema.metadata, metadata) &&
        isSameValue(holder.schema.ruleSet, ruleSet) &&
        (await this.#matcher.find({ ...probe, normalize: true }, [holder])) !== undefined;
      if (!isSame)
        throw notPermitted(
          `Overwrite new schema with id ${id} is not permitted. The id belongs to a different schema. Import into another context, or delete that schema permanently.`,
        );
      ({ schema } = holder);
    } else if (request.guid !== undefined) {
      // A schema that was copied to another context keeps its GUID.
      const differs = (other: StoredSchema): boolean =>
        other.fingerprint !== fingerprintOf(schema, other.context);
      if (this.#state.versionsWithGuid(request.guid).some((other) => differs(other.schema)))
        throw notPermitted(`The GUID ${request.guid} belongs to a different schema.`);
      schema = { ...schema, guid: request.guid };
    }

    const current =
      request.version === undefined
        ? this.#state.liveVersions(subject).findLast((entry) => entry.id === id)
        : this.#state.version(subject, request.version);
    if (current !== undefined && current.id !== id)
      throw new RegistryError(
        'ID_DOES_NOT_MATCH',
        `Version ${current.version} of subject '${subject}' has the id ${current.id}, not ${id}. Delete the version permanently to replace it.`,
      );
    if (current !== undefined && isLive(current)) return { records: [], result: current };
    const version = request.version ?? this.#nextVersion(subject);
    return this.#add({ subject, version, id, schema, deleted: false, ts: now });
  }

  #add(entry: SubjectVersion): Update<SubjectVersion> {
    if (entry.version > MAX_INT32 || this.#state.versions(entry.subject).length >= MAX_VERSIONS_PER_SUBJECT)
      throw notPermitted(
        `Subject '${entry.subject}' has reached the limit of ${MAX_VERSIONS_PER_SUBJECT} versions or the highest version number. Delete versions permanently.`,
      );
    const { context } = entry.schema;
    const needsContext = context !== DEFAULT_CONTEXT && !this.#state.hasContextRecord(context);
    return {
      records: [...(needsContext ? [contextRecord(context)] : []), versionRecord(entry)],
      result: entry,
    };
  }

  async #withInheritedTags(subject: string, probe: Probe): Promise<Probe> {
    const latest = this.#state.versions(subject).findLast(isLive)?.schema;
    if (latest?.type !== probe.type) return probe;
    const previous = resolveSource(this.#state, latest, latest.context);
    const next = resolveSource(this.#state, probe, probe.context);
    return { ...probe, text: await this.#analyzer.propagateTags(previous, next, probe.owner) };
  }

  async #findVersion(
    request: SchemaRequest,
    probe: Probe,
    versions: readonly SubjectVersion[],
  ): Promise<SubjectVersion | undefined> {
    const demanded = request.version ?? namedVersion(request.metadata);
    const hasContract = contractMatcher(this.#state.effectiveConfig(request.subject), request);
    const hasVersion = ({ version, schema }: SubjectVersion): boolean =>
      demanded === undefined || demanded === version || demanded === namedVersion(schema.metadata);
    // A request without a text is about the latest version only.
    const candidates = (request.text === undefined ? versions.slice(-1) : versions).filter((entry) =>
      hasContract(entry.schema),
    );
    // Metadata that names the next version asks for it. Any other number was copied from an older version.
    const isCopied =
      request.version === undefined &&
      demanded !== undefined &&
      demanded !== this.#nextVersion(request.subject);
    return (
      (await this.#matcher.find(probe, candidates.filter(hasVersion))) ??
      (isCopied ? await this.#matcher.find(probe, candidates) : undefined)
    );
  }

  #analyzeNew({ subject }: SchemaRequest, probe: Probe): Promise<SchemaAnalysis> {
    return this.#matcher.analyze(probe, this.#state.effectiveConfig(subject).validateNewSchemas ?? true);
  }

  async #findViolations(
    request: SchemaRequest,
    probe: Probe,
    version: SubjectVersion | undefined,
  ): Promise<string[]> {
    const state = this.#state;
    const config = state.effectiveConfig(request.subject);
    const live = version === undefined ? state.liveVersions(request.subject) : [version];
    const { metadata } = this.#contractFor(request);
    const versions = versionsToCompare(live, config, metadata);
    if (config.validateFields === true) {
      const { fieldNames } = await this.#analyzeNew(request, probe);
      const reserved = findReservedViolations(fieldNames, metadata, versions[0]?.schema.metadata);
      if (reserved.length > 0) return reserved;
    }
    const next = resolveSource(state, probe, probe.context);
    return findViolations({ state, analyzer: this.#analyzer }, next, versions, config, probe.owner);
  }

  async #toNewSchema(request: SchemaRequest, probe: Probe): Promise<StoredSchema> {
    for (const reference of probe.references) {
      if (this.#state.version(qualify(reference.subject, probe.context), reference.version)?.deleted)
        throw invalidReference(reference, 'is soft-deleted. Refer to a version that is not deleted');
    }
    const { canonical, normalized } = await this.#analyzeNew(request, probe);
    const content = probe.normalize
      ? { ...probe, text: normalized, references: sortByName(probe.references) }
      : { ...probe, text: canonical };
    return this.#toStored({ ...content, ...this.#contractFor(request) }, probe.context, false);
  }

  #toStored(content: SchemaContent, context: string, isForeign: boolean): StoredSchema {
    const { type, text, references, metadata, ruleSet } = content;
    const fingerprint = fingerprintOf(content, context);
    const isTaken = (guid: string): boolean =>
      this.#state.versionsWithGuid(guid).some(({ schema }) => schema.fingerprint !== fingerprint);
    let guid = guidOf(content);
    if (isTaken(guid)) guid = fingerprint;
    // An import can choose any GUID, including the fingerprint of a future schema.
    while (isTaken(guid)) guid = formatUuid(hash('sha256', guid));
    return { type, text, references, metadata, ruleSet, context, fingerprint, guid, isForeign };
  }

  #contractFor({ subject, metadata, ruleSet }: SchemaRequest): Contract {
    const previous = this.#state.versions(subject).findLast(isLive)?.schema;
    const specific = { metadata: metadata ?? previous?.metadata, ruleSet: ruleSet ?? previous?.ruleSet };
    return mergeContract(this.#state.effectiveConfig(subject), specific, this.#nextVersion(subject));
  }

  #toProbe({ subject, type, text, references, owner, ...request }: SchemaRequest): Probe {
    const context = contextOf(subject);
    const normalize = request.normalize || this.#state.effectiveConfig(subject).normalize === true;
    if (text === undefined) {
      const latest = this.#state.versions(subject).findLast(isLive)?.schema;
      if (latest === undefined || (request.metadata ?? request.ruleSet) === undefined)
        throw new RegistryError('INVALID_SCHEMA', 'Empty schema. Send the text in the "schema" property.');
      return {
        type: latest.type,
        text: latest.text,
        references: latest.references,
        context,
        normalize,
        owner,
      };
    }
    const pin = (reference: Reference): Reference => {
      if (reference.version !== -1) return reference;
      const latest = this.#state.versions(qualify(reference.subject, context)).findLast(isLive);
      return { ...reference, version: latest?.version ?? -1 };
    };
    return { type, text, references: references.map(pin), context, normalize, owner };
  }

  #nextVersion(subject: string): number {
    return (this.#state.versions(subject).at(-1)?.version ?? 0) + 1;
  }

  #nextId(context: string): number {
    const id = this.#ids.highestId(context) + 1;
    if (id > MAX_INT32)
      throw notPermitted(`Context '${context}' has used the highest id. Use another context.`);
    return id;
  }
}

const notPermitted = (message: string): RegistryError =>
  new RegistryError('OPERATION_NOT_PERMITTED', message);
