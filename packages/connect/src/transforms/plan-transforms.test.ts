import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planTransforms } from './plan-transforms.ts';

function problems(given: Readonly<Record<string, string>>): readonly string[] {
  const found: string[] = [];
  const names = (setting: string): readonly string[] => given[setting]?.split(',') ?? [];
  const steps = { transforms: names('transforms'), predicates: names('predicates') };
  planTransforms(steps, given, { of: 'shop', providers: new Map() }, found);
  return found;
}

const ROUTER = {
  transforms: 'a',
  'transforms.a.type': 'RegexRouter',
  'transforms.a.regex': 'x',
  'transforms.a.replacement': 'y',
};

void test('accepts Kafka Connect\'s full and simple class names', () => {
  assert.deepEqual(problems(ROUTER), []);
  assert.deepEqual(
    problems({ ...ROUTER, 'transforms.a.type': 'org.apache.kafka.connect.transforms.RegexRouter' }),
    [],
  );
});

void test('names the invalid config and suggests a fix', () => {
  const wrong: readonly (readonly [Readonly<Record<string, string>>, RegExp])[] = [
    [{ transforms: 'a' }, /"transforms.a.type" is missing. It must be one of Cast\$Value/],
    [
      { ...ROUTER, 'transforms.a.type': 'RegexRuter' },
      /"transforms.a.type" is "RegexRuter".*Did you mean "RegexRouter"/,
    ],
    [{ transforms: 'a', 'transforms.a.type': 'Cast' }, /Did you mean "Cast\$Value"/],
    [
      { ...ROUTER, 'transforms.a.regx': 'x' },
      /"transforms.a.regx" is not a known config. Did you mean "transforms.a.regex"/,
    ],
    [{ ...ROUTER, 'transforms.a.regex': '(' }, /"transforms.a.regex" is not a valid or supported regular expression/],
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
  for (const [given, message] of wrong) {
    const [first, ...more] = problems(given);
    assert.match(first ?? '', message);
    assert.deepEqual(more, []);
  }
});
