// DropHeaders: removes headers by name.

import { list } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

export const dropHeaders = defineTransform({
  name: 'DropHeaders',
  doc: 'removes headers',
  configDef: { headers: list('the names of the headers to remove') },
  open({ headers }) {
    const names = new Set(headers);
    return (record) => ({ ...record, headers: record.headers.filter(([name]) => !names.has(name)) });
  },
});
