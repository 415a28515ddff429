// InsertHeader: adds a constant header to every record.

import { string, nonEmptyString } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

export const insertHeader = defineTransform({
  name: 'InsertHeader',
  doc: 'adds a header',
  configDef: { header: nonEmptyString('the name of the header'), 'value.literal': string('the value of the header') },
  open({ header, 'value.literal': value }) {
    return (record) => ({ ...record, headers: [...record.headers, [header, value]] });
  },
});
