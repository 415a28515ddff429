// The converters that use a schema registry, with the configs and defaults of Confluent's converters. Each
// format's code is loaded when its first schema is needed.

import { withKafkaCredentials } from '@moldau/schemas/client/kafka-credentials';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { STRATEGY_CLASSES } from '@moldau/schemas/client/wire-format';
import type { SchemaFormat } from '@moldau/schemas/codec/codec';
import { type Data, getField, isPlainObject, setField } from '@moldau/schemas/data/schema';
import type { SchemaType } from '@moldau/schemas/language';
import {
  boolean,
  integer,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  secret,
  urls,
} from '../../config/config-def.ts';
import { createTransport, transportConfigDef, validateTransportConfig } from '../../toolkit/http-client.ts';
import {
  type Converter,
  type ConverterContext,
  type ConverterDefinition,
  defineConverter,
  NO_ENVELOPE_CONFIGS,
} from '../converter.ts';
import { RegistryConverter } from './registry-converter.ts';

function subjectStrategy(part: string) {
  return optional(
    oneOf(
      `whether subjects are named after the topic (the default), the schema, or both. Applies to ${part}`,
      ['topic', 'record', 'topic-record'],
      { aliases: STRATEGY_CLASSES },
    ),
  );
}

const TRANSPORT = { tls: 'schema.registry.ssl.', proxy: 'proxy.' };

const CONNECTION_CONFIG_DEF = {
  'schema.registry.url': urls('the URLs of the schema registry. If one fails, the next is tried'),
  'basic.auth.credentials.source': optional(
    oneOf(
      'where the credentials come from. `USER_INFO` reads basic.auth.user.info. `SASL_INHERIT` uses those ' +
        'of the Kafka connection, and is not allowed on a worker',
      ['USER_INFO', 'SASL_INHERIT'],
    ),
  ),
  'basic.auth.user.info': optional(secret(nonEmptyString('the credentials, as user:password'))),
  'bearer.auth.credentials.source': optional(
    oneOf('where the token comes from. Only `STATIC_TOKEN` is supported, which reads bearer.auth.token', [
      'STATIC_TOKEN',
    ]),
  ),
  'bearer.auth.token': optional(secret(nonEmptyString('a bearer token, instead of a user and password'))),
  'request.timeout.ms': integer('the timeout of a request to the registry, in ms', {
    default: 10_000,
    min: 1,
  }),
  ...transportConfigDef(TRANSPORT),
};

/** The configs that the Avro, Protobuf and JSON Schema converters share. */
export const REGISTRY_CONFIG_DEF = {
  ...CONNECTION_CONFIG_DEF,
  'auto.register.schemas': boolean("whether a source's schema is registered if it is new", { default: true }),
  'normalize.schemas': boolean('whether the registry normalizes a schema when it registers or looks it up', {
    default: false,
  }),
  'use.latest.version': boolean(
    "whether to write with the subject's latest schema. Applies to schemaless records, and to all records if auto.register.schemas is false",
    { default: false },
  ),
  'use.schema.id': integer(
    'the id of the schema to write with; -1 for none. Applies to schemaless records, and to all ' +
      'records if auto.register.schemas is false',
    {
      default: -1,
      min: -1,
      max: 2 ** 31 - 1,
    },
  ),
  'key.subject.name.strategy': subjectStrategy('keys'),
  'value.subject.name.strategy': subjectStrategy('values'),
  'subject.name.strategy': subjectStrategy(
    'keys and values, unless key.subject.name.strategy or value.subject.name.strategy is set',
  ),
  'schemas.cache.config': integer('the maximum number of cached schemas', { default: 1000, min: 1 }),
};

const COMPATIBILITY_IGNORED_REASON = 'each record is checked against the schema that it is written with';

const COMMON = {
  aliases: {
    'schema.registry.basic.auth.user.info': 'basic.auth.user.info',
    'schema.registry.basic.auth.credentials.source': 'basic.auth.credentials.source',
    'schema.registry.proxy.host': 'proxy.host',
    'schema.registry.proxy.port': 'proxy.port',
    'schemas.cache.size': 'schemas.cache.config',
    'max.schemas.per.subject': 'schemas.cache.config',
  },
  ignoredConfigs: {
    ...NO_ENVELOPE_CONFIGS,
    'latest.compatibility.strict': COMPATIBILITY_IGNORED_REASON,
    'id.compatibility.strict': COMPATIBILITY_IGNORED_REASON,
  },
  check(this: void, config: ParsedConfig<typeof CONNECTION_CONFIG_DEF>): readonly string[] {
    const { 'basic.auth.user.info': user, 'bearer.auth.token': token } = config;
    if (user !== undefined && token !== undefined)
      return ['Set either "basic.auth.user.info" or "bearer.auth.token", not both.'];
    const source = config['basic.auth.credentials.source'];
    if (source === 'SASL_INHERIT' && (user ?? token) !== undefined)
      return ['SASL_INHERIT cannot be combined with "basic.auth.user.info" or "bearer.auth.token".'];
    if (user === undefined && source === 'USER_INFO')
      return ['"basic.auth.credentials.source" requires "basic.auth.user.info".'];
    if (token === undefined && config['bearer.auth.credentials.source'] !== undefined)
      return ['"bearer.auth.credentials.source" requires "bearer.auth.token".'];
    return validateTransportConfig(TRANSPORT, config);
  },
};

/** The configs that name the registry of a connector without a value converter. */
export const REGISTRY_CONNECTION = { configDef: CONNECTION_CONFIG_DEF, check: COMMON.check };

const IGNORE_DEFAULT = {
  'ignore.default.for.nullables': boolean('whether null is written as null even if the field has a default', {
    default: false,
  }),
};

export function openRegistryClient(
  config: ParsedConfig<typeof CONNECTION_CONFIG_DEF>,
  {
    allowedPaths,
    kafkaCredentials = {},
    registry: defaultRegistry,
  }: Pick<ConverterContext, 'allowedPaths' | 'kafkaCredentials' | 'registry'>,
): RegistryClient {
  const { 'basic.auth.user.info': credentials, 'bearer.auth.token': token } = config;
  const [username, ...password] = credentials?.split(':') ?? [];
  const options = {
    url: config['schema.registry.url'],
    auth:
      token !== undefined
        ? { token }
        : username === undefined
          ? undefined
          : { username, password: password.join(':') },
    requestTimeout: Math.min(config['request.timeout.ms'], 2 ** 31 - 1),
    transport: createTransport(TRANSPORT, config, allowedPaths),
    ...(defaultRegistry && { auth: defaultRegistry.auth }),
  };
  const inherits = config['basic.auth.credentials.source'] === 'SASL_INHERIT';
  return new RegistryClient(inherits ? withKafkaCredentials(options, kafkaCredentials) : options);
}

function open(
  type: SchemaType,
  config: ParsedConfig<typeof REGISTRY_CONFIG_DEF>,
  context: ConverterContext,
  loadFormat: () => Promise<SchemaFormat>,
): Converter {
  const { part, clock } = context;
  const schemaId = config['use.schema.id'];
  return new RegistryConverter(openRegistryClient(config, context), loadFormat, {
    urls: config['schema.registry.url'],
    type,
    part,
    register: config['auto.register.schemas'],
    normalize: config['normalize.schemas'],
    latest: config['use.latest.version'],
    schemaId: schemaId < 0 ? undefined : schemaId,
    strategy: config[`${part}.subject.name.strategy`] ?? config['subject.name.strategy'] ?? 'topic',
    cacheSize: config['schemas.cache.config'],
    now: () => clock.monotonic(),
  });
}

const avroConverter = defineConverter({
  ...COMMON,
  name: 'avro',
  doc: 'Avro, with a schema registry',
  classes: ['io.confluent.connect.avro.AvroConverter'],
  configDef: {
    ...REGISTRY_CONFIG_DEF,
    ...IGNORE_DEFAULT,
    'enhanced.avro.schema.support': boolean(
      "whether the struct field for each named type in an Avro union has the type's fully qualified" +
        ' name',
      { default: false },
    ),
    'connect.meta.data': boolean('whether a registered schema has the connect.* attributes', {
      default: true,
    }),
  },
  open: (config, context) =>
    open('AVRO', config, context, async () =>
      (await import('@moldau/schemas/avro/avro-codec')).avroFormat({
        qualifiedUnionFields: config['enhanced.avro.schema.support'],
        metadata: config['connect.meta.data'],
        replaceNull: !config['ignore.default.for.nullables'],
      }),
    ),
});

const protobufConverter = defineConverter({
  ...COMMON,
  name: 'protobuf',
  doc: 'Protobuf, with a schema registry',
  classes: ['io.confluent.connect.protobuf.ProtobufConverter'],
  configDef: {
    ...REGISTRY_CONFIG_DEF,
    ...IGNORE_DEFAULT,
    'flatten.unions': optional(
      boolean(
        'whether the fields of a oneof become direct fields of the message instead of a nested struct. ' +
          'Default: false if the converter is selected by its Java class name, otherwise true',
      ),
    ),
  },
  open(config, context) {
    const converter = open('PROTOBUF', config, context, async () =>
      (await import('@moldau/schemas/protobuf/protobuf-codec')).protobufFormat({
        flattenUnions: config['flatten.unions'] ?? !context.selectedByClassName,
        replaceNull: !config['ignore.default.for.nullables'],
      }),
    );
    return {
      read: (bytes, topic) => converter.read(bytes, topic),
      write: (data, topic, isExternal) => converter.write(fillOldRow(data), topic, isExternal),
    };
  },
});

const jsonSchemaConverter = defineConverter({
  ...COMMON,
  name: 'json-schema',
  doc: 'JSON, with a schema registry',
  classes: ['io.confluent.connect.json.JsonSchemaConverter'],
  configDef: {
    ...REGISTRY_CONFIG_DEF,
    ...IGNORE_DEFAULT,
    'decimal.format': oneOf('whether decimals are written in base64 or as numbers', ['BASE64', 'NUMERIC'], {
      default: 'BASE64',
    }),
    'json.fail.invalid.schema': boolean(
      'whether records are validated when they are read. They are always validated when they are written',
      { default: false },
    ),
  },
  open: (config, context) =>
    open('JSON', config, context, async () =>
      (await import('@moldau/schemas/json-schema/json-schema-codec')).jsonSchemaFormat({
        plainDecimals: config['decimal.format'] === 'NUMERIC',
        validateOnRead: config['json.fail.invalid.schema'],
        replaceNull: !config['ignore.default.for.nullables'],
      }),
    ),
});

export const REGISTRY_CONVERTERS: readonly ConverterDefinition[] = [
  avroConverter,
  protobufConverter,
  jsonSchemaConverter,
];

/**
 * In the old row of a change event, null also stands for a column that the database has not sent. Protobuf
 * has no null list or map, so it would reject every delete of a table that has one.
 */
function fillOldRow(data: Data): Data {
  const { schema, value } = data;
  if (schema?.name?.endsWith('.Envelope') !== true || !isPlainObject(value) || !isPlainObject(value.before))
    return data;
  const before = { ...value.before };
  for (const { field, type } of schema.fields?.find((each) => each.field === 'before')?.fields ?? [])
    if ((type === 'array' || type === 'map') && getField(before, field) === null)
      setField(before, field, type === 'array' ? [] : {});
  return { schema, value: { ...value, before } };
}
