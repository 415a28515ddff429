import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { MoldauError } from '@moldau/primitives';
import fc from 'fast-check';
import { json, type StandardSchema } from './json.ts';
import { bigint, boolean, bytes, double, float, int, long, short, string, uuid } from './primitives.ts';
import { custom, nullable, type Serde } from './serde.ts';

const hex = (data: Uint8Array | null): string => Buffer.from(data ?? []).toString('hex');
const unhex = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text, 'hex'));

/** The expected bytes were printed by the Java serializers of Kafka 4.3.1. */
describe("compatibility with Java's serializers", () => {
  const golden: [Serde<never>, unknown, string][] = [
    [string() as Serde<never>, 'grün €𝄞', '6772c3bc6e20e282acf09d849e'],
    [string() as Serde<never>, '', ''],
    [short() as Serde<never>, -2, 'fffe'],
    [int() as Serde<never>, 1, '00000001'],
    [int() as Serde<never>, -2_147_483_648, '80000000'],
    [long() as Serde<never>, 1_700_000_000_123, '0000018bcfe5687b'],
    [long() as Serde<never>, -1, 'ffffffffffffffff'],
    [bigint() as Serde<never>, -(2n ** 63n), '8000000000000000'],
    [float() as Serde<never>, 1.5, '3fc00000'],
    [double() as Serde<never>, Math.PI, '400921fb54442d18'],
    [boolean() as Serde<never>, true, '01'],
    [boolean() as Serde<never>, false, '00'],
    [
      uuid() as Serde<never>,
      'F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6',
      '66383164346661652d376465632d313164302d613736352d303061306339316536626636',
    ],
  ];
  for (const [serde, value, expected] of golden) {
    test(`${serde.name} ${String(value)}`, () => {
      assert.equal(hex(serde.serialize(value as never)), expected);
      const decoded: unknown = serde.deserialize(unhex(expected));
      assert.equal(decoded, serde.name === 'uuid' ? (value as string).toLowerCase() : value);
    });
  }
});

describe('round trips', () => {
  const pairs: [Serde<never>, fc.Arbitrary<unknown>][] = [
    [string() as Serde<never>, fc.string({ unit: 'binary' })],
    [short() as Serde<never>, fc.integer({ min: -32_768, max: 32_767 })],
    [int() as Serde<never>, fc.integer()],
    [long() as Serde<never>, fc.maxSafeInteger()],
    [bigint() as Serde<never>, fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })],
    [float() as Serde<never>, fc.float()],
    [double() as Serde<never>, fc.double()],
    [boolean() as Serde<never>, fc.boolean()],
    [uuid() as Serde<never>, fc.uuid()],
    [bytes() as Serde<never>, fc.uint8Array({ maxLength: 50 })],
    [json<never>(), fc.jsonValue({ noUnicodeString: false })],
    [nullable(string()) as Serde<never>, fc.option(fc.string())],
  ];
  for (const [serde, values] of pairs) {
    test(serde.name, () => {
      fc.assert(
        fc.property(values, (value) => {
          const written = serde.serialize(value as never);
          // Read from a view with a non-zero byte offset, as in a fetched batch.
          const inBatch = written === null ? null : Buffer.concat([Buffer.of(9), written]).subarray(1);
          const expected: unknown = serde.name === 'json' ? JSON.parse(JSON.stringify(value)) : value;
          const decoded: unknown = serde.deserialize(inBatch);
          assert.deepEqual(decoded instanceof Uint8Array ? Uint8Array.from(decoded) : decoded, expected);
        }),
      );
    });
  }

  test('arbitrary bytes throw only INVALID_DATA', () => {
    const serdes: Serde<unknown>[] = [string(), int(), boolean(), uuid(), json()] as Serde<unknown>[];
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), fc.constantFrom(...serdes), (data, serde) => {
        try {
          serde.deserialize(data);
        } catch (error) {
          assert.ok(error instanceof MoldauError && error.code === 'INVALID_DATA', String(error));
        }
      }),
    );
  });
});

describe('invalid input', () => {
  const assertThrows = (act: () => unknown, message: RegExp): void => assert.throws(act, { message });

  test('rejects out-of-range numbers and wrong lengths', () => {
    assertThrows(
      () => int().serialize(2_147_483_648),
      /int cannot represent 2147483648.*-2147483648 to 2147483647/,
    );
    assertThrows(() => int().serialize(1.5), /int cannot represent 1.5/);
    assertThrows(() => long().serialize(2 ** 53), /long cannot represent/);
    assertThrows(() => long().deserialize(unhex('7fffffffffffffff')), /use the bigint\(\) serde/);
    assertThrows(() => bigint().serialize(2n ** 63n), /bigint cannot represent/);
    assertThrows(() => double().serialize('1' as never), /expected a number, got string/);
    assertThrows(() => int().deserialize(unhex('0001')), /int requires 4 bytes, got 2/);
    assertThrows(() => boolean().deserialize(unhex('02')), /0 or 1/);
    assertThrows(() => boolean().deserialize(unhex('0100')), /one byte/);
    assertThrows(() => int().deserialize(unhex('0000000000000001')), /int requires 4 bytes, got 8/);
    assertThrows(() => short().serialize(32_768), /short cannot represent/);
    assertThrows(() => long().deserialize(unhex('ffe0000000000000')), /not a safe integer/);
  });

  test('rejects null for a non-nullable serde', () => {
    for (const serde of [string(), int(), boolean(), uuid(), json(), bytes()] as Serde<unknown>[]) {
      assertThrows(() => serde.deserialize(null), /tombstones: true/);
    }
  });

  test('rejects lone surrogates, non-strings and malformed UUIDs', () => {
    assertThrows(() => string().serialize('a\uD800'), /surrogate/);
    assertThrows(() => string().serialize(1 as never), /expected a string, got number/);
    assertThrows(() => uuid().serialize('1-1-1-1-1'), /not a UUID.*"1-1-1-1-1"/);
    assert.equal(string().deserialize(unhex('61ff62')), 'a\uFFFDb', 'invalid UTF-8 is decoded as in Java');
  });

  test('rejects values that JSON cannot represent, and malformed JSON', () => {
    assertThrows(() => json().serialize(undefined), /cannot represent undefined as JSON/);
    assertThrows(() => json().serialize(1n), /BigInt/);
    assertThrows(() => json().deserialize(Buffer.from('{')), /JSON/);
  });

  test('rejects a custom serde that does not return bytes', () => {
    const broken = custom<string>({ name: 'broken', serialize: () => 'text' as never, deserialize: String });
    assertThrows(() => broken.serialize('x'), /broken: serialize\(\) must return a Uint8Array/);
    assertThrows(() => broken.deserialize(null), /tombstones/);
  });
});

describe('json with a schema', () => {
  /** A hand-written validator for `{ total: number >= 0, at: string }` that converts `at` to a Date. */
  const order: StandardSchema<{ total: number; at: string }, { total: number; at: Date }> = {
    '~standard': {
      version: 1,
      vendor: 'by hand',
      validate: (value) => {
        const { total, at } = value as { total: unknown; at: unknown };
        const issues = [];
        if (typeof total !== 'number' || total < 0)
          issues.push({ message: 'must be 0 or more', path: ['total'] });
        if (typeof at !== 'string') issues.push({ message: 'must be a date', path: [{ key: 'at' }] });
        return issues.length > 0
          ? { issues }
          : { value: { total: total as number, at: new Date(at as string) } };
      },
    },
  };

  test("returns the schema's output and round-trips it", () => {
    const serde: Serde<{ total: number; at: Date }> = json(order);
    const value = { total: 3, at: new Date(0) };
    const written = serde.serialize(value);
    assert.equal(Buffer.from(written ?? []).toString(), '{"total":3,"at":"1970-01-01T00:00:00.000Z"}');
    assert.deepEqual(serde.deserialize(written), value);
  });

  test('reports every issue with its path, both when reading and before sending', () => {
    const serde = json(order);
    const bad = { total: -1, at: 5 as never };
    const message = 'the value does not match the schema: total: must be 0 or more; at: must be a date';
    assert.throws(() => serde.serialize(bad), { code: 'INVALID_DATA', message });
    assert.throws(() => serde.deserialize(Buffer.from(JSON.stringify(bad))), {
      code: 'INVALID_DATA',
      message,
    });
    assert.ok(json(order, { check: 'read' }).serialize(bad), "check: 'read' skips validation when sending");
  });

  test('rejects an asynchronous schema and an object that is not a Standard Schema', () => {
    const slow: StandardSchema<string> = {
      '~standard': { version: 1, vendor: 'slow', validate: () => Promise.reject(new Error('late')) },
    };
    assert.throws(() => json(slow).serialize('x'), /the slow schema validates asynchronously/);
    assert.throws(() => json({ parse: () => 1 } as never), /Standard Schema v1/);
  });
});

test('json rejects a document with too many values or levels, but not brackets inside strings', () => {
  const parse = (text: string): unknown => json().deserialize(Buffer.from(text));
  const nested = (depth: number): string => `${'['.repeat(depth)}${']'.repeat(depth)}`;
  assert.doesNotThrow(() => parse(nested(1000)));
  assert.throws(() => parse(nested(1001)), /nested more than 1000 levels/);
  assert.throws(() => parse(`[${'0,'.repeat(1_000_000)}0]`), /more than 1000000 values/);
  assert.equal(parse(JSON.stringify(`"${'['.repeat(5000)}`)), `"${'['.repeat(5000)}`);
});

test('json does not quote a value that it cannot parse', () => {
  assert.throws(() => json().deserialize(Buffer.from('hidden')), { message: "Unexpected token 'h'" });
});

test('json() adds the defaults of its schema to an older value, and transforms nothing twice', () => {
  const validate = (input: unknown) => {
    const { cents, lines } = input as { cents: number; lines: object[] };
    return { value: { cents: 100 * cents, lines: lines.map((line) => ({ tip: 0, ...line })) } };
  };
  const serde = nullable(json({ '~standard': { version: 1, vendor: 'test', validate } } as StandardSchema));
  assert.deepEqual(serde.applyDefaults!({ cents: 100, lines: [{}] }), { cents: 100, lines: [{ tip: 0 }] });
  assert.deepEqual(serde.applyDefaults!({ invalid: true }), { invalid: true });
});
