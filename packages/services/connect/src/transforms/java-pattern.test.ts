import assert from 'node:assert/strict';
import { test } from 'node:test';
import { javaPattern, javaReplace, anchored } from './java-pattern.ts';

void test('accepts syntax common to Java and JavaScript, and rejects syntax whose meaning would differ', () => {
  for (const [pattern, text] of [
    ['(?i)CLICKS', 'clicks'],
    ['web\\-(\\w+)', 'web-clicks'],
    ['\\p{L}+', '책'],
    ['[a-z_.-]+', 'a.b-c'],
  ] as const)
    assert.ok(anchored(javaPattern(pattern)!).test(text), pattern);
  for (const pattern of ['(', 'a*+', '\\Qa.b\\E', '[a-z&&[^b]]', '\\p{Alpha}\\-', '(?>a)'])
    assert.equal(javaPattern(pattern), undefined, pattern);
});

void test('replaces an unmatched group with the empty string', () => {
  assert.equal(javaReplace('ab', javaPattern('a(x)?(b)')!, '[$1$2]'), '[b]');
});
