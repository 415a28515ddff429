// Generates the TypeScript types of the rows that `cdcTable()` reads. It needs only the database's catalog.

import { ConnectorFailure, findConverter, type RawConfig, toConfigString } from '@moldau/connect/toolkit';
import { NodeClock } from '@moldau/runtime/node';
import { avroSchemaFor } from '@moldau/schemas/avro/avro-schema-for';
import { getLogicalType, getTemporalType, isDecimal } from '@moldau/schemas/data/logical-type';
import { type PayloadStyle, READABLE } from '@moldau/schemas/data/payload';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { declareAvroTypes } from '@moldau/schemas/typescript/avro-types';
import {
  arrayOf,
  mapOf,
  objectOf,
  type ObjectShape,
  stringLiteral,
  type Type,
  TypeFile,
  type TypeOptions,
  union,
  UNKNOWN,
} from '@moldau/schemas/typescript/type-file';
import { qualify } from '../source/capture-config.ts';
import { ColumnFilter } from '../source/column-filter.ts';
import { describeSelectedTables } from '../source/server/describe-selected-tables.ts';
import { openInspectedSource } from './inspected-source.ts';

type RowStyle = PayloadStyle & Pick<TypeOptions, 'longs'>;

/**
 * Returns the text of a module that has one interface for each table of a source's config.
 *
 * @throws ConfigError, ConnectorFailure or RetriableError
 */
export async function rowTypes(raw: RawConfig, { longs }: Pick<TypeOptions, 'longs'>): Promise<string> {
  using source = await openInspectedSource(raw, new NodeClock());
  const { config, conversion, connection, publication, catalog } = source;
  const converter = findConverter(toConfigString(raw['value.converter']) ?? 'json')?.name;
  if (conversion.transform !== undefined || (converter !== 'json' && converter !== 'avro'))
    throw new ConnectorFailure(
      'The database gives the types only for JSON and Avro without transforms. Run "moldau schemas types" with the subject of the topic.',
    );
  const filter = new ColumnFilter(config.columnRules);
  const unmatched = filter.check(await catalog.readAttributes());
  if (unmatched.length > 0) throw new ConnectorFailure(unmatched.join('\n'));
  const plainDecimals = toConfigString(raw['value.converter.decimal.format'])?.toUpperCase() === 'NUMERIC';
  const style = conversion.value === undefined ? READABLE : { plainDecimals };
  const file = new TypeFile();
  for (const table of await describeSelectedTables(connection, config.publication, publication)) {
    if (config.roleOf(table) !== 'data') continue;
    const { rowSchema, topic } = source.createFormat(table, filter);
    const name = `${table.schema === 'public' ? table.name : qualify(table)} row`;
    if (converter === 'avro')
      declareAvroTypes(
        file,
        { text: JSON.stringify(avroSchemaFor(rowSchema)), references: [] },
        { name, longs },
      );
    else
      file.declare(table, {
        names: [name],
        doc: `A row of the topic ${topic}.`,
        build: () => toShape(rowSchema, { ...style, longs }),
      });
  }
  return file.print(config.topicPrefix, 'moldau cdc types');
}

/** A row lacks a nullable column that was added after its last event. */
function toShape({ fields = [] }: DataSchema, style: RowStyle): ObjectShape {
  return {
    properties: fields.map((field) => ({
      name: field.field,
      type: toType(field, style),
      isOptional: field.optional === true,
    })),
  };
}

/** Returns the type of what `cdcTable()` makes of `toPayload`. */
function toType(schema: DataSchema, style: RowStyle): Type {
  if (schema.optional === true) return union(toType({ ...schema, optional: false }, style), ['null']);
  const long = style.longs === 'number' ? ['number'] : ['number', 'bigint'];
  if (style.plainDecimals === true && isDecimal(schema)) return long;
  if (style.isoTimes === true && getLogicalType(schema)?.kind === 'decimal') return long;
  if (style.isoTimes === true && getTemporalType(schema) !== undefined) return ['string'];
  switch (schema.type) {
    case 'struct':
      return objectOf(toShape(schema, style));
    case 'array':
      return arrayOf(toType(schema.items!, style));
    case 'map':
      return mapOf(toType(schema.values!, style));
    case 'json':
      return UNKNOWN;
    case 'boolean':
      return ['boolean'];
    case 'string':
    case 'bytes':
      return ['string'];
    case 'float':
    case 'double':
      return ['number', ...['NaN', 'Infinity', '-Infinity'].map(stringLiteral)];
    case 'int64':
      return long;
    default:
      return ['number'];
  }
}
