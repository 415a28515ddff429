import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeUtf8, type RecordBytes } from '@moldau/client/record-lines';
import { parseTemplate } from './template.ts';

const RECORD: RecordBytes = {
  topic: 'orders',
  partition: 3,
  offset: 42,
  timestamp: 1_764_000_000_000,
  key: encodeUtf8('o-1'),
  value: encodeUtf8('{"total":12,"items":[{"name":"tea"}]}'),
  headers: [
    ['trace', encodeUtf8('ab')],
    ['none', null],
    ['trace', encodeUtf8('cd')],
  ],
};
const render = (template: string, record: RecordBytes = RECORD): string =>
  Buffer.from(parseTemplate(template)(record)).toString('latin1');

test("renders kcat's single-letter placeholders", () => {
  assert.equal(render('%t[%p] @%o %k=%S %T 100%%\\n'), 'orders[3] @42 o-1=37 1764000000000 100%\n');
  assert.equal(render('%h|%K'), 'trace=ab,none=,trace=cd|3');
});

test('renders named placeholders in braces', () => {
  assert.equal(
    render('%{time} %{header:trace} %{json:items.0.name} %{json:total} %{json:none}.'),
    '2025-11-24T16:00:00.000Z cd tea 12 .',
  );
  assert.equal(render('%{key:hex} %{key:base64}'), '6f2d31 by0x');
});

test('writes bytes unchanged and null as an empty string', () => {
  const record = { ...RECORD, key: null, value: new Uint8Array([0xff, 0, 0xfe]) };
  assert.equal(render('%k:%s', record), ':\xff\0\xfe');
  assert.equal(Buffer.from(parseTemplate('%k', { nullText: 'NULL' })(record)).toString(), 'NULL');
});

test('rejects unknown placeholders', () => {
  assert.throws(() => parseTemplate('%x'), /unknown placeholder %x/);
  assert.throws(() => parseTemplate('%{offset:hex}'), /%\{offset:hex\}/);
});
