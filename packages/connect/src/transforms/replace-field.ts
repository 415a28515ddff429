// ReplaceField: removes and renames fields.
//
// Invariants: a rename never overwrites another field.

import { memoizeBySchema, setField } from '../data/schema.ts';
import { list } from '../settings/setting.ts';
import { copyFields, definePartTransform, duplicateField, NULL_TO_DEFAULT, withFields } from './transform.ts';

export const replaceField = definePartTransform({
  name: 'ReplaceField',
  doc: 'removes and renames fields',
  configDef: {
    exclude: list('the fields to remove', { default: [] }),
    include: list('if set, the only fields to keep', { default: [] }),
    renames: list('new names, as old:new', { default: [] }),
    ...NULL_TO_DEFAULT,
  },
  // Kafka 4.0 removed these aliases and ignores them, which lets through the fields that they were meant to
  // hide.
  aliases: { blacklist: 'exclude', whitelist: 'include' },
  check({ renames }) {
    const invalid = renames.find((item) => !/^[^:]+:[^:]+$/.test(item));
    return invalid === undefined ? [] : [`"renames": "${invalid}" is not old:new.`];
  },
  open({ exclude, include, renames, 'replace.null.with.default': defaults }) {
    const newNames = new Map(renames.map((item) => item.split(':') as [string, string]));
    const isKept = (name: string): boolean =>
      !exclude.includes(name) && (include.length === 0 || include.includes(name));
    const outputSchema = memoizeBySchema((schema) =>
      withFields(
        schema,
        schema
          .fields!.filter(({ field }) => isKept(field))
          .map((field) => ({ ...field, field: newNames.get(field.field) ?? field.field })),
      ),
    );
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      const fields: Record<string, unknown> = {};
      for (const [name, item] of Object.entries(copyFields(data, defaults))) {
        if (!isKept(name)) continue;
        const newName = newNames.get(name) ?? name;
        if (Object.hasOwn(fields, newName)) throw duplicateField(newName);
        setField(fields, newName, item);
      }
      return { schema: schema && outputSchema(schema), value: fields };
    };
  },
});
