// ValueToKey: replaces the key with a struct of some of the value's fields.

import { getField, memoizeBySchema } from '../data/schema.ts';
import { list } from '../settings/setting.ts';
import {
  defineTransform,
  fieldSchema,
  NULL_TO_DEFAULT,
  orDefault,
  requireField,
  requireStruct,
  withFields,
} from './transform.ts';

export const valueToKey = defineTransform({
  name: 'ValueToKey',
  doc: "replaces the key with some of the value's fields",
  configDef: { fields: list('the fields'), ...NULL_TO_DEFAULT },
  open({ fields, 'replace.null.with.default': defaults }) {
    const keySchema = memoizeBySchema((schema) =>
      withFields(
        { type: 'struct' },
        fields.map((field) => ({ ...requireField(schema, field)!, field })),
      ),
    );
    return (record) => {
      const { schema } = record.value;
      const struct = requireStruct(record.value);
      const entries = fields.map(
        (name) => [name, orDefault(getField(struct, name), fieldSchema(schema, name), defaults)] as const,
      );
      return {
        ...record,
        key: { schema: schema && keySchema(schema), value: Object.fromEntries(entries) },
      };
    };
  },
});
