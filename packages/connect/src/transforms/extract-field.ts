// The transforms that change the fields of a key or value. ExtractField replaces a struct with one of its
// fields.

import { parseFieldPath } from '../data/field-path.ts';
import { type Data, getField } from '../data/schema.ts';
import { oneOf, nonEmptyString } from '../settings/setting.ts';
import { definePartTransform, NULL_TO_DEFAULT, orDefault, requireField, requireStruct } from './transform.ts';

export const extractField = definePartTransform({
  name: 'ExtractField',
  doc: 'replaces a struct with one of its fields',
  configDef: {
    field: nonEmptyString('the field'),
    'field.syntax.version': oneOf('with V2, the field can be a path such as buyer.city', ['V1', 'V2'], {
      default: 'V1',
    }),
    ...NULL_TO_DEFAULT,
  },
  check: ({ field, 'field.syntax.version': syntax }) =>
    parseFieldPath(field, syntax) === undefined ? ['"field" has a backtick that is not closed.'] : [],
  open({ field, 'field.syntax.version': syntax, 'replace.null.with.default': defaults }) {
    const path = parseFieldPath(field, syntax)!;
    return (data) => path.reduce((parent, name) => extract(parent, name, defaults), data);
  },
});

/** Returns a field with its schema. A `json` field is returned as schemaless data. @throws DataError */
export function extract(parent: Data, name: string, defaults: boolean): Data {
  const schema = requireField(parent.schema, name);
  return {
    schema: schema?.type === 'json' ? undefined : schema,
    value: parent.value === null ? null : orDefault(getField(requireStruct(parent), name), schema, defaults),
  };
}
