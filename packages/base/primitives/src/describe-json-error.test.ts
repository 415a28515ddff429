import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeJsonError } from './describe-json-error.ts';

test('says what is wrong with JSON without quoting it', () => {
  const padding = ' '.repeat(100);
  for (const text of ['hidden', `[${padding}hidden${padding}]`, `["hidden", ', "hidden"]`, '["hidden" 1]'])
    assert.throws(
      () => JSON.parse(text),
      (error: Error) =>
        /^(?:Une|E)xpected/.test(describeJsonError(error)) && !/idden/.test(describeJsonError(error)),
      text,
    );
});
