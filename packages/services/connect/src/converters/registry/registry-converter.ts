// A converter for Confluent's wire format, in which each record names its schema by id.
//
//     registry failure                               error                      effect
//     no response, 408, 429, 5xx, malformed body     RegistryUnavailableError   the conversion is retried
//     lost id (see LostIdWait)                       RegistryUnavailableError   the conversion is retried
//     unknown id or subject, incompatible schema     DataError                  the record is rejected
//     401, 403, any other status (a wrong URL)       AccessError                the conversion is retried
//
// Invariants:
// - A record waits for the registry only if its schema is not cached.
// - A failed request is not cached.
// - A record is never rejected because the registry is unavailable or misconfigured.

import { NodeClock } from '@moldau/runtime/node';
import {
  type RegistryClient,
  RegistryError,
  type ResolvedSchema,
  type SchemaDefinition,
} from '@moldau/schemas/client/registry-client';
import { rejectEncryptionRules } from '@moldau/schemas/client/encryption-rules';
import { LostIdWait } from '@moldau/schemas/client/lost-id-wait';
import { registerIfMissing, SchemaCache } from '@moldau/schemas/client/schema-cache';
import { SchemaIdGuard } from '@moldau/schemas/client/schema-id-guard';
import {
  prefixLength,
  readFrame,
  type SchemaId,
  subjectName,
  type SubjectNameStrategy,
  writeFrame,
} from '@moldau/schemas/client/wire-format';
import type { Codec, SchemaFormat } from '@moldau/schemas/codec/codec';
import { DataError } from '@moldau/schemas/data/data-error';
import { type Data, type DataSchema, memoizeBySchema } from '@moldau/schemas/data/schema';
import type { SchemaType } from '@moldau/schemas/language';
import { ConnectorFailure } from '../../api/connector.ts';
import { AccessError } from '../../toolkit/access-error.ts';
import { type Converter, RegistryUnavailableError } from '../converter.ts';
import type { ConverterRegistry } from '../../api/converter-registry.ts';
import { registerExternalSchema } from './register-external-schema.ts';

export interface RegistryOptions {
  readonly urls: readonly string[];
  readonly type: SchemaType;
  readonly part: 'key' | 'value';
  /** Whether new schemas are registered (`auto.register.schemas`). */
  readonly register: boolean;
  readonly normalize: boolean;
  /** Whether to write with the subject's latest schema (`use.latest.version`). */
  readonly latest: boolean;
  /** The id of the schema to write with, if one is configured (`use.schema.id`). */
  readonly schemaId: number | undefined;
  readonly strategy: SubjectNameStrategy;
  /** The maximum number of cached schemas. Reading and writing each have a cache of this size. */
  readonly cacheSize: number;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
}

interface WriterSchema {
  readonly id: number;
  readonly codec: Codec;
  readonly guard: SchemaIdGuard;
  /** With `use.latest.version`, the version that was the latest. */
  readonly version?: number;
}

/** The timers of the Kafka client's clock would keep a stopped process alive. */
const GUARD_CLOCK = new NodeClock();

const schemaText = memoizeBySchema((schema) => JSON.stringify(schema));

export class RegistryConverter implements Converter {
  readonly #registry: RegistryClient;
  readonly #loadFormat: () => Promise<SchemaFormat>;
  readonly #options: RegistryOptions;
  readonly #readers: SchemaCache<SchemaId, Codec>;
  readonly #writers: SchemaCache<string | number, WriterSchema>;
  readonly #lostIds: LostIdWait;
  #format: Promise<SchemaFormat> | undefined;

  constructor(registry: RegistryClient, loadFormat: () => Promise<SchemaFormat>, options: RegistryOptions) {
    this.#registry = registry;
    this.#loadFormat = () => (this.#format ??= loadFormat());
    this.#options = options;
    const cache = { capacity: options.cacheSize, now: options.now };
    this.#readers = new SchemaCache(cache);
    this.#writers = new SchemaCache(cache);
    this.#lostIds = new LostIdWait(registry, options.now);
  }

  get registry(): ConverterRegistry {
    return { urls: this.#options.urls, client: this.#registry };
  }

  read(bytes: Uint8Array): Data | Promise<Data> {
    if (prefixLength(bytes) === 0)
      throw new DataError(
        `The record does not start with the magic byte 0 and a schema id. Check that "${this.#options.part}.converter" matches the producer's serializer.`,
      );
    const { schemaId: id, body } = readFrame(bytes);
    const codec = this.#readerFor(id);
    return codec instanceof Promise ? codec.then((loaded) => loaded.read(body)) : codec.read(body);
  }

  write(data: Data, topic: string, isExternal = false): Uint8Array | null | Promise<Uint8Array | null> {
    if (data.value === null) return null;
    const writerSchema = this.#writerFor(data.schema, topic, isExternal);
    return writerSchema instanceof Promise
      ? writerSchema.then((loaded) => encodeWithHeader(loaded, data))
      : encodeWithHeader(writerSchema, data);
  }

  async rewrite(original: Uint8Array, data: Data): Promise<Uint8Array> {
    const codec = await this.#readerFor(readFrame(original).schemaId);
    return Buffer.concat([original.subarray(0, prefixLength(original)), codec.write(data)]);
  }

  #readerFor(id: SchemaId): Codec | Promise<Codec> {
    return this.#readers.getOrLoad(id, async (cached) => {
      const resolver = cached === undefined ? this.#lostIds : this.#registry;
      return this.#createCodec(id, await this.#ask(resolver.resolveId(id)));
    });
  }

  /**
   * Returns the schema to write with. As in Confluent's serializers, if the data has a schema,
   * `auto.register.schemas` takes priority over `use.schema.id` and `use.latest.version`.
   */
  #writerFor(
    schema: DataSchema | undefined,
    topic: string,
    isExternal: boolean,
  ): WriterSchema | Promise<WriterSchema> {
    const { register, latest, schemaId, part, type, normalize } = this.#options;
    const registry = this.#registry;
    if (schema === undefined || !register) {
      if (schemaId !== undefined)
        return this.#writers.getOrLoad(schemaId, async () => {
          const definition = await this.#ask(registry.getSchema(schemaId));
          return this.#createWriter(schemaId, schemaId, definition, () => this.#subjectName(topic, schema));
        });
      if (latest) {
        const subject = this.#subjectName(topic, schema);
        return this.#writers.getOrLoad(subject, async (cached) => {
          // As in Confluent's converters, a task keeps its version for as long as the registry has it.
          const versions =
            cached === undefined ? [] : await registry.listVersions(subject, { deleted: true });
          const kept = versions.find((version) => version === cached?.version);
          const found = await this.#ask(
            kept === undefined
              ? registry.getVersion(subject)
              : registry.getVersion(subject, kept, { deleted: true }),
          );
          const writer = await this.#createWriter(subject, found.id, found, () => subject);
          return { ...writer, version: found.version };
        });
      }
    }
    const subject = this.#subjectName(topic, schema);
    if (schema === undefined)
      throw new DataError(
        `The record has no schema. Register one under subject "${subject}" and set ${part}.converter.use.latest.version=true.`,
      );
    const cacheKey = `${subject} ${schemaText(schema)}`;
    return this.#writers.getOrLoad(cacheKey, async (cached) => {
      const definition = { schema: (await this.#loadFormat()).schemaFor(schema), schemaType: type };
      const request = [subject, definition, { normalize }] as const;
      const registerSchema = (): Promise<{ readonly id: number }> =>
        cached === undefined ? registry.register(...request) : registerIfMissing(registry, ...request);
      const findId = (): Promise<{ readonly id: number }> => {
        if (!register) return registry.lookup(...request);
        return isExternal ? registerExternalSchema(registry, subject, registerSchema) : registerSchema();
      };
      const found: { readonly id: number; readonly ruleSet?: object } = await this.#ask(findId());
      return this.#createWriter(
        cacheKey,
        found.id,
        { ...definition, ...(found.ruleSet && { ruleSet: found.ruleSet }) },
        () => subject,
      );
    });
  }

  async #createWriter(
    cacheKey: string | number,
    id: number,
    definition: SchemaDefinition,
    getSubject: () => string,
  ): Promise<WriterSchema> {
    try {
      rejectEncryptionRules(definition);
    } catch (cause) {
      throw new ConnectorFailure((cause as Error).message, { cause });
    }
    const guard = new SchemaIdGuard({
      client: this.#registry,
      clock: GUARD_CLOCK,
      id,
      getOrigin: () => ({ subject: getSubject(), definition }),
      onLost: () => this.#writers.delete(cacheKey),
    });
    return {
      id,
      guard,
      codec: await this.#createCodec(id, await this.#ask(this.#registry.resolve(definition))),
    };
  }

  /**
   * Creates the codec for a schema. If the schema is unusable, returns a codec that rejects every record. The
   * caller caches that codec too, so the schema is fetched only once.
   */
  async #createCodec(id: SchemaId, schema: ResolvedSchema): Promise<Codec> {
    const format = await this.#loadFormat();
    try {
      if (schema.type !== this.#options.type)
        throw new DataError(`Its type is ${schema.type}, but the converter is for ${this.#options.type}.`);
      return format.createCodec(schema);
    } catch (error) {
      const reject = (): never => {
        throw new DataError(`Cannot use schema ${id}. ${(error as Error).message}`, { cause: error });
      };
      return { read: reject, write: reject, dataSchema: reject };
    }
  }

  #subjectName(topic: string, schema: DataSchema | undefined): string {
    return subjectName(this.#options.strategy, topic, this.#options.part, schema?.name);
  }

  /** Awaits a request to the registry, and converts its error as the file header describes. */
  async #ask<Result>(request: Promise<Result>): Promise<Result> {
    try {
      return await request;
    } catch (cause) {
      if (!(cause instanceof RegistryError)) throw cause;
      // The transport cannot load its keystore.
      if (cause.cause instanceof ConnectorFailure) throw cause.cause;
      const { code, message, status } = cause;
      const hint = `Check "${this.#options.part}.converter.schema.registry.url".`;
      if (code === 'UNAVAILABLE')
        throw new RegistryUnavailableError(status === undefined ? `${message}. ${hint}` : message, { cause });
      if (code === 'UNEXPECTED_RESPONSE') throw new AccessError(`${message}. ${hint}`);
      if (code !== 'ACCESS_DENIED') throw new DataError(message);
      throw new AccessError(
        `${message}. Check "basic.auth.user.info" or "bearer.auth.token", and the principal's permissions.`,
      );
    }
  }
}

function encodeWithHeader({ id, codec, guard }: WriterSchema, data: Data): Uint8Array {
  guard.onUse();
  return writeFrame(id, codec.write(data));
}
