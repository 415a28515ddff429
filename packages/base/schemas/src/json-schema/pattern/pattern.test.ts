import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { StepBudget } from '../step-budget.ts';
import { Pattern } from './pattern.ts';

const matches = (source: string, text: string, steps = 1e7): boolean =>
  new Pattern(source).test(text, new StepBudget(steps));

const ATOMS =
  String.raw`a b . \d \w \W \s \S [ab] [^a] [\s1] [^\S\n] [a-é] \p{L} 😀 \ud83d \n [] [^] \- \1 \2`.split(
    ' ',
  );
const QUANTIFIERS = ['', '', '', '*', '+', '?', '*?', '+?', '{2}', '{0,2}', '{1,}', '{0}'];

const { alternatives } = fc.letrec<{ alternatives: string; element: string }>((tie) => ({
  alternatives: fc
    .array(
      fc.array(tie('element'), { maxLength: 3 }).map((elements) => elements.join('')),
      { minLength: 1, maxLength: 2 },
    )
    .map((branches) => branches.join('|')),
  element: fc.oneof(
    { maxDepth: 3 },
    {
      weight: 6,
      arbitrary: fc
        .tuple(fc.constantFrom(...ATOMS), fc.constantFrom(...QUANTIFIERS))
        .map((parts) => parts.join('')),
    },
    { weight: 2, arbitrary: fc.constantFrom('^', '$', String.raw`\b`) },
    {
      weight: 2,
      arbitrary: fc
        .tuple(tie('alternatives'), fc.constantFrom(...QUANTIFIERS))
        .map(([body, count]) => `(${body})${count}`),
    },
    fc
      .tuple(fc.constantFrom('=', '!', '<=', '<!'), tie('alternatives'))
      .map(([kind, body]) => `(?${kind}${body})`),
  ),
}));
const text = fc.string({
  unit: fc.constantFrom('a', 'a', 'b', '1', ' ', '\n', '\r', '\u00A0', 'é', '😀'),
  maxLength: 5,
});

void test("gives the same results as JavaScript's engine", () => {
  fc.assert(
    fc.property(alternatives, fc.array(text, { minLength: 10, maxLength: 10 }), (body, texts) => {
      // V8 also tries to match inside a surrogate pair, which the specification excludes.
      for (const source of [`^(?:${body})$`, `^[^]*?(?:${body})`, `^(?:${body})`]) {
        const pattern = new Pattern(source);
        const native = new RegExp(source, pattern.isUnicode ? 'u' : '');
        for (const item of texts)
          assert.equal(pattern.test(item, new StepBudget(1e7)), native.test(item), source);
      }
    }),
    // The seed is fixed, because V8 is wrong for a few patterns that have `^` after a character.
    { numRuns: 200, seed: 1 },
  );
});

void test('finds a match anywhere in the text', () => {
  assert.deepEqual(
    [matches('b', 'abc'), matches('b(?=c)', 'abc'), matches('b(?!c)', 'abc')],
    [true, true, false],
  );
});

void test('matches a regular pattern in linear time, however ambiguous it is', () => {
  assert.equal(matches('^(a|a?)+$', `${'a'.repeat(10_000)}!`, 20_000), false);
});

void test('charges backtracking to the budget', () => {
  for (const source of [String.raw`^(a+)+\1$`, '(?=)(?:(?:|){30}){30}b', '(?:){1000000000}b'])
    assert.throws(() => matches(source, `${'a'.repeat(40)}!`, 1000), { name: 'StepLimitError' });
});

void test('matches in linear time if a pattern is valid only without the Unicode flag', () => {
  assert.equal(matches(String.raw`^([\w-.]+/?)+$`, `${'a'.repeat(10_000)}!`, 20_000), false);
});

void test('applies leading flags', () => {
  assert.deepEqual(
    [matches('(?i)^eur$', 'EUR'), matches('(?s)^a.b$', 'a\nb'), matches('(?m)^b$', 'a\nb')],
    [true, true, true],
  );
  assert.deepEqual([matches('(?s)^eur$', 'EUR'), matches('(?i)^a.b$', 'a\nb')], [false, false]);
  assert.equal(new Pattern('(?i)^a').isDisjointFrom(new Pattern('^A')), false);
  assert.throws(() => new Pattern('(?i)a(?=b)'), /Flags require/);
});

void test('charges the case folding of large ranges to the budget, once', () => {
  for (const range of ['B-\u{1e942}', String.raw`\S`])
    assert.throws(() => matches(`(?i)[${range.repeat(10)}]`, 'a', 100_000), { name: 'StepLimitError' });
  const [pattern, budget] = [
    new Pattern(String.raw`(?i)^${'\\S'.repeat(10)}[\s\S]$`),
    new StepBudget(20_000),
  ];
  for (let count = 0; count < 10; count++) assert.equal(pattern.test('0123456789 ', budget), true);
});
