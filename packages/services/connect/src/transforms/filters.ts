// The transforms that drop records.

import { DataError } from '@moldau/schemas/data/data-error';
import { oneOf } from '../config/config-def.ts';
import { defineTransform } from './transform.ts';

/** Filter: drops every record that matches its predicate, or all records if it has no predicate. */
export const filter = defineTransform({
  name: 'Filter',
  doc: 'drops every record that matches its predicate',
  configDef: {},
  open: () => () => undefined,
});

/** Confluent's TombstoneHandler: drops or rejects records whose value is null. */
export const tombstoneHandler = defineTransform({
  name: 'TombstoneHandler',
  className: 'io.confluent.connect.transforms.TombstoneHandler',
  doc: 'drops or rejects tombstones',
  configDef: {
    behavior: oneOf(
      '`ignore` and `warn` both drop a tombstone without logging it. `fail` rejects it',
      ['ignore', 'warn', 'fail'],
      {
        default: 'warn',
      },
    ),
  },
  open:
    ({ behavior }) =>
    (record) => {
      if (record.value.value !== null) return record;
      if (behavior === 'fail')
        throw new DataError('The record is a tombstone, and the behavior of TombstoneHandler is fail.');
      return undefined;
    },
  warnings: ({ behavior }) =>
    behavior === 'warn' ? ['"behavior" is warn, but tombstones are dropped without a log message.'] : [],
});
