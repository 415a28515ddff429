// The public entry point: the REST client, with a method that creates a serde for each schema format.
//
// Invariant: the code of a format is loaded when a serde needs its first schema.

import type { Clock } from '@moldau/runtime';
import { RegistryClient, type RegistryClientOptions } from '@moldau/schemas/client/registry-client';
import { CachingSerde, type RegistrySerde, type SerdeContext } from './registry-serde.ts';
import {
  type AvroOptions,
  checkSerdeOptions,
  type JsonSchemaOptions,
  type ProtobufOptions,
} from './serde-options.ts';

export interface SchemaRegistryOptions extends RegistryClientOptions {
  /**
   * The maximum number of schemas that a serde caches for reading, and of topics for writing. Default: 1,000.
   */
  readonly maxCachedSchemas?: number | undefined;
  /** The source of time, for tests. */
  readonly clock?: Pick<Clock, 'setTimer' | 'monotonic'> | undefined;
}

const OPTION_NAMES: readonly string[] = [
  'url',
  'auth',
  'tls',
  'headers',
  'requestTimeoutMs',
  'maxResponseBytes',
  'maxCachedSchemas',
  'transport',
  'signal',
  'clock',
] satisfies (keyof SchemaRegistryOptions)[];

/**
 * A client for any schema registry that has Confluent's REST API, and the source of serdes for typed topics.
 * It connects on first use, and needs no closing.
 *
 *     const registry = new SchemaRegistry({ url: 'http://localhost:8081' });
 *     const orders = topic('orders', { key: string(), value: registry.avro<Order>({ schema }) });
 */
export class SchemaRegistry extends RegistryClient {
  readonly #shared: Pick<SerdeContext, 'client' | 'now' | 'maxCachedSchemas'>;

  /** @throws TypeError if an option is invalid */
  constructor(options: SchemaRegistryOptions) {
    checkOptions(options);
    super(options);
    const { maxCachedSchemas = 1000, clock } = options;
    if (!(maxCachedSchemas >= 1))
      throw new TypeError(`"maxCachedSchemas" must be at least 1, but is ${maxCachedSchemas}.`);
    this.#shared = { client: this, maxCachedSchemas, now: () => clock?.monotonic() ?? performance.now() };
  }

  /**
   * Creates an Avro serde. With `schema`, a consumer converts records of other versions to that schema, by
   * Avro's schema resolution. `moldau schemas types` generates `T`.
   *
   * @throws TypeError if an option is invalid
   */
  avro<T = unknown>(options: AvroOptions = {}): RegistrySerde<T> {
    checkSerdeOptions(options, ['longs']);
    const loadFormat = async () => (await import('@moldau/schemas/native/avro-native')).AvroNativeCodec;
    return new CachingSerde({ ...this.#shared, type: 'AVRO', name: 'Avro', loadFormat }, options);
  }

  /**
   * Creates a Protobuf serde. It needs the text of the .proto file, but no generated code.
   *
   * @throws TypeError if an option is invalid
   */
  protobuf<T = unknown>(options: ProtobufOptions = {}): RegistrySerde<T> {
    checkSerdeOptions(options, ['longs', 'message']);
    const loadFormat = async () =>
      (await import('@moldau/schemas/native/protobuf-native')).ProtobufNativeCodec;
    return new CachingSerde({ ...this.#shared, type: 'PROTOBUF', name: 'Protobuf', loadFormat }, options);
  }

  /**
   * Creates a JSON Schema serde. A producer validates every value.
   *
   * @throws TypeError if an option is invalid
   */
  jsonSchema<T = unknown>(options: JsonSchemaOptions = {}): RegistrySerde<T> {
    checkSerdeOptions(options, ['longs', 'validateOnRead']);
    const loadFormat = async () => (await import('@moldau/schemas/native/json-native')).JsonNativeCodec;
    return new CachingSerde({ ...this.#shared, type: 'JSON', name: 'JSON', loadFormat }, options);
  }
}

/** Rejects the mistakes that would otherwise appear later as a TLS error or as the status 401. */
function checkOptions(options: SchemaRegistryOptions): void {
  if (typeof options !== 'object')
    throw new TypeError('SchemaRegistry takes an object of options, such as { url }.');
  const unknown = Object.keys(options).find((name) => !OPTION_NAMES.includes(name));
  if (unknown !== undefined)
    throw new TypeError(
      `SchemaRegistry has no option "${unknown}". Its options are ${OPTION_NAMES.join(', ')}.`,
    );
  const { auth, tls } = options;
  if (
    auth !== undefined &&
    !('token' in auth ? auth.token : typeof auth.username === 'string' && typeof auth.password === 'string')
  )
    throw new TypeError('"auth" needs the strings "username" and "password", or a "token".');
  if (typeof tls?.ca === 'string' && !tls.ca.includes('-----BEGIN'))
    throw new TypeError('"tls.ca" must be the text of a PEM file. If it is a path, read the file first.');
}
