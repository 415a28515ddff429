// InsertHeader: adds a constant header to every record.

import { anyText, text } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

export const insertHeader = defineTransform({
  name: 'InsertHeader',
  doc: 'adds a header',
  settings: { header: text('its name'), 'value.literal': anyText('its value') },
  open({ header, 'value.literal': value }) {
    return (record) => ({ ...record, headers: [...record.headers, [header, value]] });
  },
});
