// The list of built-in converters. The converters for strings, bytes, numbers and booleans are defined here,
// and use the formats of Kafka's serializers. The JSON and schema registry converters are imported.
//
// Invariant: text that the encoding cannot represent, and numbers outside the type's range, are rejected.

import { conform } from '@moldau/schemas/data/conform';
import { DataError, describeValue, mismatch } from '@moldau/schemas/data/data-error';
import { fromBigInt, shortestFloat32, toBigInt } from '@moldau/schemas/data/exact-number';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { decodeUtf8, encodeUtf8, valueText } from '@moldau/schemas/data/value-text';
import { oneOf } from '../config/config-def.ts';
import {
  type ConverterDefinition,
  defineConverter,
  NO_ENVELOPE_CONFIGS,
  NO_REGISTRY_CONFIGS,
} from './converter.ts';
import { jsonConverter } from './json-converter.ts';
import { REGISTRY_CONVERTERS } from './registry/registry-converters.ts';

const STRING: DataSchema = { type: 'string', optional: true };
const BYTES: DataSchema = { type: 'bytes', optional: true };
const ignoredConfigs = { ...NO_REGISTRY_CONFIGS, ...NO_ENVELOPE_CONFIGS };

interface Charset {
  decode(bytes: Uint8Array): string;
  encode(text: string): Uint8Array;
}

/**
 * Returns a charset that encodes each of the first `codePointCount` Unicode code points as one byte of the
 * same value.
 */
function singleByte(name: string, codePointCount: number): Charset {
  const requireEncodable = (text: string): string => {
    for (let index = 0; index < text.length; index++)
      if (text.charCodeAt(index) >= codePointCount)
        throw new DataError(`The text ${describeValue(text)} is not ${name}.`);
    return text;
  };
  return {
    decode: (bytes) => requireEncodable(Buffer.from(bytes).toString('latin1')),
    encode: (text) => Buffer.from(requireEncodable(text), 'latin1'),
  };
}

const CHARSETS = {
  'UTF-8': { decode: decodeUtf8, encode: encodeUtf8 },
  'ISO-8859-1': singleByte('ISO-8859-1', 256),
  'US-ASCII': singleByte('US-ASCII', 128),
} satisfies Record<string, Charset>;

const stringConverter = defineConverter({
  name: 'string',
  doc: 'text',
  classes: ['org.apache.kafka.connect.storage.StringConverter'],
  configDef: {
    'converter.encoding': oneOf('the character encoding', ['UTF-8', 'ISO-8859-1', 'US-ASCII'], {
      default: 'UTF-8',
      aliases: { UTF8: 'UTF-8', utf8: 'UTF-8' },
    }),
  },
  ignoredConfigs,
  open({ 'converter.encoding': encoding }) {
    const charset: Charset = CHARSETS[encoding];
    return {
      read: (bytes) => ({ schema: STRING, value: charset.decode(bytes) }),
      write: ({ schema, value }) => (value === null ? null : charset.encode(valueText(value, schema))),
    };
  },
});

const bytesConverter = defineConverter({
  name: 'bytes',
  doc: 'bytes, unchanged',
  classes: ['org.apache.kafka.connect.converters.ByteArrayConverter'],
  configDef: {},
  ignoredConfigs,
  open: () => ({
    read: (value) => ({ schema: BYTES, value }),
    write({ value }) {
      if (value === null || value instanceof Uint8Array) return value;
      throw mismatch('bytes', value);
    },
  }),
});

interface FixedSizeType {
  readonly name: string;
  readonly type: DataSchema['type'];
  readonly size: number;
  readonly read: (view: DataView) => unknown;
  readonly write: (view: DataView, value: unknown) => void;
}

const FIXED_SIZE_TYPES: readonly FixedSizeType[] = [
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
    write: (view, value) => view.setBigInt64(0, toBigInt(value)),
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
    read(view) {
      if (view.getUint8(0) > 1) throw mismatch('the byte 0 or 1', view.getUint8(0));
      return view.getUint8(0) === 1;
    },
    write: (view, value) => view.setInt8(0, Number(value)),
  },
];

function fixedSizeConverter({ name, type, size, read, write }: FixedSizeType): ConverterDefinition {
  const schema: DataSchema = { type, optional: true };
  return defineConverter({
    name,
    doc: `${type} in ${size} ${size === 1 ? 'byte' : 'bytes'}`,
    classes: [`org.apache.kafka.connect.converters.${name[0]!.toUpperCase()}${name.slice(1)}Converter`],
    configDef: {},
    ignoredConfigs,
    open: () => ({
      read(bytes) {
        if (bytes.length !== size) throw mismatch(`${size} bytes of ${type}`, bytes);
        return { schema, value: read(new DataView(bytes.buffer, bytes.byteOffset, size)) };
      },
      write({ value }) {
        if (value === null) return null;
        const bytes = new Uint8Array(size);
        write(new DataView(bytes.buffer), conform(schema, value));
        return bytes;
      },
    }),
  });
}

const PLAIN_CONVERTERS: readonly ConverterDefinition[] = [
  stringConverter,
  bytesConverter,
  ...FIXED_SIZE_TYPES.map(fixedSizeConverter),
];

export const CONVERTERS: readonly ConverterDefinition[] = [
  jsonConverter,
  ...PLAIN_CONVERTERS,
  ...REGISTRY_CONVERTERS,
];
