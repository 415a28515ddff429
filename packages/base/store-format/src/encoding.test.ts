import assert from 'node:assert/strict';
import { it } from 'node:test';
import fc from 'fast-check';
import {
  decodeKey,
  decodeTime,
  decodeValue,
  encodeKey,
  encodeRowKey,
  encodeTime,
  encodeValue,
  SEPARATOR,
} from './encoding.ts';

const anyText = fc
  .array(fc.oneof(fc.nat(3), fc.integer({ min: 0xd7fe, max: 0xe000 }), fc.nat(0xffff)), { maxLength: 4 })
  .map((units) => String.fromCharCode(...units));
const compare = <T>(a: T, b: T): number => (a < b ? -1 : Number(a > b));

const KEYS: Record<string, fc.Arbitrary<unknown>> = {
  strings: anyText,
  numbers: fc.double({ noNaN: true }).map((number) => number + 0),
  bigints: fc.bigInt({ min: -(2n ** 127n), max: 2n ** 127n - 1n }),
};
for (const [name, keys] of Object.entries(KEYS))
  it(`keeps the order of ${name} in JavaScript and in UTF-8`, () => {
    fc.assert(
      fc.property(keys, keys, (a, b) => {
        const [first, second] = [encodeKey(a), encodeKey(b)];
        assert.equal(decodeKey(Buffer.from(first).toString()), a);
        assert(!first.includes(SEPARATOR));
        assert.equal(compare(first, second), compare(a, b));
        assert.equal(Buffer.compare(Buffer.from(first), Buffer.from(second)), compare(a, b));
      }),
    );
  });

it('gives equal objects the same key, whatever the order of their properties', () => {
  assert.equal(encodeKey({ a: 1, b: [new Date(5)], c: undefined }), encodeKey({ b: [new Date(5)], a: 1 }));
  assert.notEqual(encodeKey({ a: 1 }), encodeKey({ a: '1' }));
});

it('gives a key with -0, or with shared bytes, the text of its equal', () => {
  assert.equal(encodeKey([Math.round(-0.2), { x: -0 }]), encodeKey([0, { x: 0 }]));
  const id = Uint8Array.of(1);
  assert.equal(encodeKey({ from: id, to: id }), encodeKey({ from: id, to: Buffer.of(1) }));
});

it('gives an object without a prototype the key of the equal plain object', () => {
  const bare = (fields: object): unknown => Object.assign(Object.create(null), fields);
  assert.equal(encodeKey(bare({ b: [bare({ c: 2 })], a: 1 })), encodeKey({ a: 1, b: [{ c: 2 }] }));
});

it('returns a value exactly, also after a round trip through UTF-8', () => {
  const values = [
    [undefined, Number.NaN, -0, Infinity, 2n ** 70n, '\ud800'],
    { at: new Date(7), tags: new Set(['a']), counts: new Map([[1, Uint8Array.of(1, 2)]]) },
    { plain: ['\udc00', 1.5, null, true] },
  ];
  for (const value of values)
    assert.deepEqual(decodeValue(Buffer.from(String(encodeValue(value))).toString()), value);
});

it('rejects a value that it would alter, and names its path', () => {
  class Money {
    readonly cents = 1;
  }
  assert.throws(() => encodeValue({ total: new Money() }), /cannot store value\.total/);
  assert.throws(() => encodeValue({ run() {} }), /cannot store value\.run/);
});

it('keeps the order of times', () => {
  fc.assert(
    fc.property(fc.maxSafeNat(), fc.maxSafeNat(), (a, b) => {
      assert.equal(decodeTime(encodeTime(a), 0), a);
      assert.equal(compare(encodeTime(a), encodeTime(b)), compare(a, b));
    }),
  );
});

it('sorts arrays by their elements, and a prefix first', () => {
  const compareDeep = (a: unknown, b: unknown): number => {
    if (!Array.isArray(a) || !Array.isArray(b)) return compare(a, b);
    const orders = a.slice(0, b.length).map((element, index) => compareDeep(element, b[index]));
    return orders.find((order) => order !== 0) ?? compare(a.length, b.length);
  };
  const texts = fc.array(fc.constantFrom('', 'a', 'a\0', 'a\u0002!', 'a!'), { maxLength: 2 });
  const keys = fc.tuple(
    texts,
    fc.integer({ min: -2, max: 12 }),
    fc.date({ min: new Date(0), max: new Date(1e13), noInvalidDate: true }),
  );
  fc.assert(
    fc.property(keys, keys, (a, b) => {
      const text = encodeRowKey(a);
      assert.deepEqual(decodeKey(text), a);
      assert(!text.includes(SEPARATOR));
      assert.equal(compare(text, encodeRowKey(b)), compareDeep(a, b));
    }),
  );
});
