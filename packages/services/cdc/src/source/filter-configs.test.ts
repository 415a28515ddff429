import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findIneffectiveFilters } from './filter-configs.ts';

test('a misspelled column filter, and a mask that cannot reach the row, are errors', () => {
  const transforms = {
    'transforms.mask.type': 'org.apache.kafka.connect.transforms.MaskField$Value',
    'transforms.mask.fields': 'password',
    'transforms.route.type': 'RegexRouter',
    'transforms.unwrap.type': 'ExtractNewRecordState',
  };
  for (const [raw, count] of [
    [{ 'column.exclude.list': 'public.t.password' }, 0],
    [{ 'column.mask.with.8.chars': 'public.t.password' }, 0],
    [{ 'column.mask.hash.MD2.with.salt.a': 'public.t.password' }, 1],
    [{ 'column.excludes.list': 'public.t.password' }, 1],
    [{ ...transforms, transforms: 'route, mask, unwrap' }, 1],
    [{ ...transforms, transforms: 'unwrap, mask' }, 0],
    [{ ...transforms, transforms: 'mask', 'transforms.mask.fields': 'ts_ms' }, 0],
  ] as const)
    assert.equal(findIneffectiveFilters(raw).length, count, JSON.stringify(raw));
});
