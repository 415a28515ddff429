import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyMatcher } from './key-matcher.ts';

test('finds an id only as a whole, and names its field', () => {
  const matcher = new KeyMatcher('123');
  for (const [text, field, isId = true] of [
    ['123', ''],
    ['"123"', ''],
    ['order-123', ''],
    ['주문:123', ''],
    ['{"id":123}', 'id'],
    ['{"amount":123,"lines":[{"orderId":"123"}]}', 'lines.orderId'],
    ['{"schema":{"type":"struct","version":123},"payload":{"ORDER_NO":123}}', 'ORDER_NO'],
    ['{"schema":null,"payload":123}', ''],
    ['{"paid":123}', 'paid', false],
  ] as const)
    assert.deepEqual(matcher.find(text), { field, isId }, text);
  for (const text of [
    '1234',
    '0123',
    '-123',
    '123.5',
    '1.123',
    '7-123',
    'a123',
    'order-1234',
    '{"id":1234}',
    '{"123":1}',
    '{"id":123',
    '{"op":"c","after":{"id":1},"source":{"txId":123}}',
  ])
    assert.equal(matcher.find(text), undefined, text);
});

test('compares integers beyond 2^53 exactly', () => {
  const matches = (id: string) =>
    new KeyMatcher(id).find('{"a":9007199254740993,"b":9007199254740992}')?.field;
  assert.deepEqual(['9007199254740993', '9007199254740992'].map(matches), ['a', 'b']);
});

test('finds text in any field, even if it is escaped', () => {
  assert.deepEqual(new KeyMatcher('é').find('{"user":"\\u00e9"}'), { field: 'user', isId: true });
});

test('matches binary integers and UUIDs without wrapping around', () => {
  for (const [id, hex, expected] of [
    ['123', '0000007b', true],
    ['-2', 'fffffffffffffffe', true],
    ['4294967419', '0000007b', false],
    ['9007199254740993', '0020000000000001', true],
    ['9007199254740993', '0020000000000000', false],
    ['00112233-4455-6677-8899-aabbccddeeff', '00112233445566778899aabbccddeeff', true],
  ] as const)
    assert.equal(new KeyMatcher(id).matchesBinary(Buffer.from(hex, 'hex')), expected, id);
});
