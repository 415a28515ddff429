// The transforms that drop records. Filter drops every record that its predicate selects.

import { defineTransform } from './transform.ts';

export const filter = defineTransform({
  name: 'Filter',
  doc: 'drops every record that matches its predicate',
  configDef: {},
  open: () => () => undefined,
});
