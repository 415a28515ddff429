// Converters of single values: text, bytes, and numbers as Kafka's own serializers write them.

import { digitsOf, shortestFloat32, fromBigInt } from '../data/exact-number.ts';
import type { DataSchema } from '../data/schema.ts';
import { valueText } from '../data/value-text.ts';
import { type ConverterDefinition, defineConverter } from './converter.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

const STRING: DataSchema = { type: 'string', optional: true };
const BYTES: DataSchema = { type: 'bytes', optional: true };

const text = defineConverter({
  name: 'string',
  doc: 'text in UTF-8',
  classes: ['org.apache.kafka.connect.storage.StringConverter'],
  settings: {},
  open: () => ({
    read: (bytes) => ({ schema: STRING, value: decoder.decode(bytes) }),
    write: ({ schema, value }) => (value === null ? null : encoder.encode(valueText(value, schema))),
  }),
});

const bytes = defineConverter({
  name: 'bytes',
  doc: 'bytes as they are',
  classes: ['org.apache.kafka.connect.converters.ByteArrayConverter'],
  settings: {},
  open: () => ({
    read: (value) => ({ schema: BYTES, value }),
    write({ value }) {
      if (value === null || value instanceof Uint8Array) return value;
      throw new TypeError(`it has to be bytes, and is ${typeof value}`);
    },
  }),
});

interface FixedSize {
  readonly name: string;
  readonly type: DataSchema['type'];
  readonly size: number;
  readonly read: (view: DataView) => unknown;
  readonly write: (view: DataView, value: number | bigint) => void;
}

const FIXED: readonly FixedSize[] = [
  {
    name: 'short',
    type: 'int16',
    size: 2,
    read: (view) => view.getInt16(0),
    write: (view, value) => view.setInt16(0, Number(value)),
  },
  {
    name: 'integer',
    type: 'int32',
    size: 4,
    read: (view) => view.getInt32(0),
    write: (view, value) => view.setInt32(0, Number(value)),
  },
  {
    name: 'long',
    type: 'int64',
    size: 8,
    read: (view) => fromBigInt(view.getBigInt64(0)),
    write: (view, value) => view.setBigInt64(0, BigInt(value)),
  },
  {
    name: 'float',
    type: 'float',
    size: 4,
    read: (view) => shortestFloat32(view.getFloat32(0)),
    write: (view, value) => view.setFloat32(0, Number(value)),
  },
  {
    name: 'double',
    type: 'double',
    size: 8,
    read: (view) => view.getFloat64(0),
    write: (view, value) => view.setFloat64(0, Number(value)),
  },
  {
    name: 'boolean',
    type: 'boolean',
    size: 1,
    read: (view) => view.getInt8(0) !== 0,
    write: (view, value) => view.setInt8(0, Number(value)),
  },
];

function fixed({ name, type, size, read, write }: FixedSize): ConverterDefinition {
  const schema: DataSchema = { type, optional: true };
  return defineConverter({
    name,
    doc: `${type} in ${size} ${size === 1 ? 'byte' : 'bytes'}`,
    classes: [`org.apache.kafka.connect.converters.${name[0]!.toUpperCase()}${name.slice(1)}Converter`],
    settings: {},
    open: () => ({
      read(bytes) {
        if (bytes.length !== size)
          throw new TypeError(`it has ${bytes.length} bytes, and ${type} has ${size}`);
        return { schema, value: read(new DataView(bytes.buffer, bytes.byteOffset, size)) };
      },
      write({ value }) {
        if (value === null) return null;
        if ((type === 'boolean') !== (typeof value === 'boolean'))
          throw new TypeError(`it has to be ${type}, and is ${typeof value}`);
        const written = new Uint8Array(size);
        const view = new DataView(written.buffer);
        write(view, type === 'int64' ? BigInt(digitsOf(value)) : Number(value));
        return written;
      },
    }),
  });
}

export const PLAIN_CONVERTERS: readonly ConverterDefinition[] = [text, bytes, ...FIXED.map(fixed)];
