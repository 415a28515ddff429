// HoistField: wraps the key or value in a struct with one field.

import { memoizeBySchema } from '../data/schema.ts';
import { nonEmptyString } from '../settings/setting.ts';
import { definePartTransform } from './transform.ts';

export const hoistField = definePartTransform({
  name: 'HoistField',
  doc: 'wraps the key or value in a struct with one field',
  configDef: { field: nonEmptyString("the field's name") },
  open({ field }) {
    const outputSchema = memoizeBySchema((schema) => ({ type: 'struct' as const, fields: [{ ...schema, field }] }));
    return ({ schema, value }) => ({ schema: schema && outputSchema(schema), value: { [field]: value } });
  },
});
