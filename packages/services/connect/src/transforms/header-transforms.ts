// The transforms that change headers: HeaderFrom, DropHeaders and InsertHeader.

import type { HeaderValue } from '@moldau/client';
import { getField, memoizeBySchema } from '@moldau/schemas/data/schema';
import { headerText } from '@moldau/schemas/data/value-text';
import { list, nonEmptyString, oneOf, string } from '../config/config-def.ts';
import {
  copyFields,
  type DataRecord,
  defineTransform,
  NULL_TO_DEFAULT,
  orDefault,
  requireField,
  requireStruct,
  type TransformDefinition,
  withFields,
} from './transform.ts';

const HEADER_FROM_CONFIG_DEF = {
  fields: list('the fields'),
  headers: list('the names of the headers, in the same order'),
  operation: oneOf('`move` removes the fields. `copy` keeps them', ['move', 'copy']),
  ...NULL_TO_DEFAULT,
};

/** HeaderFrom: copies or moves fields to headers, as text. */
export const headerFrom: TransformDefinition<typeof HEADER_FROM_CONFIG_DEF> = {
  name: 'HeaderFrom',
  doc: 'copies or moves fields to headers',
  hasKeyValueVariants: true,
  configDef: HEADER_FROM_CONFIG_DEF,
  check: ({ fields, headers }) =>
    fields.length === headers.length ? [] : ['"headers" must have as many names as "fields".'],
  open({ fields, headers, operation, 'replace.null.with.default': replaceNull }, part) {
    const remainingSchema = memoizeBySchema((schema) =>
      withFields(
        schema,
        schema.fields!.filter(({ field }) => !fields.includes(field)),
      ),
    );
    return (record): DataRecord => {
      const { schema } = record[part];
      const struct = requireStruct(record[part]);
      const added = fields.map((name, index): readonly [string, HeaderValue] => {
        const field = requireField(schema, name);
        const value = orDefault(getField(struct, name), field, replaceNull);
        return [headers[index]!, value === null ? null : headerText(value, field)];
      });
      const copied = { ...record, headers: [...record.headers, ...added] };
      if (operation === 'copy') return copied;
      const remaining = Object.fromEntries(
        Object.entries(copyFields(record[part], replaceNull)).filter(([name]) => !fields.includes(name)),
      );
      return { ...copied, [part]: { schema: schema && remainingSchema(schema), value: remaining } };
    };
  },
};

/** DropHeaders: removes headers by name. */
export const dropHeaders = defineTransform({
  name: 'DropHeaders',
  doc: 'removes headers',
  configDef: { headers: list('the names of the headers to remove') },
  open({ headers }) {
    const names = new Set(headers);
    return (record) => ({ ...record, headers: record.headers.filter(([name]) => !names.has(name)) });
  },
});

/** InsertHeader: adds a constant header to every record. */
export const insertHeader = defineTransform({
  name: 'InsertHeader',
  doc: 'adds a header',
  configDef: {
    header: nonEmptyString('the name of the header'),
    'value.literal': string('the value of the header'),
  },
  open({ header, 'value.literal': value }) {
    return (record) => ({ ...record, headers: [...record.headers, [header, value]] });
  },
});
