// InsertField: adds a record's metadata, or a constant, as fields.

import { DataError } from '../data/data-error.ts';
import { type DataSchema, memoizeBySchema, setField, TIMESTAMP } from '../data/schema.ts';
import { string, optional, nonEmptyString } from '../settings/setting.ts';
import {
  copyFields,
  type DataRecord,
  definePartTransform,
  NULL_TO_DEFAULT,
  withFields,
} from './transform.ts';

/** The metadata that can be inserted, by the config that names its field. */
const METADATA: readonly (readonly [`${string}.field`, DataSchema, (record: DataRecord) => unknown])[] = [
  ['topic.field', { type: 'string' }, (record) => record.topic],
  ['partition.field', { type: 'int32' }, (record) => record.partition],
  [
    'offset.field',
    { type: 'int64' },
    ({ offset }) => {
      if (offset === undefined)
        throw new DataError('A source record has no offset. Use "offset.field" only in sinks.');
      return offset;
    },
  ],
  ['timestamp.field', { type: 'int64', name: TIMESTAMP, version: 1 }, (record) => record.timestamp],
];

export const insertField = definePartTransform({
  name: 'InsertField',
  doc: "adds the record's metadata, or a constant, as fields",
  configDef: {
    'topic.field': optional(
      nonEmptyString('the field for the topic. The suffix ! makes this or any other field required'),
    ),
    'partition.field': optional(nonEmptyString('the field for the partition')),
    'offset.field': optional(nonEmptyString('the field for the offset; sinks only')),
    'timestamp.field': optional(nonEmptyString("the field for the record's timestamp")),
    'static.field': optional(nonEmptyString('the field for static.value')),
    'static.value': optional(string('the constant')),
    ...NULL_TO_DEFAULT,
  },
  check(config) {
    const { 'static.field': field, 'static.value': value } = config;
    if (field !== undefined && value === undefined) return ['"static.field" requires "static.value".'];
    if (field === undefined && value !== undefined) return ['"static.value" requires "static.field".'];
    const any =
      field !== undefined || METADATA.some(([configName]) => config[configName as 'topic.field'] !== undefined);
    return any ? [] : ['InsertField has nothing to insert. Set a config such as "topic.field".'];
  },
  open(config) {
    const { 'static.value': constant, 'replace.null.with.default': defaults } = config;
    const inserted = [...METADATA, ['static.field', { type: 'string' }, () => constant] as const].flatMap(
      ([configName, schema, getValue]) => {
        const name = config[configName as 'topic.field'];
        if (name === undefined) return [];
        return {
          getValue,
          field: {
            ...schema,
            ...(name.endsWith('!') ? {} : { optional: true }),
            field: name.replace(/[!?]$/, ''),
          },
        };
      },
    );
    const outputSchema = memoizeBySchema((schema) =>
      withFields(schema, [...schema.fields!, ...inserted.map(({ field }) => field)]),
    );
    return (data, record) => {
      const { schema, value } = data;
      if (value === null) return data;
      const fields = copyFields(data, defaults);
      for (const { getValue, field } of inserted) {
        const found = getValue(record);
        if (found !== undefined)
          setField(
            fields,
            field.field,
            schema !== undefined && 'name' in field ? new Date(found as number) : found,
          );
        else if (schema !== undefined) setField(fields, field.field, null);
      }
      return { schema: schema && outputSchema(schema), value: fields };
    };
  },
});
