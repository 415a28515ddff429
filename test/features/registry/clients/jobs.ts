// The jobs of the client agents. An agent reads one job as JSON from stdin, and prints its result as JSON.
//
// Each format has one topic. Its schema is an order that refers to a customer schema in another subject, and
// each client adds one optional field to it.

export type SchemaType = 'AVRO' | 'PROTOBUF' | 'JSON';

export interface SchemaDefinition {
  readonly text: string;
  /** Protobuf only: the FileDescriptorProto in its JSON form, in place of generated code. */
  readonly descriptor?: object;
}

export interface FormatJob {
  readonly type: SchemaType;
  readonly topic: string;
  /** The reference name of the customer schema, which is also its subject. */
  readonly referenceName: string;
  readonly reference: SchemaDefinition;
  /** The agent registers each schema, and produces the value with it under the key. */
  readonly writes: readonly {
    readonly key: string;
    readonly schema: SchemaDefinition;
    readonly value: object;
  }[];
  /** The registry must reject this schema with status 409. */
  readonly incompatible: SchemaDefinition;
  /** The last version, for a deserializer that needs a reader schema. */
  readonly latest: SchemaDefinition;
}

export interface Job {
  /** `write` also calls every REST method of the client. */
  readonly action: 'write' | 'read';
  readonly bootstrap: string;
  readonly url: string;
  readonly formats: readonly FormatJob[];
  /** The number of records to read from each topic. */
  readonly count: number;
}

/** The result of `read`: each record's value, or the text of the error, by topic and key. */
export type ReadResult = Record<string, Record<string, unknown>>;

export const TYPES: readonly SchemaType[] = ['AVRO', 'PROTOBUF', 'JSON'];

const REFERENCE_NAMES = { AVRO: 'shop.Customer', PROTOBUF: 'shop/customer.proto', JSON: 'customer.json' };

export const topicOf = (type: SchemaType): string => `orders-${type.toLowerCase()}`;

/** Returns the two records of the client at `index`: one with the first schema, and one with its own. */
export function recordsOf(client: string, index: number): { key: string; notes: number; value: object }[] {
  return [0, index + 1].map((notes) => ({
    key: `${client} ${notes}`,
    notes,
    value: {
      id: `${client}-주문`,
      amount: -7 - notes,
      customer: { name: 'Ada' },
      ...Object.fromEntries(noteNames(notes).map((name) => [name, `${name} of ${client}`])),
    },
  }));
}

export function formatJob(type: SchemaType, client: string, index: number, clientCount: number): FormatJob {
  return {
    type,
    topic: topicOf(type),
    referenceName: REFERENCE_NAMES[type],
    reference: CUSTOMERS[type],
    writes: recordsOf(client, index).map(({ key, notes, value }) => ({
      key,
      schema: ORDERS[type](notes),
      value,
    })),
    incompatible: ORDERS[type](index + 1, 'string'),
    latest: ORDERS[type](clientCount),
  };
}

const noteNames = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => `note${index + 1}`);

const json = (schema: object): SchemaDefinition => ({ text: JSON.stringify(schema, null, 2) });

function protoFile(
  name: string,
  message: string,
  fields: string[][],
  dependency: string[],
): SchemaDefinition {
  const lines = fields.map(([type, field], index) => `  ${type} ${field} = ${index + 1};\n`);
  const imports = dependency.map((file) => `import "${file}";\n`);
  const field = fields.map(([type = '', fieldName], index) => ({
    name: fieldName,
    number: index + 1,
    label: 'LABEL_OPTIONAL',
    ...(type === 'Customer'
      ? { type: 'TYPE_MESSAGE', typeName: '.shop.Customer' }
      : { type: `TYPE_${type.toUpperCase()}` }),
  }));
  return {
    text: `syntax = "proto3";\npackage shop;\n${imports.join('')}\nmessage ${message} {\n${lines.join('')}}\n`,
    descriptor: {
      name,
      package: 'shop',
      syntax: 'proto3',
      dependency,
      messageType: [{ name: message, field }],
    },
  };
}

const CUSTOMERS: Record<SchemaType, SchemaDefinition> = {
  AVRO: json({
    type: 'record',
    name: 'Customer',
    namespace: 'shop',
    fields: [{ name: 'name', type: 'string' }],
  }),
  PROTOBUF: protoFile(REFERENCE_NAMES.PROTOBUF, 'Customer', [['string', 'name']], []),
  JSON: json({ $id: REFERENCE_NAMES.JSON, type: 'object', properties: { name: { type: 'string' } } }),
};

const ORDERS: Record<SchemaType, (notes: number, amountType?: string) => SchemaDefinition> = {
  AVRO: (notes, amountType = 'int') =>
    json({
      type: 'record',
      name: 'Order',
      namespace: 'shop',
      fields: [
        { name: 'id', type: 'string' },
        { name: 'amount', type: amountType },
        { name: 'customer', type: 'shop.Customer' },
        ...noteNames(notes).map((name) => ({ name, type: 'string', default: '' })),
      ],
    }),
  PROTOBUF: (notes, amountType = 'int32') =>
    protoFile(
      'shop/order.proto',
      'Order',
      [
        ['string', 'id'],
        [amountType, 'amount'],
        ['Customer', 'customer'],
        ...noteNames(notes).map((name) => ['string', name]),
      ],
      [REFERENCE_NAMES.PROTOBUF],
    ),
  JSON: (notes, amountType = 'integer') =>
    json({
      title: 'Order',
      type: 'object',
      properties: {
        id: { type: 'string' },
        amount: { type: amountType },
        customer: { $ref: REFERENCE_NAMES.JSON },
        ...Object.fromEntries(noteNames(notes).map((name) => [name, { type: 'string' }])),
      },
      required: ['id', 'amount', 'customer'],
      additionalProperties: false,
    }),
};
