import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { ExactNumber } from '../data/exact-number.ts';
import { compileSchema } from './compile-schema.ts';
import { isMultipleOf } from './json-instance.ts';
import { Evaluator } from './json-schema-validator.ts';
import { createQuickCheck } from './quick-check.ts';
import { StepBudget } from './step-budget.ts';

const budget = new StepBudget(Infinity);
const compile = (schema: unknown) => {
  const { root } = compileSchema({ text: JSON.stringify(schema), references: [] }, { isNew: false });
  return { root, check: createQuickCheck(root, new Map([['date-time', () => false]])) };
};
const tagged = (a: unknown, required = ['a']) => ({
  type: 'object',
  properties: { a: { const: a } },
  required,
});

const SCALARS = [null, true, 0, 1, 2, 1.5, 0.07, '', 'a', 'ba', '😀', '2026-04-31T00:00:00.000Z'];
const VALUES = [
  [],
  {},
  ...SCALARS.flatMap((each) => [each, [each], [1, each], { a: each }, { a: 1, b: each }]),
];
const COUNTS = [
  'minimum',
  'maximum',
  'exclusiveMinimum',
  'exclusiveMaximum',
  'minLength',
  'maxLength',
  'minItems',
  'maxItems',
];

const { schema } = fc.letrec<{ schema: object }>((tie) => {
  const keyword = (names: readonly string[], value: fc.Arbitrary<unknown>) =>
    fc.tuple(fc.constantFrom(...names), value).map(([name, item]) => ({ [name]: item }));
  const leaf = fc.oneof(
    keyword(['type'], fc.constantFrom('string', 'integer', 'number', 'object', 'array', 'null')),
    keyword(COUNTS, fc.nat(2)),
    keyword(['enum'], fc.subarray(SCALARS, { minLength: 1 })),
    fc.constantFrom({ pattern: '^a' }, { format: 'date-time' }, { multipleOf: 0.1 }, { uniqueItems: true }),
    fc.constantFrom(tagged(1), tagged(2), tagged(1, []), tagged(2, []), { required: ['b'] }),
  );
  const part = fc.oneof(
    { maxDepth: 2 },
    leaf,
    keyword(['items', 'additionalProperties', 'not'], tie('schema')),
    keyword(['properties'], fc.record({ a: tie('schema') })),
    keyword(['allOf', 'anyOf', 'oneOf'], fc.tuple(tie('schema'), tie('schema'))),
  );
  return { schema: fc.tuple(part, fc.option(part, { freq: 2 })).map(([a, b]) => ({ ...a, ...b })) };
});

test('accepts only what the Evaluator accepts', () => {
  const evaluator = new Evaluator(budget, { assertFormats: true });
  const isSound = (each: object): boolean => {
    const { root, check } = compile(each);
    return VALUES.every((value) => !check(value, budget) || evaluator.evaluate(root, value) === undefined);
  };
  fc.assert(fc.property(schema, isSound), {
    numRuns: 1000,
    examples: [[{ oneOf: [tagged(1, []), tagged(2, [])] }]],
  });
});

test('decides a tagged union with a nullable time', () => {
  const at = { oneOf: [{ type: 'null' }, { type: 'string', format: 'date-time' }] };
  const { check } = compile({ properties: { at }, oneOf: [tagged(1), tagged(2)] });
  assert.ok(check({ a: 2, at: '2026-03-31T23:59:59.000Z' }, budget));
});

test('finds the same multiples with doubles as with exact arithmetic', () => {
  const amounts = fc.oneof(
    fc.double({ noNaN: true, min: -1e15, max: 1e15 }),
    fc
      .tuple(fc.maxSafeInteger(), fc.nat(15), fc.nat(4))
      .map(([n, digits, scale]) => (n % 10 ** digits) / 10 ** scale),
  );
  const agrees = (value: number, divisor: number): boolean =>
    isMultipleOf(value, divisor) === isMultipleOf(new ExactNumber(String(value)), divisor);
  fc.assert(fc.property(amounts, fc.constantFrom(0.1, 0.01, 0.0001), agrees), { numRuns: 1000 });
});
