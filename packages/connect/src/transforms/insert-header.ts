// InsertHeader: adds a constant header to every record.

import { anyText, text } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

export const insertHeader = defineTransform({
  name: 'InsertHeader',
  doc: 'adds a header',
  settings: { header: text('the name of the header'), 'value.literal': anyText('the value of the header') },
  open({ header, 'value.literal': value }) {
    return (record) => ({ ...record, headers: [...record.headers, [header, value]] });
  },
});
