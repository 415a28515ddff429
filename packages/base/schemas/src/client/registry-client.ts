// A typed client for Confluent's schema registry API, which Moldau and other registries implement.
//
// Invariants:
// - The client caches no response. It only keeps the receipts that `restoreId` needs.
// - Every method rejects with a RegistryError if its request fails.
// - Optional parts of a response get their defaults here: `schemaType` is AVRO, and `references` is empty.

import { checkOptions, type OptionRules } from '@moldau/primitives';
import { isPlainObject } from '../data/schema.ts';
import type { SchemaSource, SchemaType } from '../language.ts';
import {
  type RegistryClientOptions,
  RegistryConnection,
  RegistryError,
  type RegistryRequest,
} from './registry-connection.ts';
import type { SchemaId } from './wire-format.ts';

export { type RegistryClientOptions, RegistryError } from './registry-connection.ts';

/** A schema's reference to a version of another subject. */
export interface SchemaReference {
  /** The name that the schema uses: an Avro type's full name, a Protobuf import path or a `$ref`. */
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

/** A schema to register, look up or check. */
export interface SchemaDefinition {
  /** The text of the schema. */
  readonly schema: string;
  /** Default: `AVRO`. */
  readonly schemaType?: SchemaType | undefined;
  readonly references?: readonly SchemaReference[] | undefined;
  readonly metadata?: object | undefined;
  readonly ruleSet?: object | undefined;
}

/** A schema as the registry returns it. */
export interface StoredSchema extends SchemaDefinition {
  readonly schemaType: SchemaType;
  readonly references: readonly SchemaReference[];
  /** Absent if the registry has no GUIDs. */
  readonly guid?: string;
}

/** One version of a subject. */
export interface SchemaVersion extends StoredSchema {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
  /** The time of registration, in ms since the Unix epoch, if the registry reports it. */
  readonly ts?: number;
  /** Whether the version is soft-deleted, if the registry reports it. */
  readonly deleted?: boolean;
}

/** A schema's text together with the texts of all schemas that it refers to. */
export interface ResolvedSchema extends SchemaSource {
  readonly type: SchemaType;
}

export type CompatibilityLevel =
  | 'NONE'
  | 'BACKWARD'
  | 'BACKWARD_TRANSITIVE'
  | 'FORWARD'
  | 'FORWARD_TRANSITIVE'
  | 'FULL'
  | 'FULL_TRANSITIVE';

/** The config of a subject, a context or the registry. */
export interface SubjectConfig {
  readonly compatibilityLevel?: CompatibilityLevel;
  /**
   * Default: STRICT. LENIENT allows a JSON Schema to add and remove optional properties. LOSSLESS, which only
   * Moldau's registry has, also rejects wire-compatible changes that can alter values.
   */
  readonly compatibilityPolicy?: 'LOSSLESS' | 'STRICT' | 'LENIENT';
  /** If true, a new version needs the permission `alter-configs`. Only Moldau's registry has it. */
  readonly protected?: boolean;
  readonly normalize?: boolean;
  readonly [name: string]: unknown;
}

export type RegistryMode = 'READWRITE' | 'READONLY' | 'READONLY_OVERRIDE' | 'IMPORT';

export interface CompatibilityResult {
  readonly isCompatible: boolean;
  /** The reasons for an incompatibility. */
  readonly messages: readonly string[];
}

type Version = number | 'latest';
type Deleted = {
  /** Whether to include soft-deleted versions. Default: false. */
  readonly deleted?: boolean | undefined;
};
type Page = { readonly offset?: number | undefined; readonly limit?: number | undefined };
type SubjectPrefix = { readonly subjectPrefix?: string | undefined };
type Normalize = {
  /** Whether the registry ignores differences in order that have no meaning. Default: false. */
  readonly normalize?: boolean | undefined;
};
type Format = {
  /** Another representation of the text: `resolved` for Avro, or `serialized` for Protobuf. */
  readonly format?: string | undefined;
};
type Permanent = {
  /** Whether to delete permanently. That requires an earlier soft delete. Default: false. */
  readonly permanent?: boolean | undefined;
};
type DefaultToGlobal = {
  /** Whether a subject without its own value gets the inherited one instead of NOT_FOUND. Default: false. */
  readonly defaultToGlobal?: boolean | undefined;
};
type InContext = {
  /** A subject that has the schema. Ids are unique only within a context, which the subject selects. */
  readonly subject?: string | undefined;
};

const MAX_REFERENCES = 1000;
/** The maximum total length of the texts that one schema refers to. */
const MAX_REFERENCED_LENGTH = 64 * 1024 * 1024;

const PAGE = { offset: true, limit: true } as const;

/** An application may pass a version that the registry has returned. */
const DEFINITION_RULES: OptionRules<SchemaDefinition, SchemaVersion> = {
  schema: true,
  schemaType: true,
  references: 'opaque',
  metadata: 'opaque',
  ruleSet: 'opaque',
  subject: 'ignored',
  version: 'ignored',
  id: 'ignored',
  guid: 'ignored',
  ts: 'ignored',
  deleted: 'ignored',
};

type Check = (value: unknown) => boolean;

const isString: Check = (value) => typeof value === 'string';
const isInteger: Check = Number.isInteger;
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || value === null || check(value);
const arrayOf =
  (check: Check): Check =>
  (value) =>
    Array.isArray(value) && value.every((item) => check(item));
const shape =
  (fields: Readonly<Record<string, Check>>): Check =>
  (value) =>
    isPlainObject(value) && Object.entries(fields).every(([name, check]) => check(value[name]));

const SUBJECT_VERSION = { subject: isString, version: isInteger };
const SCHEMA = {
  schema: isString,
  schemaType: optional(isString),
  guid: optional(isString),
  references: optional(arrayOf(shape({ name: isString, ...SUBJECT_VERSION }))),
};
const isSchema = shape(SCHEMA);
const isVersion = shape({ ...SCHEMA, ...SUBJECT_VERSION, id: isInteger });
const isMode = shape({ mode: isString });
const isReceipts = arrayOf((value) => typeof value === 'string' && /^[\w-]{1,64}$/.test(value));

const MAX_IDS_WITH_RECEIPTS = 10_000;
const MAX_RECEIPTS_PER_ID = 64;

/** A client for any schema registry that has Confluent's REST API. It holds nothing that must be closed. */
export class RegistryClient {
  readonly #connection: RegistryConnection;
  /** By id, least recently received first. */
  readonly #receipts = new Map<number, readonly string[]>();

  /** @throws MoldauError INVALID_ARGUMENT if an option is invalid */
  constructor(options: RegistryClientOptions) {
    this.#connection = new RegistryConnection(options);
  }

  async listSubjects(options: SubjectPrefix & Deleted & Page = {}): Promise<string[]> {
    checkOptions('listSubjects()', options, { subjectPrefix: true, deleted: 'boolean', ...PAGE });
    return this.#get('/subjects', options, arrayOf(isString));
  }

  async listContexts(): Promise<string[]> {
    return this.#get('/contexts', {}, arrayOf(isString));
  }

  /** Returns the versions of all subjects, or with `latestOnly` the latest version of each. */
  async listSchemas(
    options: SubjectPrefix & Deleted & Page & { readonly latestOnly?: boolean | undefined } = {},
  ): Promise<SchemaVersion[]> {
    checkOptions('listSchemas()', options, {
      subjectPrefix: true,
      deleted: 'boolean',
      latestOnly: 'boolean',
      ...PAGE,
    });
    return (await this.#get<SchemaVersion[]>('/schemas', options, arrayOf(isVersion))).map(withDefaults);
  }

  async listVersions(subject: string, options: Deleted & Page = {}): Promise<number[]> {
    checkOptions('listVersions()', options, { deleted: 'boolean', ...PAGE });
    return this.#get(`/subjects/${segment(subject)}/versions`, options, arrayOf(isInteger));
  }

  async getVersion(
    subject: string,
    version: Version = 'latest',
    options: Deleted & Format = {},
  ): Promise<SchemaVersion> {
    checkOptions('getVersion()', options, { deleted: 'boolean', format: true });
    return withDefaults(await this.#get<SchemaVersion>(versionPath(subject, version), options, isVersion));
  }

  /** Returns the schema with an id or a GUID. */
  async getSchema(id: SchemaId, options: InContext & Format = {}): Promise<StoredSchema> {
    checkOptions('getSchema()', options, { subject: true, format: true });
    const schema =
      typeof id === 'number'
        ? this.#send<StoredSchema>(
            { method: 'GET', path: `/schemas/ids/${id}`, query: options, isValid: isSchema },
            id,
          )
        : this.#get<StoredSchema>(`/schemas/guids/${segment(id)}`, { format: options.format }, isSchema);
    return withDefaults(await schema);
  }

  /** Returns the subjects and versions that have the schema with this id. */
  async listUsages(
    id: number,
    options: InContext & Deleted = {},
  ): Promise<{ subject: string; version: number }[]> {
    checkOptions('listUsages()', options, { subject: true, deleted: 'boolean' });
    return this.#get(`/schemas/ids/${id}/versions`, options, arrayOf(shape(SUBJECT_VERSION)));
  }

  /** Returns the ids of the schemas that refer to a version. */
  async referencedBy(subject: string, version: Version): Promise<number[]> {
    return this.#get(`${versionPath(subject, version)}/referencedby`, {}, arrayOf(isInteger));
  }

  /**
   * Adds a schema to a subject, unless the subject already has it. Older registries return only the id.
   *
   * @param schema `id` and `version` are allowed only in IMPORT mode
   */
  async register(
    subject: string,
    schema: SchemaDefinition & { readonly id?: number | undefined; readonly version?: number | undefined },
    options: Normalize = {},
  ): Promise<{ id: number; version?: number; guid?: string; ruleSet?: object }> {
    checkOptions('register()', options, { normalize: 'boolean' });
    checkOptions<SchemaDefinition>('the schema of register()', schema, DEFINITION_RULES);
    return this.#send({
      method: 'POST',
      path: `/subjects/${segment(subject)}/versions`,
      query: options,
      body: { ...toBody(schema), id: schema.id, version: schema.version },
      isValid: shape({ id: isInteger, guid: optional(isString) }),
    });
  }

  /**
   * Gives a schema back the id that was lost in a failover or a restore. Only Moldau supports this.
   * With ACLs, this client must have registered or read the schema before the loss, in the same form.
   * Otherwise the user needs `alter-configs` on the cluster.
   */
  async restoreId(subject: string, id: number, schema: SchemaDefinition): Promise<void> {
    checkOptions<SchemaDefinition>('the schema of restoreId()', schema, DEFINITION_RULES);
    const path = `/subjects/${segment(subject)}/lost-ids`;
    const query = { receipts: this.#receipts.get(id)?.join(',') };
    await this.#send({
      method: 'POST',
      path,
      query,
      body: { ...toBody(schema), id },
      isValid: isPlainObject,
    });
  }

  /** Returns the version of a subject that has this schema. Rejects with NOT_FOUND if there is none. */
  async lookup(
    subject: string,
    schema: SchemaDefinition,
    options: Normalize & Deleted = {},
  ): Promise<SchemaVersion> {
    checkOptions('lookup()', options, { normalize: 'boolean', deleted: 'boolean' });
    checkOptions<SchemaDefinition>('the schema of lookup()', schema, DEFINITION_RULES);
    const path = `/subjects/${segment(subject)}`;
    const body = toBody(schema);
    return withDefaults(
      await this.#send<SchemaVersion>({ method: 'POST', path, query: options, body, isValid: isVersion }),
    );
  }

  /**
   * Checks a schema without registering it.
   *
   * @param options.version the version to compare with. Default: those that a registration would check.
   */
  async checkCompatibility(
    subject: string,
    schema: SchemaDefinition,
    options: Normalize & { readonly version?: Version | undefined } = {},
  ): Promise<CompatibilityResult> {
    checkOptions('checkCompatibility()', options, { normalize: 'boolean', version: true });
    checkOptions<SchemaDefinition>('the schema of checkCompatibility()', schema, DEFINITION_RULES);
    const { version, normalize } = options;
    const versions = `/subjects/${segment(subject)}/versions`;
    const result = await this.#send<{ is_compatible: boolean; messages?: string[] | null }>({
      method: 'POST',
      path: `/compatibility${version === undefined ? versions : versionPath(subject, version)}`,
      query: { verbose: true, normalize },
      body: toBody(schema),
      isValid: shape({
        is_compatible: (value) => typeof value === 'boolean',
        messages: optional(arrayOf(isString)),
      }),
    });
    return { isCompatible: result.is_compatible, messages: result.messages ?? [] };
  }

  /** Deletes all versions of a subject, and returns their numbers. */
  async deleteSubject(subject: string, options: Permanent = {}): Promise<number[]> {
    checkOptions('deleteSubject()', options, { permanent: 'boolean' });
    const path = `/subjects/${segment(subject)}`;
    return this.#send({ method: 'DELETE', path, query: options, isValid: arrayOf(isInteger) });
  }

  /** Deletes one version, and returns its number. */
  async deleteVersion(subject: string, version: Version, options: Permanent = {}): Promise<number> {
    checkOptions('deleteVersion()', options, { permanent: 'boolean' });
    const path = versionPath(subject, version);
    return this.#send({ method: 'DELETE', path, query: options, isValid: isInteger });
  }

  /** Returns the config of a subject, or without a subject that of the registry. */
  async getConfig(subject?: string, options: DefaultToGlobal = {}): Promise<SubjectConfig> {
    checkOptions('getConfig()', options, { defaultToGlobal: 'boolean' });
    return this.#get(scopedPath('/config', subject), options, isPlainObject);
  }

  /** Changes the given parts of the config of a subject, or of the registry if `subject` is undefined. */
  async setConfig(subject: string | undefined, config: SubjectConfig): Promise<void> {
    // The API names the level `compatibility` in requests and `compatibilityLevel` in responses.
    const { compatibilityLevel, ...rest } = config;
    const body = { compatibility: compatibilityLevel, ...rest };
    await this.#send({ method: 'PUT', path: scopedPath('/config', subject), body, isValid: isPlainObject });
  }

  /** Removes the config of a subject, which then inherits the registry's. */
  async deleteConfig(subject?: string): Promise<void> {
    await this.#send({ method: 'DELETE', path: scopedPath('/config', subject), isValid: () => true });
  }

  /** Returns whether the registry is Moldau's, and so has its extensions. */
  async isMoldau(): Promise<boolean> {
    try {
      const version = await this.#get<{ commitId?: unknown }>('/v1/metadata/version', {}, isPlainObject);
      return version.commitId === 'moldau';
    } catch (error) {
      // Moldau's registry lets every user read its version. Others lack the route, or restrict it.
      if (error instanceof RegistryError && error.code !== 'UNAVAILABLE') return false;
      throw error;
    }
  }

  /** Returns the mode of a subject, or without a subject that of the registry. */
  async getMode(subject?: string, options: DefaultToGlobal = {}): Promise<RegistryMode> {
    checkOptions('getMode()', options, { defaultToGlobal: 'boolean' });
    return (await this.#get<{ mode: RegistryMode }>(scopedPath('/mode', subject), options, isMode)).mode;
  }

  /** @param options.force allows IMPORT although schemas exist */
  async setMode(
    subject: string | undefined,
    mode: RegistryMode,
    options: { readonly force?: boolean | undefined } = {},
  ): Promise<void> {
    checkOptions('setMode()', options, { force: 'boolean' });
    const path = scopedPath('/mode', subject);
    await this.#send({ method: 'PUT', path, query: options, body: { mode }, isValid: isMode });
  }

  /** Removes the mode of a subject, which then inherits the registry's. */
  async deleteMode(subject: string): Promise<void> {
    await this.#send({ method: 'DELETE', path: scopedPath('/mode', subject), isValid: () => true });
  }

  /** Returns the schema with an id or a GUID, together with all schemas that it refers to. */
  async resolveId(id: SchemaId, options: InContext = {}): Promise<ResolvedSchema> {
    checkOptions('resolveId()', options, { subject: true });
    return this.resolve({ ...options, ...(await this.getSchema(id, options)) });
  }

  /**
   * Fetches all schemas that a schema refers to, directly or indirectly.
   *
   * @param root its `subject` selects the context of references that name none
   */
  async resolve(root: SchemaDefinition & InContext): Promise<ResolvedSchema> {
    const visited = new Set<string>();
    const references: { name: string; text: string }[] = [];
    let totalLength = 0;
    const visit = async (referrer: SchemaDefinition & InContext): Promise<void> => {
      const [context = ''] = /^:\.[^:]*:/.exec(referrer.subject ?? '') ?? [];
      for (const { name, subject, version } of referrer.references ?? []) {
        if (visited.has(name)) continue;
        if (visited.add(name).size > MAX_REFERENCES || totalLength > MAX_REFERENCED_LENGTH)
          throw new RegistryError(
            'REJECTED',
            `The schema refers to more than ${MAX_REFERENCES} schemas or ${MAX_REFERENCED_LENGTH} characters.`,
          );
        const qualified = subject.startsWith(':.') ? subject : context + subject;
        const referenced = await (version === -1
          ? this.getVersion(qualified)
          : this.getVersion(qualified, version, { deleted: true }));
        totalLength += referenced.schema.length;
        await visit({ ...referenced, subject: qualified });
        references.push({ name, text: referenced.schema });
      }
    };
    await visit(root);
    return { type: root.schemaType ?? 'AVRO', text: root.schema, references };
  }

  #get<Body>(path: string, query: NonNullable<RegistryRequest['query']>, isValid: Check): Promise<Body> {
    return this.#send({ method: 'GET', path, query, isValid });
  }

  /** @param knownId the schema id, if the response does not repeat it */
  async #send<Body>(request: RegistryRequest, knownId?: number): Promise<Body> {
    const body = await this.#connection.send(request);
    if (!isPlainObject(body) || !isReceipts(body.receipts)) return body as Body;
    const { receipts, ...rest } = body;
    this.#keepReceipts(knownId ?? Number(body.id), receipts as string[]);
    return rest as Body;
  }

  #keepReceipts(id: number, received: readonly string[]): void {
    const receipts = new Set([...received, ...(this.#receipts.get(id) ?? [])]);
    this.#receipts.delete(id);
    this.#receipts.set(id, [...receipts].slice(0, MAX_RECEIPTS_PER_ID));
    if (this.#receipts.size > MAX_IDS_WITH_RECEIPTS)
      this.#receipts.delete(this.#receipts.keys().next().value!);
  }
}

/** Encodes one segment of a path. A URL parser would remove `.` and `..`, and so address another resource. */
function segment(name: string): string {
  if (/^\.{0,2}$/.test(name) || !name.isWellFormed())
    throw new RegistryError('REJECTED', `The name ${JSON.stringify(name)} cannot be used in a URL.`);
  return encodeURIComponent(name);
}

function versionPath(subject: string, version: Version): string {
  return `/subjects/${segment(subject)}/versions/${segment(String(version))}`;
}

function scopedPath(path: string, subject: string | undefined): string {
  return subject === undefined ? path : `${path}/${segment(subject)}`;
}

/** Omits the defaults, which registries from before Confluent Platform 5.5 reject. */
function toBody({ schema, schemaType, references, metadata, ruleSet }: SchemaDefinition): object {
  return {
    schema,
    schemaType: schemaType === 'AVRO' ? undefined : schemaType,
    references: references?.length === 0 ? undefined : references,
    metadata,
    ruleSet,
  };
}

function withDefaults<Schema extends StoredSchema>(schema: Schema): Schema {
  return { ...schema, schemaType: schema.schemaType ?? 'AVRO', references: schema.references ?? [] };
}
