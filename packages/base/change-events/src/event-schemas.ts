// The schemas of Debezium's events for PostgreSQL, apart from those of a table's rows.

import type { DataSchema, FieldSchema, SchemaType } from '@moldau/schemas/data/schema';

/** The release of Debezium whose format the events have. It is their `source.version`. */
export const FORMAT_VERSION = '3.7.1.Final';

const required = (type: SchemaType, ...names: string[]): FieldSchema[] =>
  names.map((field) => ({ type, field }));
const optional = (type: SchemaType, ...names: string[]): FieldSchema[] =>
  names.map((field) => ({ type, optional: true, field }));
const struct = (name: string, ...fields: (FieldSchema | FieldSchema[])[]): DataSchema => ({
  type: 'struct',
  name,
  version: 1,
  fields: fields.flat(),
});

const SOURCE: FieldSchema = {
  ...struct(
    'io.debezium.connector.postgresql.Source',
    required('string', 'version', 'connector', 'name'),
    required('int64', 'ts_ms'),
    {
      type: 'string',
      optional: true,
      name: 'io.debezium.data.Enum',
      version: 1,
      parameters: {
        allowed: 'true,first,first_in_data_collection,last_in_data_collection,last,false,incremental',
      },
      default: 'false',
      field: 'snapshot',
    },
    required('string', 'db'),
    optional('string', 'sequence'),
    optional('int64', 'ts_us', 'ts_ns'),
    required('string', 'schema', 'table'),
    optional('int64', 'txId', 'lsn', 'xmin'),
    optional('string', 'origin'),
    optional('int64', 'origin_lsn'),
  ),
  field: 'source',
};

const TRANSACTION: FieldSchema = {
  ...struct(
    'event.block',
    required('string', 'id'),
    required('int64', 'total_order', 'data_collection_order'),
  ),
  optional: true,
  field: 'transaction',
};

export const MESSAGE_KEY = struct(
  'io.debezium.connector.postgresql.MessageKey',
  optional('string', 'prefix'),
);
const messageValue = (contentType: SchemaType): DataSchema =>
  struct(
    'io.debezium.connector.postgresql.MessageValue',
    required('string', 'op'),
    optional('int64', 'ts_ms'),
    SOURCE,
    TRANSACTION,
    {
      ...struct(
        'io.debezium.connector.postgresql.Message',
        optional('string', 'prefix'),
        optional(contentType, 'content'),
      ),
      field: 'message',
    },
  );

export const MESSAGE_VALUES = { bytes: messageValue('bytes'), text: messageValue('string') };

export const TRANSACTION_KEY = struct(
  'io.debezium.connector.common.TransactionMetadataKey',
  required('string', 'id'),
);
export const TRANSACTION_VALUE = struct(
  'io.debezium.connector.common.TransactionMetadataValue',
  required('string', 'status', 'id'),
  optional('int64', 'event_count'),
  {
    type: 'array',
    items: {
      ...struct('event.collection', required('string', 'data_collection'), required('int64', 'event_count')),
      optional: true,
    },
    optional: true,
    field: 'data_collections',
  },
  required('int64', 'ts_ms'),
);

export const HEARTBEAT_KEY = struct(
  'io.debezium.connector.common.ServerNameKey',
  required('string', 'serverName'),
);
export const HEARTBEAT_VALUE = struct('io.debezium.connector.common.Heartbeat', required('int64', 'ts_ms'));

export function envelopeSchema(prefix: string, row: DataSchema): DataSchema {
  const envelope = struct(
    `${prefix}.Envelope`,
    ['before', 'after'].map((field) => ({ ...row, optional: true, field })),
    SOURCE,
    TRANSACTION,
    required('string', 'op'),
    optional('int64', 'ts_ms', 'ts_us', 'ts_ns'),
  );
  return { ...envelope, version: 2 };
}
