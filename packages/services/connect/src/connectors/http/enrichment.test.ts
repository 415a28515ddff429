import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { Enrichment, FACT_NAMES } from './enrichment.ts';

test("a declared field never keeps the visitor's value, even if the request lacks the fact", () => {
  const fields = ['isBot', 'httpReferrer'].map((field) => ({ field, type: 'string' }));
  const event = { isBot: true, httpReferrer: 'forged', userAgent: 'undeclared' };
  new Enrichment(FACT_NAMES).fillFields(event, [['isBot', 'false']], {
    type: 'struct',
    fields,
  } as DataSchema);
  assert.deepEqual(event, { isBot: false, userAgent: 'undeclared' });
});
