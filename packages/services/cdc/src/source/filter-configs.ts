// Finds the configs that are meant to hide a column, but would have no effect on any table.

import { type RawConfig, toConfigString } from '@moldau/connect/toolkit';
import { CONFIG_DEF, defineMasks } from './postgres-source-configs.ts';

const ENVELOPE_FIELDS = new Set([
  'before',
  'after',
  'source',
  'transaction',
  'op',
  'ts_ms',
  'ts_us',
  'ts_ns',
]);
const HIDES_FIELDS = /(?:MaskField|ReplaceField)\$Value$/;
const KEEPS_VALUE = /(?:\$Key|(?:Regex|Timestamp|Table|Topic)Router|Filter|InsertHeader|DropHeaders)$/;

/** Returns one error for each such config. */
export function findIneffectiveFilters(raw: RawConfig): string[] {
  const listOf = (name: string): string[] => toConfigString(raw[name])?.match(/[^,\s]+/g) ?? [];
  const known = { ...CONFIG_DEF, ...defineMasks(raw) };
  // With Debezium's class name, any other unknown config is only a warning.
  const errors = Object.keys(raw)
    .filter((name) => /^columns?[._]|^(?:exclude|include)d?\.columns?/i.test(name))
    .filter((name) => !Object.hasOwn(known, name) && listOf(name).length > 0)
    .map(
      (name) =>
        `"${name}" is not a known column filter. Use "column.exclude.list", "column.include.list", or a mask such as "column.mask.with.8.chars" or "column.mask.hash.v2.SHA-256.with.salt.SALT".`,
    );
  for (const alias of listOf('transforms')) {
    const type = toConfigString(raw[`transforms.${alias}.type`]) ?? '';
    if (KEEPS_VALUE.test(type)) continue;
    if (!HIDES_FIELDS.test(type)) break;
    for (const name of ['fields', 'exclude', 'blacklist'].map((key) => `transforms.${alias}.${key}`)) {
      if (listOf(name).some((field) => !ENVELOPE_FIELDS.has(field)))
        errors.push(
          `"${name}" would not hide a column, because the columns of a change event are inside "before" and "after". Use "column.exclude.list", or apply ExtractNewRecordState first.`,
        );
    }
    if (listOf(`transforms.${alias}.renames`).length > 0) break;
  }
  return errors;
}
