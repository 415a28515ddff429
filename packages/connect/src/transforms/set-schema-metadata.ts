// SetSchemaMetadata: changes the name or the version of a schema.

import { DataError } from '../data/data-error.ts';
import { memoizeBySchema } from '../data/schema.ts';
import { optional, nonEmptyString, integer } from '../settings/setting.ts';
import { copyFields, definePartTransform, NULL_TO_DEFAULT } from './transform.ts';

export const setSchemaMetadata = definePartTransform({
  name: 'SetSchemaMetadata',
  doc: 'sets the name or version of the schema',
  configDef: {
    'schema.name': optional(nonEmptyString('the name')),
    'schema.version': optional(integer('the version')),
    ...NULL_TO_DEFAULT,
  },
  check: ({ 'schema.name': name, 'schema.version': version }) =>
    name === undefined && version === undefined ? ['"schema.name" or "schema.version" is missing.'] : [],
  open({ 'schema.name': name, 'schema.version': version, 'replace.null.with.default': defaults }) {
    const outputSchema = memoizeBySchema((schema) => ({
      ...schema,
      ...(name === undefined ? {} : { name }),
      ...(version === undefined ? {} : { version }),
    }));
    return (data) => {
      const { schema, value } = data;
      if (schema !== undefined) {
        const struct = schema.type === 'struct' && value !== null;
        return { schema: outputSchema(schema), value: struct ? copyFields(data, defaults) : value };
      }
      if (value === null) return data;
      throw new DataError('SetSchemaMetadata requires a schema, but the record has none.');
    };
  },
});
