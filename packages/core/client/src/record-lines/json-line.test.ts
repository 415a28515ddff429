import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import fc from 'fast-check';
import { LineError, toJsonRecord, parseJsonLine } from './json-line.ts';
import { encodeUtf8, type RecordBytes } from './record-bytes.ts';

/**
 * Arbitrary bytes and text, including values that are easily mangled: byte order marks, NUL and line endings.
 */
const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  fc.string({ unit: 'binary' }).map((text) => encodeUtf8(text)),
  fc.constantFrom(
    encodeUtf8('\uFEFFx'),
    encodeUtf8('{"base64":"AA=="}'),
    encodeUtf8('a\nb\r\n'),
    new Uint8Array(0),
  ),
);
const nullableBytes = fc.option(bytes, { nil: null });
const record: fc.Arbitrary<RecordBytes> = fc.record({
  topic: fc.constantFrom('a', 'b-1'),
  partition: fc.nat(100),
  offset: fc.nat(),
  timestamp: fc.oneof(fc.constant(-1), fc.nat({ max: 2 ** 45 })),
  key: nullableBytes,
  value: nullableBytes,
  headers: fc.array(fc.tuple(fc.string(), nullableBytes), { maxLength: 4 }),
});

test('round-trips any record through a single line without changing bytes', () => {
  fc.assert(
    fc.property(record, (written) => {
      const line = JSON.stringify(toJsonRecord(written));
      assert.ok(!line.includes('\n'));
      const read = parseJsonLine(line);
      const toHex = (each: Uint8Array | null): string | null =>
        each === null ? null : Buffer.from(each).toString('hex');
      assert.equal(read.topic, written.topic);
      assert.equal(read.partition, written.partition);
      assert.equal(read.timestamp ?? -1, written.timestamp);
      assert.equal(toHex(read.key), toHex(written.key));
      assert.equal(toHex(read.value), toHex(written.value));
      assert.deepEqual(
        read.headers.map(([name, value]) => [name, toHex(value)]),
        written.headers.map(([name, value]) => [name, toHex(value)]),
      );
    }),
  );
});

describe('hand-written lines', () => {
  const text = (value: Uint8Array | null): string | null =>
    value === null ? null : Buffer.from(value).toString();

  it('may omit every field and use any JSON as a value', () => {
    const read = parseJsonLine('{"value":{"total":12,"tags":["a"]},"headers":{"n":1,"s":"x","none":null}}');
    assert.equal(read.key, null);
    assert.equal(text(read.value), '{"total":12,"tags":["a"]}');
    assert.deepEqual(
      read.headers.map(([name, value]) => [name, text(value)]),
      [
        ['n', '1'],
        ['s', 'x'],
        ['none', null],
      ],
    );
    assert.equal(read.partition, undefined);
    assert.equal(parseJsonLine('{"key":"k"}').value, null);
    assert.equal(parseJsonLine('{"timestamp":"2026-11-24T10:00:00Z"}').timestamp, 1_795_514_400_000);
  });

  it('are rejected with a specific error if invalid', () => {
    const invalidLines: readonly (readonly [string, RegExp])[] = [
      ['plain', /invalid JSON/],
      ['[1]', /expected a JSON object/],
      ['{"total":12}', /"total" is not a record field.*--format lines/],
      ['{"partition":-1}', /"partition" must be a non-negative integer/],
      ['{"value":{"base64":"%%"}}', /"value" is not valid base64/],
      ['{"headers":[["a"]]}', /header 0 is not/],
      ['{"timestamp":"soon"}', /"timestamp" is not a valid time/],
    ];
    for (const [line, expected] of invalidLines) {
      assert.throws(
        () => parseJsonLine(line),
        (error) => error instanceof LineError && expected.test(error.message),
        line,
      );
    }
  });
});

test('keeps the digits of the numbers in a nested value, and rejects one that is nested too deeply', () => {
  const value = '{"id":9007199254740993123,"price":10.0,"rate":1.12345678901234567890}';
  assert.deepEqual(parseJsonLine(`{"value":${value}}`).value, encodeUtf8(value));
  assert.throws(() => parseJsonLine(`{"value":${'['.repeat(50_000)}${']'.repeat(50_000)}}`), LineError);
});
