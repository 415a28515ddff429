import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import fc from 'fast-check';
import type { Stream } from '../api/streams-and-tables.ts';
import { testDriver } from '../test-driver.ts';
import { copy } from './copies.ts';

interface Box {
  inner: { n: number };
}
type Boxes = Stream<string, Box>;

const left = topic('left', { key: string(), value: json<Box>() });
const right = topic('right', { key: string(), value: json<Box>() });
const box = (n: number): Box => ({ inner: { n } });
const KEYS = ['a', 'b', 'c', 'd', 'e'];

/** Each topology passes boxes to `take`, which modifies them. It must never see a modified one. */
const TOPOLOGIES: Record<string, (a: Boxes, b: Boxes, take: (box: Box) => number) => unknown> = {
  'several operators on a stream': (a, _, take) => [a.mapValues(take), a.mapValues(take), a.peek(take)],
  'the predicates of branch()': (a, _, take) => a.branch({ no: (value) => take(value) < 0 }).rest.peek(take),
  'the results of flatMapValues()': (a, _, take) => a.flatMapValues((value) => [value, value]).peek(take),
  'the results of flatMap()': (a, _, take) =>
    a.flatMap((value) => KEYS.map((key) => ({ key, value }))).peek(take),
  'a key that is also the value': (a, _, take) =>
    a
      .selectKey((value) => value)
      .peek(take)
      .peek((_value, key) => take(key))
      .peek((_value, key) => take(key)),
  'several views of a table'(a, _, take) {
    const table = a.toTable({ name: 'a' });
    return [table.mapValues(take).toStream(), table.mapValues(take).toStream()];
  },
  'a join of tables': (a, b, take) =>
    a
      .toTable({ name: 'a' })
      .join(b.toTable({ name: 'b' }), (l, r) => take(l) + take(r))
      .toStream(),
  'a join of streams': (a, b, take) =>
    a.joinStream(b, (l, r) => take(l) + take(r), { name: 'j', within: 10, grace: 0 }),
  'hopping windows': (a, _, take) =>
    a
      .groupByKey()
      .window({ size: 10, advance: 5, grace: 0 })
      .aggregate({ name: 'w', initial: () => 0, add: (sum, value) => sum + take(value) }),
  'a constant `initial`'(a, _, take) {
    const constant = box(1);
    return a.groupByKey().aggregate({ name: 's', initial: () => constant, add: (old) => box(take(old)) });
  },
  'a cached result of mapAsync()'(a, _, take) {
    const cached = Promise.resolve(box(1));
    return a.mapAsync(() => cached, { name: 'call' }).peek(take);
  },
  'the outputs of a processor': (a, _, take) =>
    a
      .process<string, Box>({
        name: 'p',
        onRecord: ({ value }, context) => KEYS.forEach((key) => context.forward(key, value)),
      })
      .peek(take),
};
for (const [name, define] of Object.entries(TOPOLOGIES))
  it(`hides a callback's modification with ${name}`, async () => {
    const driver = testDriver({ now: 100 });
    const seen = new Set<number>();
    define(driver.stream(left), driver.stream(right), ({ inner }) => {
      seen.add(inner.n);
      return inner.n++;
    });
    for (const input of [left, right, left, right])
      await driver.send(input, ...KEYS.map((key) => ({ key, value: box(1) })));
    assert.deepEqual([...seen], [1]);
  });

it('copies plain data exactly', () => {
  const kinds = { withMap: true, withSet: true, withTypedArray: true, withNullPrototype: true };
  fc.assert(fc.property(fc.anything(kinds), (value) => assert.deepEqual(copy(value), value)));
  for (const value of [new Date(1), Buffer.of(1), JSON.parse('{"__proto__":{"a":1}}') as object]) {
    assert.deepEqual(copy(value), value);
    assert.notEqual(copy(value), value);
  }
});

it('copies a value with cycles', () => {
  const parent = { children: [] as object[] };
  parent.children.push(parent, parent);
  const copied = copy(parent);
  assert.notEqual(copied, parent);
  assert.equal(copied.children[1], copied);
});

it('rejects the modification of a shared instance of a class', () => {
  class Order {
    readonly items: string[] = [];
  }
  assert.throws(() => copy(new Order()).items.push('pen'), TypeError);
  assert.equal(copy(new URL('https://example.com/?a=1')).searchParams.get('a'), '1');
});
