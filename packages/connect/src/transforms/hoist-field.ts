// HoistField: wraps the key or value in a struct with one field.

import { remembered } from '../data/schema.ts';
import { text } from '../settings/setting.ts';
import { definePartTransform } from './transform.ts';

export const hoistField = definePartTransform({
  name: 'HoistField',
  doc: 'wraps the key or value in a struct with one field',
  settings: { field: text("the field's name") },
  open({ field }) {
    const schemaOf = remembered((schema) => ({ type: 'struct' as const, fields: [{ ...schema, field }] }));
    return ({ schema, value }) => ({ schema: schema && schemaOf(schema), value: { [field]: value } });
  },
});
