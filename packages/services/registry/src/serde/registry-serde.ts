// A serde that writes and reads Confluent's wire format. Its methods are synchronous. If a schema is not
// cached, they throw SerdeNotReadyError, and the client waits for the registry.
//
//     cause                                               result
//     the registry is unavailable                         the load fails, and the client retries it
//     access denied, wrong URL, or the application's      the load fails permanently (SERDE_LOAD_FAILED)
//       schema is invalid, incompatible or unregistered
//     the record's schema id is unknown or unusable       the record is rejected, after any LostIdWait
//
// Invariants:
// - A record is rejected only after the registry has responded for its schema id.
// - A schema that has worked stays usable, unless the registry responds that a writer's id is gone.

import { type BytesWithoutId, requireBytes, type Serde, SerdeNotReadyError } from '@moldau/client/serde';
import { MoldauError } from '@moldau/primitives';
import {
  type RegistryClient,
  RegistryError,
  type ResolvedSchema,
  type SchemaDefinition,
  type SchemaReference,
  type SchemaVersion,
} from '@moldau/schemas/client/registry-client';
import { rejectEncryptionRules } from '@moldau/schemas/client/encryption-rules';
import { LostIdWait } from '@moldau/schemas/client/lost-id-wait';
import { registerIfMissing, SchemaCache } from '@moldau/schemas/client/schema-cache';
import { SchemaIdGuard, type SchemaIdGuardOptions } from '@moldau/schemas/client/schema-id-guard';
import {
  readFrame,
  type RecordPart,
  SCHEMA_ID_HEADERS,
  type SchemaId,
  subjectName,
  writeFrame,
  writePrefix,
} from '@moldau/schemas/client/wire-format';
import { DataError } from '@moldau/schemas/data/data-error';
import type { SchemaSource, SchemaType } from '@moldau/schemas/language';
import type { NativeCodec, NativeFormat } from '@moldau/schemas/native/native-codec';
import {
  type JsonSchemaOptions,
  type LocalReference,
  type ProtobufOptions,
  type SerdeOptions,
  toSchemaText,
} from './serde-options.ts';

/** A serde for the key or value of a typed topic. `encode()` and `decode()` use it without the client. */
export interface RegistrySerde<T> extends Serde<T> {
  /**
   * Encodes a value in Confluent's wire format. It tries each of the registry's URLs once.
   *
   * @param part Default: `value`.
   * @throws RegistryError if a request fails, or an error that names the invalid field
   */
  encode(value: T, topic: string, part?: 'key' | 'value'): Promise<Buffer>;
  /**
   * Decodes a key or value in Confluent's wire format. It tries each of the registry's URLs once.
   *
   * @param header the value of the record's `__key_schema_id` or `__value_schema_id` header, if it has one
   * @throws RegistryError if a request fails, or an error that describes the invalid data
   */
  decode(bytes: Uint8Array, header?: Uint8Array | null): Promise<T>;
  /**
   * Registers or looks up the schema for a topic now, and returns its id. Call it at startup to detect an
   * incompatible schema before the first record.
   *
   * @param part Default: `value`.
   * @throws RegistryError
   */
  prepare(topic: string, part?: 'key' | 'value'): Promise<number>;
}

export interface SerdeContext {
  readonly client: RegistryClient;
  /** The registry's first URL, without credentials. */
  readonly url: string;
  readonly type: SchemaType;
  readonly name: string;
  readonly loadFormat: () => Promise<NativeFormat>;
  readonly clock: SchemaIdGuardOptions['clock'];
  readonly maxCachedSchemas: number;
}

interface Writer {
  readonly id: number;
  readonly prefix: Uint8Array;
  readonly codec: NativeCodec;
  readonly guard: SchemaIdGuard;
}

interface Decoder {
  readonly decode: (body: Uint8Array) => unknown;
  /** Decodes with the writer's schema. Omitted if `decode` does that. */
  readonly decodeAll?: (body: Uint8Array) => unknown;
}

type DeserializeAll = NonNullable<Serde<unknown>['deserializeAll']>;
type Options = SerdeOptions & Omit<ProtobufOptions & JsonSchemaOptions, 'schema'>;

/** How long the registry's response that a schema id is unknown stays valid, in ms. */
const UNKNOWN_ID_TTL_MS = 5000;

export class CachingSerde<T> implements RegistrySerde<T> {
  readonly name: string;
  readonly #context: SerdeContext;
  readonly #options: Options;
  /** The writers by topic. */
  readonly #writers: Readonly<Record<RecordPart, SchemaCache<string, Writer>>>;
  readonly #decoders: SchemaCache<SchemaId, Decoder>;
  readonly #lostIds: LostIdWait;
  /** The codec of `options.schema`. */
  #own: NativeCodec | undefined;

  constructor(context: SerdeContext, options: Options) {
    this.name = context.name;
    this.#context = context;
    this.#options = options;
    const cache = { capacity: context.maxCachedSchemas, now: () => context.clock.monotonic() };
    const writers = { ...cache, refreshMs: options.latestRefresh };
    this.#writers = { key: new SchemaCache(writers), value: new SchemaCache(writers) };
    this.#decoders = new SchemaCache(cache);
    this.#lostIds = new LostIdWait(context.client, cache.now);
  }

  serialize(value: T, topic?: string, part: RecordPart = 'value'): Buffer {
    if (topic === undefined)
      throw new MoldauError(
        'INVALID_ARGUMENT',
        'A registry serde needs the topic. Call encode(value, topic).',
      );
    const writer = this.#writers[part].get(topic);
    if (writer === undefined)
      throw new SerdeNotReadyError(`the ${this.name} schema of the ${part}`, () => this.#writer(topic, part));
    return write(writer, value);
  }

  async serializeWithoutId(value: T, topic: string, part: RecordPart): Promise<BytesWithoutId | undefined> {
    const { schema, references = [], schemaId, useLatest } = this.#options;
    const { autoRegister = true, normalize = false } = this.#options;
    if (schema === undefined || references.length > 0 || schemaId !== undefined || useLatest === true)
      return undefined;
    const codec = (await this.#loadOwn())!;
    return {
      registry: this.#context.url,
      subject: this.#subject(topic, part, codec.recordName),
      schemaType: this.#context.type,
      schema: toSchemaText(schema),
      autoRegister,
      normalize,
      body: codec.encode(value),
    };
  }

  deserialize(...[bytes, , part = 'value', headers]: Parameters<Serde<T>['deserialize']>): T {
    const { schemaId, body } = readFrame(requireBytes(bytes), headers?.get(SCHEMA_ID_HEADERS[part]));
    return this.#requireDecoder(schemaId).decode(body) as T;
  }

  deserializeAll(...[bytes, headers]: Parameters<DeserializeAll>): ReturnType<DeserializeAll> {
    const header = headers?.get(SCHEMA_ID_HEADERS.value);
    const { schemaId, body } = readFrame(bytes, header);
    const { decodeAll } = this.#requireDecoder(schemaId);
    return decodeAll && { value: decodeAll(body), bytes: header ? writeFrame(schemaId, body) : bytes };
  }

  describeSchema(): string | undefined {
    return this.#options.schema === undefined ? undefined : JSON.stringify(this.#options);
  }

  applyDefaults(value: T): T {
    if (this.#options.schema === undefined) return value;
    if (this.#own === undefined)
      throw new SerdeNotReadyError(`the ${this.name} schema`, () => this.#loadOwn());
    return (this.#own.applyDefaults?.(value) ?? value) as T;
  }

  async encode(value: T, topic: string, part: RecordPart = 'value'): Promise<Buffer> {
    const writer = this.#writers[part].get(topic) ?? (await this.#writer(topic, part));
    return write(writer, value);
  }

  async decode(bytes: Uint8Array, header?: Uint8Array | null): Promise<T> {
    const { schemaId, body } = readFrame(bytes, header);
    for (;;)
      try {
        return (this.#decoders.get(schemaId) ?? (await this.#decoder(schemaId))).decode(body) as T;
      } catch (error) {
        // The response that the id is unknown has expired.
        if (!(error instanceof SerdeNotReadyError)) throw error;
      }
  }

  async prepare(topic: string, part: RecordPart = 'value'): Promise<number> {
    return (await this.#writer(topic, part)).id;
  }

  async #writer(topic: string, part: RecordPart): Promise<Writer> {
    return this.#writers[part].getOrLoad(topic, (cached) =>
      this.#loadWriter(topic, part, cached !== undefined),
    );
  }

  #requireDecoder(id: SchemaId): Decoder {
    const decoder = this.#decoders.get(id);
    if (decoder === undefined) throw new SerdeNotReadyError(`schema ${id}`, () => this.#decoder(id));
    return decoder;
  }

  async #decoder(id: SchemaId): Promise<Decoder> {
    return this.#decoders.getOrLoad(id, (cached) => this.#loadDecoder(id, cached));
  }

  async #loadWriter(topic: string, part: RecordPart, isRefresh: boolean): Promise<Writer> {
    const { client, clock } = this.#context;
    const { schema, references, schemaId, useLatest } = this.#options;
    const own = await this.#loadOwn();
    const onLost = (): void => this.#writers[part].delete(topic);
    const toWriter = (
      id: number,
      codec: NativeCodec,
      getOrigin: SchemaIdGuardOptions['getOrigin'],
    ): Writer => ({
      id,
      prefix: writePrefix(id),
      codec,
      guard: new SchemaIdGuard({ client, clock, id, getOrigin, onLost }),
    });
    const message = own?.recordName ?? this.#options.message;
    if (schemaId !== undefined) {
      const definition = await client.getSchema(schemaId);
      rejectEncryptionRules(definition);
      const codec = await this.#parse(await client.resolve(definition), message);
      return toWriter(schemaId, codec, () => ({
        subject: this.#subject(topic, part, codec.recordName),
        definition,
      }));
    }
    if (own === undefined && useLatest !== true)
      throw new MoldauError(
        'INVALID_ARGUMENT',
        'The serde has no schema to write with. Set "schema", "useLatest" or "schemaId".',
      );
    const subject = this.#subject(topic, part, own?.recordName);
    if (useLatest === true) {
      const latest = await client.getVersion(subject).catch(explainUnregistered);
      rejectEncryptionRules(latest);
      const codec = await this.#parse(await client.resolve(latest), message);
      return toWriter(latest.id, codec, () => ({ subject, definition: latest }));
    }
    const definition = await this.#definition(schema!, references, isRefresh);
    // The references can be lost too, and then get other versions.
    const getOrigin = async () => ({
      subject,
      definition: await this.#definition(schema!, references, true),
    });
    return toWriter(await this.#findId(subject, definition, isRefresh), own!, getOrigin);
  }

  #subject(topic: string, part: RecordPart, recordName: string | undefined): string {
    const { subject: strategy = 'topic' } = this.#options;
    if (typeof strategy === 'string') return subjectName(strategy, topic, part, recordName);
    const subject = strategy(topic, part, recordName);
    // A record has only the id, and a consumer would look it up in the wrong context.
    if (subject.startsWith(':.'))
      throw new MoldauError(
        'INVALID_ARGUMENT',
        `The subject "${subject}" names a context. End the registry's URL with /contexts/NAME instead.`,
      );
    return subject;
  }

  async #findId(subject: string, definition: SchemaDefinition, isRefresh: boolean): Promise<number> {
    const { client } = this.#context;
    const { autoRegister = true, normalize } = this.#options;
    const request = [subject, definition, { normalize }] as const;
    const register = () => (isRefresh ? registerIfMissing(client, ...request) : client.register(...request));
    const found: Pick<SchemaVersion, 'id' | 'ruleSet'> = await (autoRegister
      ? register()
      : client.lookup(...request).catch(explainUnregistered));
    rejectEncryptionRules(found);
    return found.id;
  }

  /** Registers or looks up the local references of a schema, and returns what a request needs. */
  async #definition(
    schema: string | object,
    references: Options['references'],
    isRefresh: boolean,
  ): Promise<SchemaDefinition> {
    const { client, type } = this.#context;
    const { autoRegister = true, normalize } = this.#options;
    const registered: SchemaReference[] = [];
    for (const reference of references ?? []) {
      if (!isLocal(reference)) {
        registered.push(reference);
        continue;
      }
      const { name, subject = name } = reference;
      const definition = await this.#definition(reference.schema, reference.references, isRefresh);
      if (autoRegister) await this.#findId(subject, definition, isRefresh);
      const { version } = await client.lookup(subject, definition, { normalize }).catch(explainUnregistered);
      registered.push({ name, subject, version });
    }
    return { schema: toSchemaText(schema), schemaType: type, references: registered };
  }

  async #loadOwn(): Promise<NativeCodec | undefined> {
    const { schema, references = [] } = this.#options;
    if (schema === undefined || this.#own !== undefined) return this.#own;
    const source = { text: toSchemaText(schema), references: await this.#referencedTexts(references) };
    const Format = await this.#context.loadFormat();
    try {
      return (this.#own ??= new Format(source, this.#options));
    } catch (cause) {
      throw new MoldauError(
        'INVALID_ARGUMENT',
        `The serde's schema is invalid: ${(cause as Error).message}`,
        { cause },
      );
    }
  }

  async #referencedTexts(
    references: NonNullable<Options['references']>,
  ): Promise<SchemaSource['references']> {
    const texts = new Map<string, string>();
    for (const reference of references) {
      const resolved = isLocal(reference)
        ? [
            ...(await this.#referencedTexts(reference.references ?? [])),
            { name: reference.name, text: toSchemaText(reference.schema) },
          ]
        : (await this.#context.client.resolve({ schema: '', references: [reference] })).references;
      for (const { name, text } of resolved) if (!texts.has(name)) texts.set(name, text);
    }
    return Array.from(texts, ([name, text]) => ({ name, text }));
  }

  async #parse(schema: ResolvedSchema, message?: string): Promise<NativeCodec> {
    const { type, loadFormat } = this.#context;
    if (schema.type !== type)
      throw new DataError(`The schema's type is ${schema.type}, but the serde is for ${type}.`);
    return new (await loadFormat())(schema, { ...this.#options, message });
  }

  async #loadDecoder(id: SchemaId, cached: Decoder | undefined): Promise<Decoder> {
    const { client, loadFormat } = this.#context;
    // A failure of these two steps is not the record's fault, so it must fail the load.
    await loadFormat();
    const own = await this.#loadOwn();
    let schema: ResolvedSchema;
    try {
      schema = await (cached === undefined ? this.#lostIds : client).resolveId(id);
    } catch (cause) {
      if (!(cause instanceof RegistryError && ['NOT_FOUND', 'REJECTED'].includes(cause.code))) throw cause;
      return cached ?? this.#rejectingDecoder(id, cause);
    }
    try {
      const writer = await this.#parse(schema);
      const { message } = this.#options;
      const reader = own ?? (message === undefined ? undefined : await this.#parse(schema, message));
      const decode = writer.decoder(reader);
      // A JSON Schema removes no properties.
      if (own?.applyDefaults === undefined) return { decode };
      const isOwn = schema.references.length === 0 && schema.text === toSchemaText(this.#options.schema!);
      return isOwn ? { decode } : { decode, decodeAll: writer.decoder() };
    } catch (cause) {
      return this.#rejectingDecoder(id, cause as Error);
    }
  }

  #rejectingDecoder(id: SchemaId, cause: Error): Decoder {
    const { clock } = this.#context;
    // The time starts at the first use. Otherwise a slow consumer could repeat the request indefinitely.
    let expiresAt: number | undefined;
    const decode = (): never => {
      expiresAt ??= cause instanceof RegistryError ? clock.monotonic() + UNKNOWN_ID_TTL_MS : Infinity;
      if (clock.monotonic() >= expiresAt) throw this.#expire(id);
      throw new DataError(`Cannot use schema ${id}. ${cause.message}`, { cause });
    };
    return { decode };
  }

  #expire(id: SchemaId): SerdeNotReadyError {
    this.#decoders.delete(id);
    return new SerdeNotReadyError(`schema ${id}`, () => this.#decoder(id));
  }
}

function write({ prefix, codec, guard }: Writer, value: unknown): Buffer {
  guard.onUse();
  return Buffer.concat([prefix, codec.encode(value)]);
}

function explainUnregistered(error: unknown): never {
  if (!(error instanceof RegistryError && error.code === 'NOT_FOUND')) throw error;
  const { message, status = 404, errorCode, detail } = error;
  throw new RegistryError(
    'NOT_FOUND',
    `${message} Register the schema first, because the serde's options turn automatic registration off.`,
    { status, errorCode, detail },
  );
}

function isLocal(reference: SchemaReference | LocalReference): reference is LocalReference {
  return 'schema' in reference;
}
