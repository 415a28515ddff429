// An Avro schema for data that a source describes, as Confluent's converter makes it.

import { hasDefault } from '../../data/conform.ts';
import { DATE, type DataSchema, DECIMAL, TIME, TIMESTAMP } from '../../data/schema.ts';

const TYPES: Readonly<Partial<Record<DataSchema['type'], string>>> = {
  int8: 'int',
  int16: 'int',
  int32: 'int',
  int64: 'long',
};
const LOGICAL: Readonly<Record<string, string>> = {
  [TIMESTAMP]: 'timestamp-millis',
  [TIME]: 'time-millis',
  [DATE]: 'date',
};
const NAMESPACE = 'io.confluent.connect.avro';

/** @throws TypeError when Avro has no such data */
export function avroSchemaFor(schema: DataSchema): unknown {
  const names = new Set<string>();
  const convert = (each: DataSchema): unknown => {
    const type = bare(each);
    // The first type of a union is that of the default.
    return each.optional === true ? (hasDefault(each) ? [type, 'null'] : ['null', type]) : type;
  };
  const bare = (each: DataSchema): unknown => {
    const { type, name, items, keys, values } = each;
    switch (type) {
      case 'struct':
        return record(each);
      case 'array':
        return { type: 'array', items: convert(items!) };
      case 'map':
        if (keys!.type !== 'string') throw new TypeError('Avro has no maps whose keys are not text');
        return { type: 'map', values: convert(values!) };
      default: {
        if (name === DECIMAL)
          return {
            type: 'bytes',
            logicalType: 'decimal',
            precision: 64,
            scale: Number(each.parameters?.['scale'] ?? 0),
          };
        const plain = TYPES[type] ?? type;
        return name !== undefined && name in LOGICAL ? { type: plain, logicalType: LOGICAL[name] } : plain;
      }
    }
  };
  const record = ({ name, doc, fields }: DataSchema): unknown => {
    const wanted = name ?? `${NAMESPACE}.ConnectDefault`;
    let free = wanted;
    for (let number = 2; names.has(free); number++) free = `${wanted}${number}`;
    names.add(free);
    const dot = free.lastIndexOf('.');
    return {
      type: 'record',
      name: free.slice(dot + 1),
      ...(dot < 0 ? {} : { namespace: free.slice(0, dot) }),
      ...(doc === undefined ? {} : { doc }),
      fields: fields!.map((field) => ({
        name: field.field,
        type: convert(field),
        ...(hasDefault(field)
          ? { default: field.default }
          : field.optional === true
            ? { default: null }
            : {}),
      })),
    };
  };
  return convert(schema);
}
