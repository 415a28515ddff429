import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { findCatastrophicRepetition } from './catastrophic-repetition.ts';
import { Pattern } from './pattern.ts';

const find = (source: string): string | undefined => findCatastrophicRepetition(new Pattern(source));

void test('finds repetitions that take exponential time', () => {
  const sources = String.raw`(a+)+ (a*)* (a|a)* (ab|a|b)* (a|aa)+ (\w+\s?)* (\d|\w)+ (x+x+)+ (.*a){20} (a?){30}
    (a{1,50}){1,50} (\p{L}|é)+ ([a-z]+.)+`;
  for (const source of sources.split(/\s+/)) assert.equal(find(`^${source}$`), source);
  assert.equal(find('^(?=(a+)+$)'), '(a+)+');
});

void test('accepts common patterns', () => {
  const sources = String.raw`
    ^(?!\.)(?!.*\.\.)([A-Za-z0-9_'+\-\.]*)[A-Za-z0-9_+-]@([A-Za-z0-9][A-Za-z0-9\-]*\.)+[A-Za-z]{2,}$
    ^(?!^[-+.]*$)[+-]?0*\d*\.?\d*$
    ^\S+@\S+\.\S+$ ^[\w-.]+$ ^[a-z0-9]+(?:-[a-z0-9]+)*$ ^(?:[0-9a-f]{2}){16}$ ^(\d{1,3}\.){3}\d{1,3}$
    ^"(?:[^"\\]|\\.)*"$ ^(.|\n)*$ ^(/[^/]+)+/?$ ^(?:(?!ab)a|ab|b)*$
    ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
    ^(0|[1-9]\d*)(?:-((?:0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)(?:\.(?:0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*))*))?$`;
  for (const source of sources.trim().split(/\s+/)) assert.equal(find(source), undefined, source);
});

void test("accepts all of zod's patterns", () => {
  const expressions = Object.values(z.regexes).filter((item) => item instanceof RegExp);
  assert.ok(expressions.length > 30);
  for (const { source } of [...expressions, z.regexes.emoji(), z.regexes.datetime({})])
    assert.equal(find(source), undefined, source);
});
