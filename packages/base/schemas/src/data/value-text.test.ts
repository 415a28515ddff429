import assert from 'node:assert/strict';
import { test } from 'node:test';
import { headerText } from './value-text.ts';

void test('headerText rejects an unpaired surrogate, which UTF-8 would replace', () => {
  for (const value of ['a\uD800', ['a\uD800'], { 'a\uD800': 1 }])
    assert.throws(() => headerText(value), /unpaired surrogate/);
  assert.equal(headerText(['😀']), '["😀"]');
});
