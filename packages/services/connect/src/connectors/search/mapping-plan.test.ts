import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { type DocumentRules, MappingPlan } from './mapping-plan.ts';

const RULES: DocumentRules = {
  schema: undefined,
  admits: () => true,
  onUnmapped() {},
  onTooLong() {},
  onRenamed() {},
};

test('stores a value under another name if its field has the other kind, object or scalar', () => {
  const plan = new MappingPlan({}, 1000);
  plan.place({ page: 404, buyer: {} }, RULES);
  assert.deepEqual(plan.place({ page: { a: 1 }, buyer: 'ada' }, RULES), {
    page__conflict: { a: 1 },
    buyer__conflict: 'ada',
  });
});

test('a number as the first value of a field makes the index reject no later text', () => {
  const plan = new MappingPlan({}, 1000);
  plan.place({ page: 404 }, RULES);
  assert.partialDeepStrictEqual(plan.additions, [['page', { type: 'double', ignore_malformed: true }]]);
});

test('plans fields up to exactly the limit of the index, which also counts their subfields', () => {
  const plan = new MappingPlan({ properties: { old: { type: 'long' } } }, 5);
  const unmapped: string[] = [];
  plan.place({ a: 'x', b: 'x', c: {} }, { ...RULES, onUnmapped: (path) => unmapped.push(path) });
  assert.deepEqual(unmapped, ['c']);
});

const BUYER: DataSchema = { type: 'struct', fields: [{ field: 'buyer', type: 'struct', fields: [] }] };
for (const name of ['_doc_count', 'page__conflict', 'buyer.role'])
  test(`rejects an event with the field ${name}`, () => {
    const plan = new MappingPlan({}, 1000);
    assert.throws(() => plan.place({ [name]: 1 }, { ...RULES, schema: BUYER }), /is reserved|would bypass/);
  });
