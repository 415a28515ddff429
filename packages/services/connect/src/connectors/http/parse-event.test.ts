import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stringifyJson } from '@moldau/schemas/data/payload';
import fc from 'fast-check';
import { parseEvent, splitEvents } from './parse-event.ts';

const split = (body: string) => splitEvents(Buffer.from(body))?.map((event) => Buffer.from(event).toString());
const nested = (levels: number): string => `${'{"a":'.repeat(levels)}1${'}'.repeat(levels)}`;
const wide = (length: number): string => `{${Array.from({ length }, (_, index) => `"f${index}":1`).join()}}`;

test('accepts events at the limits, and loses nothing of them', () => {
  const events = [
    '{"id":9007199254740993123,"price":10.0,"rate":1.12345678901234567890,"zero":-0,"tiny":1e-400}',
    '{"_metadata":{"bundled":[]},"_ga":"GA1.1"}',
    '{"페이지":"😀:\\"\\\\","$url":{"_id":1},"constructor":1,"toJSON":2}',
    '{"op":"d","page":"/"}',
    '{"schema":"v1","payload":{},"page":"/"}',
    `{"${'n'.repeat(128)}":1,"${'a.'.repeat(9)}a":1,"visitor":"${'k'.repeat(256)}"}`,
    `{"items":[${Array(100).fill(wide(10)).join()}]}`,
    nested(10),
    wide(200),
  ];
  for (const text of events) {
    const parsed = parseEvent(Buffer.from(text), 'visitor');
    assert.equal(parsed.ok ? stringifyJson(parsed.value) : parsed.rejection.message, text);
  }
});

const REJECTED = {
  json: [
    '',
    '{',
    '10.0',
    '[]',
    'null',
    '{"a":1,"\\u0061":2}',
    '{"a":[{"b":1.0,"b":1.0}]}',
    '{"a":"\\ud800"}',
    '{"a":"\xff"}',
  ],
  limit: [
    nested(11),
    nested(5000),
    wide(201),
    `{"a":${wide(100)},"b":${wide(100)}}`,
    `{"a.b":${nested(9)}}`,
    ...['n'.repeat(129), `${'a.'.repeat(10)}a`, '', ' ', 'a..b', '.a', 'a\\u0000', '\\udc00'].map(
      (name) => `{"${name}":1}`,
    ),
    '{"a":1e999}',
    `{"visitor":"${'\\u00e9'.repeat(129)}"}`,
    '{"visitor":{"id":1}}',
  ],
  reserved: [
    '{"schema":null,"payload":{"page":"/"}}',
    '{"op":"t"}',
    '{"op":"d","before":{},"source":{},"page":"/"}',
    '{"__deleted":true}',
    '{"_id":1}',
    '{"_id.a":1}',
    '{"_TIME":1}',
    '{"a":{"__proto__":{}}}',
    '{"a":{"__proto__":{"b":1.0}}}',
    '{"page":"__debezium_unavailable_value"}',
    '{"visitor":"\\u0000abcde"}',
    JSON.stringify({ visitor: '{"schema":null,"payload":"ada"}' }),
  ],
};
for (const [reason, events] of Object.entries(REJECTED))
  test(`rejects events with the reason ${reason}`, () => {
    for (const text of events) {
      const parsed = parseEvent(Buffer.from(text, 'latin1'), 'visitor');
      assert.equal(parsed.ok || parsed.rejection.reason, reason, text.slice(0, 100));
    }
  });

test('splits any array into its elements', () => {
  fc.assert(
    fc.property(fc.array(fc.json()), (texts) => assert.deepEqual(split(` [${texts.join()}]\n`), texts)),
  );
});

test('splits around a malformed event, keeps a malformed array whole, and limits the events', () => {
  assert.deepEqual(split('[{"a":NaN},{}]'), ['{"a":NaN}', '{}']);
  for (const body of ['[{},{', '[{}] {}', '["]']) assert.deepEqual(split(body), [body]);
  assert.equal(split(`[${'{},'.repeat(999)}{}]`)?.length, 1000);
  assert.equal(split(`[${'{},'.repeat(1000)}{}]`), undefined);
});

test('never throws for a damaged event, and accepts only what JSON.parse reads alike', () => {
  const damage = fc.constantFrom('', '"', '\\', ':', ',', '{', '}', ']', '.', 'e', '-', '0', '\n');
  fc.assert(
    fc.property(fc.json(), fc.nat(40), damage, (json, at, inserted) => {
      const intact = `{"n":1.0,"a":${json}}`;
      const text = intact.slice(0, at) + inserted + intact.slice(at + 1);
      const parsed = parseEvent(Buffer.from(text), 'a');
      if (parsed.ok) assert.deepEqual(JSON.parse(stringifyJson(parsed.value)), JSON.parse(text));
    }),
    { numRuns: 1000 },
  );
});
