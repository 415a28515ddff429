// The registry's in-memory state: the result of applying the records of the schemas topic in order.
//
// Invariants:
// - `apply` is synchronous, never throws and never parses a schema.
// - Every readable record is applied, even beyond a limit, so that all processes have the same state. The
//   decisions enforce the limits before they write.
// - A context's highest id never decreases.
// - Compaction does not change the state that results from the records that our decisions write.

import type { Logger } from '@moldau/client';
import type { ApplyRecord, LogRecord } from '../log/schema-log.ts';
import { ForeignIndex } from './foreign-index.ts';
import { ListMap } from './list-map.ts';
import type { Config, Mode, SubjectVersion } from './model.ts';
import { decodeKey, decodeValue, encodeKey, type Key, salvageId, type Value } from './records.ts';
import { contextOf, DEFAULT_CONTEXT, isContextScope, qualify, scopeChain } from './subject-name.ts';

/** The estimated memory of an entry and its indexes, in addition to the record's text. */
const ENTRY_OVERHEAD_BYTES = 600;
/** The estimated memory of each value in parsed metadata, rule sets and references, however short it is. */
const VALUE_BYTES = 80;
/** Further skipped records are only counted, so that a topic with other data cannot flood the log. */
const MAX_LOGGED_SKIPS = 100;

export interface StateCounts {
  /** The numbers of subjects, ids and versions include soft-deleted ones. */
  readonly subjects: number;
  readonly schemas: number;
  readonly versions: number;
  /** The estimated memory of the state. */
  readonly bytes: number;
  /** Records that were malformed or had an unknown type. */
  readonly skippedRecords: number;
}

/** The config of a subject after inheritance. */
export type EffectiveConfig = Config & Required<Pick<Config, 'compatibilityLevel'>>;

interface Entry extends SubjectVersion {
  deleted: boolean;
  bytes: number;
}

interface Context {
  readonly byId: ListMap<number, Entry>;
  maxId: number;
  deletedUpTo: number;
  hasRecord: boolean;
}

export class RegistryState {
  readonly foreign = new ForeignIndex();
  readonly #logger: Pick<Logger, 'warn'>;
  /** Each list is sorted by version. */
  readonly #bySubject = new ListMap<string, Entry>();
  /** Keyed by both the GUID and the fingerprint. */
  readonly #byGuid = new ListMap<string, Entry>();
  /** Keyed by `versionKey` of the referenced version. */
  readonly #referrers = new ListMap<string, Entry>();
  readonly #contexts = new Map<string, Context>();
  readonly #configs = new Map<string, Config>();
  readonly #modes = new Map<string, Mode>();
  /** The other spellings of a key in the topic. Compaction treats each spelling as a separate key. */
  readonly #keySpellings = new ListMap<string, string>();
  /** The versions that CLEAR_SUBJECT removed, by subject. Their records are still in the topic. */
  readonly #cleared = new ListMap<string, number>();
  #sortedSubjects: readonly string[] | undefined;
  /** The lowest offset that Redpanda's next record can have had in the topic that Redpanda wrote. */
  #nextSeq = 0;
  #receiptKey: string | undefined;
  #revision = 0;
  #versions = 0;
  #bytes = 0;
  #skippedRecords = 0;

  constructor(logger: Pick<Logger, 'warn'>) {
    this.#logger = logger;
  }

  readonly apply: ApplyRecord = (record, offset) => {
    let key: Key | undefined;
    let value: Value | undefined;
    try {
      const decoded = decodeKey(record.key);
      key = decoded.key;
      if (decoded.seq !== undefined && this.#lostWriteRace(record, decoded.seq, offset))
        return this.#trackSpelling(key, record);
      if (record.value !== null) value = decodeValue(key, record.value, decoded.seq !== undefined);
    } catch (err) {
      // Records might use the id of a schema that we cannot read, such as one of a custom type.
      if (key?.type === 'SCHEMA') this.#raiseMaxId(contextOf(key.subject), salvageId(record.value ?? ''));
      if (++this.#skippedRecords <= MAX_LOGGED_SKIPS)
        this.#logger.warn(
          { event: 'registry.record_skipped', offset, key: record.key.slice(0, 200), err },
          'unreadable record in the schemas topic skipped',
        );
      return;
    }
    this.#revision++;
    this.#trackSpelling(key, record);
    if (value === undefined) this.#applyTombstone(key);
    else this.#applyValue(key, value, record.value!.length);
  };

  /** Increases with every applied record. */
  get revision(): number {
    return this.#revision;
  }

  /** See receipts.ts. Undefined until a registry with ACLs has added a version. */
  get receiptKey(): string | undefined {
    return this.#receiptKey;
  }

  /** The estimated memory of the state. */
  get bytes(): number {
    return this.#bytes + this.#contexts.size * ENTRY_OVERHEAD_BYTES;
  }

  counts(): StateCounts {
    return {
      subjects: this.#bySubject.size,
      schemas: this.#contexts.values().reduce((sum, { byId }) => sum + byId.size, 0),
      versions: this.#versions,
      bytes: this.bytes,
      skippedRecords: this.#skippedRecords,
    };
  }

  /** The sorted subjects of all contexts, including soft-deleted subjects. */
  subjects(): readonly string[] {
    return (this.#sortedSubjects ??= [...this.#bySubject.keys()].sort());
  }

  /** The sorted contexts. */
  contexts(): string[] {
    return [...new Set([DEFAULT_CONTEXT, ...this.#contexts.keys()])]
      .filter((name) => this.hasContext(name))
      .sort();
  }

  hasContext(name: string): boolean {
    const context = this.#contexts.get(name);
    return (
      name === DEFAULT_CONTEXT || (context !== undefined && (context.hasRecord || context.byId.size > 0))
    );
  }

  hasContextRecord(name: string): boolean {
    return this.#contexts.get(name)?.hasRecord ?? false;
  }

  /** All versions in ascending order, including soft-deleted ones. Copy the list before an `await`. */
  versions(subject: string): readonly SubjectVersion[] {
    return this.#bySubject.get(subject);
  }

  /** The estimated memory of the subject's versions. */
  subjectBytes(subject: string): number {
    return this.#bySubject.get(subject).reduce((sum, { bytes }) => sum + bytes, 0);
  }

  liveVersions(subject: string): SubjectVersion[] {
    return this.versions(subject).filter(isLive);
  }

  version(subject: string, version: number): SubjectVersion | undefined {
    return this.#bySubject.get(subject).findLast((entry) => entry.version === version);
  }

  versionsWithId(context: string, id: number): readonly SubjectVersion[] {
    return this.#contexts.get(context)?.byId.get(id) ?? [];
  }

  /** The versions in all contexts that have this GUID or fingerprint. */
  versionsWithGuid(guid: string): readonly SubjectVersion[] {
    return this.#byGuid.get(guid);
  }

  /** The versions that refer directly to `entry`, including soft-deleted ones. */
  referrers(entry: SubjectVersion): readonly SubjectVersion[] {
    return this.#referrers.get(versionKey(entry.subject, entry.version));
  }

  /** The highest id that the context has ever had, or 0. */
  maxId(context: string): number {
    return this.#contexts.get(context)?.maxId ?? 0;
  }

  /** No higher id of the context has been deleted permanently. */
  deletedUpTo(context: string): number {
    return this.#contexts.get(context)?.deletedUpTo ?? 0;
  }

  /** The `maxId` of each context, including deleted contexts. */
  maxIds(): Map<string, number> {
    return new Map(this.#contexts.entries().map(([name, { maxId }]) => [name, maxId]));
  }

  /** The config that is set for exactly this subject or context. */
  config(scope: string): Config | undefined {
    return this.#configs.get(scope);
  }

  /** The subjects that are aliases. */
  aliases(): string[] {
    return [...this.#configs].flatMap(([scope, { alias }]) => (alias ? scope : [])).sort();
  }

  /** Takes each property from the most specific scope that has it. An alias is not inherited. */
  effectiveConfig(scope: string): EffectiveConfig {
    const config: EffectiveConfig = { compatibilityLevel: 'BACKWARD' };
    for (const source of scopeChain(scope).reverse()) {
      delete config.alias;
      Object.assign(config, this.#configs.get(source));
    }
    return config;
  }

  /** The mode that is set for exactly this subject or context. */
  mode(scope: string): Mode | undefined {
    return this.#modes.get(scope);
  }

  effectiveMode(scope: string): Mode {
    const modes = scopeChain(scope).flatMap((source) => this.#modes.get(source) ?? []);
    return modes.includes('READONLY_OVERRIDE') ? 'READONLY_OVERRIDE' : (modes[0] ?? 'READWRITE');
  }

  /** Returns a tombstone for each spelling of the key. A spelling without one would survive compaction. */
  tombstones(key: Key): LogRecord[] {
    const ours = encodeKey(key);
    return [...this.#keySpellings.get(ours), ours].map((spelling) => ({ key: spelling, value: null }));
  }

  /** The versions that CLEAR_SUBJECT removed and that have no tombstone yet. */
  clearedVersions(subject: string): readonly number[] {
    return this.#cleared.get(subject);
  }

  /**
   * Redpanda's nodes write without a lock. Each puts the offset that it expects into the key, and a record
   * at another offset is void. MirrorMaker changes offsets, so we also accept a record whose `seq` is
   * consistent with the records before it.
   */
  #lostWriteRace(record: LogRecord, seq: number, offset: number): boolean {
    // A tombstone repeats the key of an earlier record.
    const isStale = seq !== offset && seq < this.#nextSeq;
    this.#nextSeq = isStale ? this.#nextSeq + 1 : seq + 1;
    return isStale && record.value !== null;
  }

  #trackSpelling(key: Key, record: LogRecord): void {
    if (key.type === 'NOOP' || key.type === 'CLEAR_SUBJECT') return;
    const ours = encodeKey(key);
    if (record.key === ours) return;
    const isTracked = this.#keySpellings.get(ours).includes(record.key);
    if (isTracked === (record.value !== null)) return;
    if (isTracked) this.#keySpellings.remove(ours, record.key);
    else this.#keySpellings.add(ours, record.key);
    this.#bytes += (isTracked ? -1 : 1) * (ours.length + record.key.length);
  }

  #applyValue({ subject }: Key, value: Value, bytes: number): void {
    switch (value.type) {
      case 'SCHEMA':
        return this.#addVersion(value.entry, bytes);
      case 'CONFIG':
        return this.#setScoped(this.#configs, subject, value.config);
      case 'MODE':
        return this.#setScoped(this.#modes, subject, value.mode);
      case 'CONTEXT':
        this.#context(contextOf(subject)).hasRecord = true;
        return;
      case 'DELETE_SUBJECT':
        for (const entry of this.#bySubject.get(subject))
          entry.deleted ||= entry.version <= value.upToVersion;
        return;
      case 'CLEAR_SUBJECT':
        return this.#clear(subject);
      case 'RECEIPT_KEY':
        this.#receiptKey = value.key;
        return;
      case 'NOOP':
        if (value.deletedUpTo > 0) this.#context(contextOf(subject)).deletedUpTo = value.deletedUpTo;
        return this.#raiseMaxId(contextOf(subject), value.maxId);
    }
  }

  #applyTombstone(key: Key): void {
    if (key.type === 'SCHEMA') this.#removeVersion(key.subject, key.version);
    else if (key.type === 'CONFIG') this.#setScoped(this.#configs, key.subject, undefined);
    else if (key.type === 'MODE') this.#setScoped(this.#modes, key.subject, undefined);
    else if (key.type === 'CONTEXT') {
      const context = this.#contexts.get(contextOf(key.subject));
      if (context !== undefined) context.hasRecord = false;
    }
  }

  #setScoped<T>(map: Map<string, T>, scope: string, value: T | undefined): void {
    const bytesOf = (item: T | undefined): number =>
      item === undefined
        ? 0
        : ENTRY_OVERHEAD_BYTES + scope.length + JSON.stringify(item).length + nestedBytes(item);
    this.#bytes += bytesOf(value) - bytesOf(map.get(scope));
    if (value === undefined) map.delete(scope);
    else map.set(scope, value);
  }

  #addVersion({ subject, version, id, schema, deleted, ts }: SubjectVersion, recordBytes: number): void {
    this.#removeVersion(subject, version);
    const parsedBytes =
      nestedBytes(schema.metadata) + nestedBytes(schema.ruleSet) + nestedBytes(schema.references);
    const bytes = ENTRY_OVERHEAD_BYTES + recordBytes + parsedBytes;
    const entry = { subject, version, id, schema, deleted, ts, bytes };
    const versions = this.#bySubject.get(subject);
    if (versions.length === 0) this.#sortedSubjects = undefined;
    this.#bySubject.add(subject, entry, versions.findLastIndex((other) => other.version < version) + 1);
    this.#updateIndexes('add', entry);
    this.#raiseMaxId(schema.context, id);
  }

  #removeVersion(subject: string, version: number): void {
    this.#cleared.remove(subject, version);
    const versions = this.#bySubject.get(subject);
    const entry = versions.findLast((other) => other.version <= version);
    if (entry?.version !== version) return;
    if (versions.length === 1) this.#sortedSubjects = undefined;
    this.#bySubject.remove(subject, entry);
    this.#updateIndexes('remove', entry);
  }

  #updateIndexes(action: 'add' | 'remove', entry: Entry): void {
    const { context, guid, fingerprint, references } = entry.schema;
    this.#context(context).byId[action](entry.id, entry);
    this.#byGuid[action](guid, entry);
    if (fingerprint !== guid) this.#byGuid[action](fingerprint, entry);
    for (const { subject, version } of references)
      this.#referrers[action](versionKey(qualify(subject, context), version), entry);
    this.foreign[action](entry);
    const sign = action === 'add' ? 1 : -1;
    this.#versions += sign;
    this.#bytes += sign * entry.bytes;
  }

  #clear(scope: string): void {
    const subjects = isContextScope(scope)
      ? this.subjects().filter((subject) => contextOf(subject) === contextOf(scope))
      : [scope];
    for (const subject of subjects) {
      for (const { version } of this.versions(subject).filter(({ deleted }) => deleted)) {
        this.#removeVersion(subject, version);
        this.#cleared.add(subject, version);
      }
    }
  }

  #raiseMaxId(context: string, id: number): void {
    if (id > this.maxId(context)) this.#context(context).maxId = id;
  }

  #context(name: string): Context {
    let context = this.#contexts.get(name);
    if (context === undefined)
      this.#contexts.set(
        name,
        (context = { byId: new ListMap(), maxId: 0, deletedUpTo: 0, hasRecord: false }),
      );
    return context;
  }
}

export const isLive = (entry: SubjectVersion): boolean => !entry.deleted;

/** Estimates the memory of the values inside an object or array. Their shapes limit the depth. */
function nestedBytes(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  return Object.values(value).reduce<number>((sum, item) => sum + VALUE_BYTES + nestedBytes(item), 0);
}

const versionKey = (subject: string, version: number): string => `${version} ${subject}`;
