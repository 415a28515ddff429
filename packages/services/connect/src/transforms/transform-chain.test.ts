import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planTransforms } from './transform-chain.ts';

function validationErrors(raw: Readonly<Record<string, string>>): readonly string[] {
  const found: string[] = [];
  const names = (key: string): readonly string[] => raw[key]?.split(',') ?? [];
  const steps = { transforms: names('transforms'), predicates: names('predicates') };
  planTransforms(steps, raw, { connector: 'shop', providers: new Map() }, found);
  return found;
}

const ROUTER = {
  transforms: 'a',
  'transforms.a.type': 'RegexRouter',
  'transforms.a.regex': 'x',
  'transforms.a.replacement': 'y',
};

void test("accepts Kafka Connect's full and simple class names", () => {
  assert.deepEqual(validationErrors(ROUTER), []);
  assert.deepEqual(
    validationErrors({ ...ROUTER, 'transforms.a.type': 'org.apache.kafka.connect.transforms.RegexRouter' }),
    [],
  );
});

void test('names the invalid config and suggests a fix', () => {
  const invalidCases: readonly (readonly [Readonly<Record<string, string>>, RegExp])[] = [
    [
      { transforms: 'a' },
      /"transforms.a.type" is missing. It must be one of ByLogicalTableRouter, Cast\$Value/,
    ],
    [
      { ...ROUTER, 'transforms.a.type': 'RegexRuter' },
      /"transforms.a.type" is "RegexRuter".*Did you mean "RegexRouter"/,
    ],
    [{ transforms: 'a', 'transforms.a.type': 'Cast' }, /Did you mean "Cast\$Value"/],
    [
      { ...ROUTER, 'transforms.a.regx': 'x' },
      /"transforms.a.regx" is not a known config. Did you mean "transforms.a.regex"/,
    ],
    [
      { ...ROUTER, 'transforms.a.regex': '(' },
      /"transforms.a.regex" is not a valid or supported regular expression/,
    ],
    [
      { ...ROUTER, 'transforms.a.predicate': 'p' },
      /"transforms.a.predicate" is "p", which is not listed in "predicates"/,
    ],
    [{ ...ROUTER, 'transforms.a.negate': 'true' }, /"transforms.a.negate" needs "transforms.a.predicate"/],
    [
      { ...ROUTER, 'transforms.b.type': 'Filter' },
      /"transforms.b.type" refers to b, which is not listed in "transforms". Add it there/,
    ],
    [{ predicates: 'p', 'predicates.p.type': 'TopicNameMatches' }, /"predicates.p.pattern" is missing/],
  ];
  for (const [raw, message] of invalidCases) {
    const [first, ...rest] = validationErrors(raw);
    assert.match(first ?? '', message);
    assert.deepEqual(rest, []);
  }
});
