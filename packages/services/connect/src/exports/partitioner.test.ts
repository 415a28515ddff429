import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { escapeSegment } from './partitioner.ts';

void test('escapes the names that Azure, HDFS or Windows rejects', () => {
  const escape = (platform: NodeJS.Platform) =>
    ['Inc.', '..', '.snapshot', 'a\0b', 'a|b ', 'nul.txt'].map((text) => escapeSegment(text, platform));
  const everywhere = ['Inc%2E', '%2E%2E', '%2Esnapshot', 'a%00b'];
  assert.deepEqual(escape('linux'), [...everywhere, 'a|b ', 'nul.txt']);
  assert.deepEqual(escape('win32'), [...everywhere, 'a%7Cb%20', '%6E%75%6C.txt']);
});

void test('makes one valid segment of any text, which decodes to that text', () => {
  const unit = fc.oneof(
    fc.constantFrom('.', '/', '%', '\0', '\n', '\u0085', '\uFFFF', '한'),
    fc.string({ maxLength: 1 }),
  );
  fc.assert(
    fc.property(fc.string({ unit }), (text) => {
      const segment = escapeSegment(`a${text}`);
      assert.doesNotMatch(segment, /[\p{Cc}/\\]|\.$/u);
      assert.equal(decodeURIComponent(segment), `a${text}`);
    }),
  );
});
