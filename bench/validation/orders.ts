// An order of about 1 KB in each schema format. Each order has five fields and a list of line items with five
// fields each. The formats differ in the number of items that fit.
import { SeededRandom } from '@moldau/runtime/simulated';
import { avroFormat } from '@moldau/schemas/avro/avro-codec';
import { writeFrame } from '@moldau/schemas/client/wire-format';
import { jsonSchemaFormat } from '@moldau/schemas/json-schema/json-schema-codec';
import type { SchemaType } from '@moldau/schemas/language';
import { protobufFormat } from '@moldau/schemas/protobuf/protobuf-codec';
import { RECORD_BYTES } from '../compressed/replay.ts';

const avroRecord = (name: string, fields: Record<string, unknown>): object => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
});

const jsonObject = (types: Record<string, string | object>): object => ({
  type: 'object',
  properties: Object.fromEntries(
    Object.entries(types).map(([name, type]) => [name, typeof type === 'string' ? { type } : type]),
  ),
  required: Object.keys(types),
  additionalProperties: false,
});

const AVRO_ITEM = avroRecord('Item', {
  sku: 'string',
  title: 'string',
  quantity: 'int',
  price: 'double',
  gift: 'boolean',
});
const JSON_ITEM = jsonObject({
  sku: 'string',
  title: 'string',
  quantity: 'integer',
  price: 'number',
  gift: 'boolean',
});

export const ORDER_SCHEMAS: Readonly<Record<SchemaType, string>> = {
  AVRO: JSON.stringify(
    avroRecord('Order', {
      id: 'long',
      customer: 'string',
      note: 'string',
      paid: 'boolean',
      items: { type: 'array', items: AVRO_ITEM },
    }),
  ),
  PROTOBUF: `syntax = "proto3";
    message Order { int64 id = 1; string customer = 2; string note = 3; bool paid = 4; repeated Item items = 5; }
    message Item { string sku = 1; string title = 2; int32 quantity = 3; double price = 4; bool gift = 5; }`,
  JSON: JSON.stringify(
    jsonObject({
      id: 'integer',
      customer: 'string',
      note: 'string',
      paid: 'boolean',
      items: { type: 'array', items: JSON_ITEM },
    }),
  ),
};

export const ITEMS_PER_ORDER: Readonly<Record<SchemaType, number>> = { AVRO: 15, PROTOBUF: 13, JSON: 7 };
const FORMATS = { AVRO: avroFormat(), PROTOBUF: protobufFormat(), JSON: jsonSchemaFormat() };

/** Returns a source of values in the wire format. A note pads each value to within a byte of RECORD_BYTES. */
export function orderValues(type: SchemaType, schemaId: number): () => Uint8Array {
  const codec = FORMATS[type].createCodec({ text: ORDER_SCHEMAS[type], references: [] });
  const random = new SeededRandom(1);
  const words = Array.from({ length: 300 }, () => random.integer(36 ** 6).toString(36));
  const text = (count: number): string =>
    Array.from({ length: count }, () => words[random.integer(words.length)]).join(' ');
  const encode = (value: object): Uint8Array =>
    writeFrame(schemaId, codec.write({ schema: undefined, value }));
  return () => {
    const items = Array.from({ length: ITEMS_PER_ORDER[type] }, () => ({
      sku: `SKU-${random.integer(1e6)}`,
      title: text(5),
      quantity: 1 + random.integer(9),
      price: random.integer(10_000) / 100,
      gift: random.integer(2) === 0,
    }));
    const order = { id: random.integer(2 ** 30), customer: text(2), note: '', paid: true, items };
    return encode({ ...order, note: text(60).slice(0, RECORD_BYTES - encode(order).length) });
  };
}
