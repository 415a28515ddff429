// A converter for Confluent's wire format, in which each record names its schema by id:
//
//     magic byte 0 | schema id, int32 | the data in the schema's format
//
// Invariants:
// - A record waits for the registry only if its schema is not cached.
// - A failed request is not cached.

import type { Codec, SchemaFormat } from '@moldau/schemas/codec/codec';
import { DataError } from '@moldau/schemas/data/data-error';
import { type Data, type DataSchema, memoizeBySchema } from '@moldau/schemas/data/schema';
import type { Converter } from '../converter.ts';
import type { RegisteredSchema, RegistrySchemaType, SchemaRegistry } from './schema-registry.ts';

export interface RegistryOptions {
  readonly type: RegistrySchemaType;
  readonly part: 'key' | 'value';
  /** Whether new schemas are registered (`auto.register.schemas`). */
  readonly register: boolean;
  readonly normalize: boolean;
  /** Whether to write with the subject's latest schema (`use.latest.version`). */
  readonly latest: boolean;
  /** The id of the schema to write with, if one is configured (`use.schema.id`). */
  readonly schemaId: number | undefined;
  readonly strategy: 'topic' | 'record' | 'topic-record';
  /** The maximum number of cached schemas. Reading and writing each have a cache of this size. */
  readonly cacheSize: number;
}

interface WriterSchema {
  readonly id: number;
  readonly codec: Codec;
}

const HEADER_BYTES = 5;

const schemaText = memoizeBySchema((schema) => JSON.stringify(schema));

export class RegistryConverter implements Converter {
  readonly #registry: SchemaRegistry;
  readonly #loadFormat: () => Promise<SchemaFormat>;
  readonly #options: RegistryOptions;
  readonly #readers: AsyncCache<Codec>;
  readonly #writers: AsyncCache<WriterSchema>;
  #format: Promise<SchemaFormat> | undefined;

  constructor(registry: SchemaRegistry, loadFormat: () => Promise<SchemaFormat>, options: RegistryOptions) {
    this.#registry = registry;
    this.#loadFormat = () => (this.#format ??= loadFormat());
    this.#options = options;
    this.#readers = new AsyncCache(options.cacheSize);
    this.#writers = new AsyncCache(options.cacheSize);
  }

  read(bytes: Uint8Array): Data | Promise<Data> {
    if (bytes.length < HEADER_BYTES || bytes[0] !== 0)
      throw new DataError(
        `The record does not start with the magic byte 0 and a schema id. Check that "${this.#options.part}.converter" matches the producer's serializer.`,
      );
    const id = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
    // Schema ids are positive int32s. For an id above that range, a registry returns the same error as for a
    // wrong URL, and that error would fail the task. Check the id here, so that only the record is rejected.
    if (id >= 2 ** 31) throw new DataError(`The record has the invalid schema id ${id}.`);
    const codec = this.#readers.get(id, async () => this.#createCodec(await this.#registry.schema(id)));
    const body = bytes.subarray(HEADER_BYTES);
    return codec instanceof Promise ? codec.then((loaded) => loaded.read(body)) : codec.read(body);
  }

  write(data: Data, topic: string): Uint8Array | null | Promise<Uint8Array | null> {
    if (data.value === null) return null;
    const writerSchema = this.#writerFor(data.schema, topic);
    return writerSchema instanceof Promise
      ? writerSchema.then((loaded) => encodeWithHeader(loaded, data))
      : encodeWithHeader(writerSchema, data);
  }

  /**
   * Returns the schema to write with. As in Confluent's serializers, if the data has a schema,
   * `auto.register.schemas` takes priority over `use.schema.id` and `use.latest.version`.
   */
  #writerFor(schema: DataSchema | undefined, topic: string): WriterSchema | Promise<WriterSchema> {
    const { register, latest, schemaId, part } = this.#options;
    const toWriterSchema = async (found: Promise<RegisteredSchema>): Promise<WriterSchema> => ({
      id: (await found).id,
      codec: await this.#createCodec(await found),
    });
    if (schema === undefined || !register) {
      if (schemaId !== undefined)
        return this.#writers.get(schemaId, () => toWriterSchema(this.#registry.schema(schemaId)));
      if (latest) {
        const subject = this.#subjectName(topic, schema);
        return this.#writers.get(subject, () => toWriterSchema(this.#registry.latest(subject)));
      }
    }
    const subject = this.#subjectName(topic, schema);
    if (schema === undefined)
      throw new DataError(
        `The record has no schema. Register one under subject "${subject}" and set ${part}.converter.use.latest.version=true.`,
      );
    return this.#writers.get(`${subject} ${schemaText(schema)}`, async () => {
      const { type } = this.#options;
      const text = (await this.#loadFormat()).schemaFor(schema);
      const id = await this.#registry.resolveId(subject, type, text, this.#options);
      return { id, codec: await this.#createCodec({ id, type, text, references: [] }) };
    });
  }

  /**
   * Creates the codec for a schema. If the schema is unusable, returns a codec that rejects every record. The
   * caller caches that codec too, so the schema is fetched only once.
   */
  async #createCodec(schema: RegisteredSchema): Promise<Codec> {
    const format = await this.#loadFormat();
    try {
      if (schema.type !== this.#options.type)
        throw new DataError(`Its type is ${schema.type}, but the converter is for ${this.#options.type}.`);
      return format.createCodec(schema);
    } catch (error) {
      const reject = (): never => {
        throw new DataError(`Cannot use schema ${schema.id}. ${(error as Error).message}`, { cause: error });
      };
      return { read: reject, write: reject };
    }
  }

  #subjectName(topic: string, schema: DataSchema | undefined): string {
    const { strategy, part } = this.#options;
    if (strategy === 'topic') return `${topic}-${part}`;
    if (schema?.name === undefined)
      throw new DataError(`The subject name strategy "${strategy}" requires a schema with a name.`);
    return strategy === 'record' ? schema.name : `${topic}-${schema.name}`;
  }
}

function encodeWithHeader({ id, codec }: WriterSchema, data: Data): Uint8Array {
  const body = codec.write(data);
  const bytes = new Uint8Array(HEADER_BYTES + body.length);
  new DataView(bytes.buffer).setUint32(1, id);
  bytes.set(body, HEADER_BYTES);
  return bytes;
}

/** Caches loaded values and loads in progress. It is cleared when it is full. */
class AsyncCache<T extends object> {
  readonly #capacity: number;
  readonly #entries = new Map<string | number, T | Promise<T>>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get(key: string | number, load: () => Promise<T>): T | Promise<T> {
    const cached = this.#entries.get(key);
    if (cached !== undefined) return cached;
    if (this.#entries.size >= this.#capacity) this.#entries.clear();
    const loading = load().then(
      (value) => {
        this.#entries.set(key, value);
        return value;
      },
      (error: unknown) => {
        this.#entries.delete(key);
        throw error;
      },
    );
    this.#entries.set(key, loading);
    return loading;
  }
}
