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

void test("takes Kafka Connect's class names, and the last word of them", () => {
  assert.deepEqual(problems(ROUTER), []);
  assert.deepEqual(
    problems({ ...ROUTER, 'transforms.a.type': 'org.apache.kafka.connect.transforms.RegexRouter' }),
    [],
  );
});

void test('names the setting that is wrong, and what would be right', () => {
  const wrong: readonly (readonly [Readonly<Record<string, string>>, RegExp])[] = [
    [{ transforms: 'a' }, /"transforms.a.type" is missing: it is one of Cast\$Value/],
    [
      { ...ROUTER, 'transforms.a.type': 'RegexRuter' },
      /"transforms.a.type" is "RegexRuter".*Is "RegexRouter" meant/,
    ],
    [{ transforms: 'a', 'transforms.a.type': 'Cast' }, /Is "Cast\$Value" meant/],
    [
      { ...ROUTER, 'transforms.a.regx': 'x' },
      /"transforms.a.regx" is not a setting of it. Is "transforms.a.regex" meant/,
    ],
    [{ ...ROUTER, 'transforms.a.regex': '(' }, /"transforms.a.regex" is no regular expression/],
    [
      { ...ROUTER, 'transforms.a.predicate': 'p' },
      /"transforms.a.predicate" is "p", which is none of "predicates"/,
    ],
    [{ ...ROUTER, 'transforms.a.negate': 'true' }, /"transforms.a.negate" needs "transforms.a.predicate"/],
    [
      { ...ROUTER, 'transforms.b.type': 'Filter' },
      /"transforms.b.type" is of none of its "transforms": add b to them/,
    ],
    [{ predicates: 'p', 'predicates.p.type': 'TopicNameMatches' }, /"predicates.p.pattern" is missing/],
  ];
  for (const [given, message] of wrong) {
    const [first, ...more] = problems(given);
    assert.match(first ?? '', message);
    assert.deepEqual(more, []);
  }
});
