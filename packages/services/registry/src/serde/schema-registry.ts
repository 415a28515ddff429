// The public entry point: the REST client, with a method that creates a serde for each schema format.
//
// Invariant: the code of a format is loaded when a serde needs its first schema.

import { checkOptions, MoldauError, type OptionRules } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node/clock';
import { TLS_OPTION_RULES } from '@moldau/runtime/node/tls-options';
import { type KafkaCredentials, withKafkaCredentials } from '@moldau/schemas/client/kafka-credentials';
import { RegistryClient, type RegistryClientOptions } from '@moldau/schemas/client/registry-client';
import { withRegistryEnvironment } from './registry-environment.ts';
import { CachingSerde, type RegistrySerde, type SerdeContext } from './registry-serde.ts';
import {
  type AvroOptions,
  checkSerdeOptions,
  type JsonSchemaOptions,
  type ProtobufOptions,
  SERDE_RULES,
} from './serde-options.ts';

export interface SchemaRegistryOptions extends Partial<RegistryClientOptions> {
  /**
   * The result of `connect()`, instead of `auth`. The registry receives that client's password or token, and
   * is reached with its CAs and client certificate. If the client uses TLS, `url` must use HTTPS.
   */
  readonly kafka?: { readonly cluster: { credentials(): KafkaCredentials } } | undefined;
  /**
   * The maximum number of schemas that a serde caches for reading, and of topics for writing. Default: 1,000.
   */
  readonly maxCachedSchemas?: number | undefined;
  /** The source of time, for tests. */
  readonly clock?: Pick<Clock, 'setTimer' | 'monotonic'> | undefined;
}

/** An application may pass the `sasl` option of its Kafka client. */
const AUTH_RULES = { username: true, password: true, token: true, mechanism: 'ignored' } as const;

const RULES: OptionRules<SchemaRegistryOptions> = {
  url: true,
  kafka: 'opaque',
  auth: AUTH_RULES,
  tls: TLS_OPTION_RULES,
  headers: true,
  requestTimeout: 'duration',
  maxResponseBytes: true,
  maxCachedSchemas: true,
  transport: true,
  signal: true,
  clock: 'opaque',
};

/**
 * A client for any schema registry that has Confluent's REST API, and the source of serdes for typed topics.
 * It connects on first use, and needs no closing.
 *
 *     const registry = new SchemaRegistry({ url: 'http://localhost:8081' });
 *     const orders = topic('orders', { key: string(), value: registry.avro<Order>({ schema }) });
 */
export class SchemaRegistry extends RegistryClient {
  readonly #shared: Pick<SerdeContext, 'client' | 'url' | 'clock' | 'maxCachedSchemas'>;

  /**
   * Without `url`, the registry and its credentials come from the environment variables of the CLI, such as
   * MOLDAU_SCHEMA_REGISTRY_URL. The default is the registry of a local `moldau serve`.
   *
   * @throws MoldauError INVALID_ARGUMENT if an option or a variable is invalid
   */
  constructor(options: SchemaRegistryOptions = {}) {
    checkRegistryOptions(options);
    const { kafka } = options;
    const located =
      'url' in options ? (options as RegistryClientOptions) : withRegistryEnvironment(options, process.env);
    super(kafka === undefined ? located : withKafkaCredentials(located, kafka.cluster.credentials()));
    const { maxCachedSchemas = 1000, clock = new NodeClock() } = options;
    if (!(maxCachedSchemas >= 1))
      throw new MoldauError(
        'INVALID_ARGUMENT',
        `"maxCachedSchemas" must be at least 1, but is ${maxCachedSchemas}.`,
      );
    const { origin, pathname } = new URL(String(located.url).match(/[^\s,]+/)![0]);
    this.#shared = { client: this, url: origin + pathname, maxCachedSchemas, clock };
  }

  /**
   * Creates an Avro serde. With `schema`, a consumer converts records of other versions to that schema, by
   * Avro's schema resolution. `moldau schemas types` generates `T`.
   *
   * @throws MoldauError INVALID_ARGUMENT if an option is invalid
   */
  avro<T = unknown>(options: AvroOptions = {}): RegistrySerde<T> {
    checkOptions('avro()', options, SERDE_RULES);
    checkSerdeOptions(options);
    const loadFormat = async () => (await import('@moldau/schemas/native/avro-native')).AvroNativeCodec;
    return new CachingSerde({ ...this.#shared, type: 'AVRO', name: 'Avro', loadFormat }, options);
  }

  /**
   * Creates a Protobuf serde. It needs the text of the .proto file, but no generated code.
   *
   * @throws MoldauError INVALID_ARGUMENT if an option is invalid
   */
  protobuf<T = unknown>(options: ProtobufOptions = {}): RegistrySerde<T> {
    checkOptions('protobuf()', options, { ...SERDE_RULES, schema: true, message: true });
    checkSerdeOptions(options);
    const loadFormat = async () =>
      (await import('@moldau/schemas/native/protobuf-native')).ProtobufNativeCodec;
    return new CachingSerde({ ...this.#shared, type: 'PROTOBUF', name: 'Protobuf', loadFormat }, options);
  }

  /**
   * Creates a JSON Schema serde. A producer validates every value.
   *
   * @throws MoldauError INVALID_ARGUMENT if an option is invalid
   */
  jsonSchema<T = unknown>(options: JsonSchemaOptions = {}): RegistrySerde<T> {
    checkOptions('jsonSchema()', options, { ...SERDE_RULES, validateOnRead: 'boolean' });
    checkSerdeOptions(options);
    const loadFormat = async () => (await import('@moldau/schemas/native/json-native')).JsonNativeCodec;
    return new CachingSerde({ ...this.#shared, type: 'JSON', name: 'JSON', loadFormat }, options);
  }
}

/** Rejects the mistakes that would otherwise appear later as a TLS error or as the status 401. */
function checkRegistryOptions(options: SchemaRegistryOptions): void {
  checkOptions('SchemaRegistry', options ?? null, RULES);
  const { auth, tls, kafka } = options;
  if (kafka !== undefined && typeof kafka?.cluster?.credentials !== 'function')
    throw new MoldauError('INVALID_ARGUMENT', '"kafka" must be the result of connect().');
  if (
    auth !== undefined &&
    !('token' in auth ? auth.token : typeof auth.username === 'string' && typeof auth.password === 'string')
  )
    throw new MoldauError(
      'INVALID_ARGUMENT',
      '"auth" needs the strings "username" and "password", or a "token".',
    );
  if (typeof tls?.ca === 'string' && !tls.ca.includes('-----BEGIN'))
    throw new MoldauError(
      'INVALID_ARGUMENT',
      '"tls.ca" must be the text of a PEM file. If it is a path, read the file first.',
    );
}
