import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOf, type RecordBytes } from './record-bytes.ts';
import { parseTemplate } from './template.ts';

const RECORD: RecordBytes = {
  topic: 'orders',
  partition: 3,
  offset: 42,
  timestamp: 1_764_000_000_000,
  key: bytesOf('o-1'),
  value: bytesOf('{"total":12,"items":[{"name":"tea"}]}'),
  headers: [
    ['trace', bytesOf('ab')],
    ['none', null],
    ['trace', bytesOf('cd')],
  ],
};
const rendered = (template: string, record: RecordBytes = RECORD): string =>
  Buffer.from(parseTemplate(template)(record)).toString('latin1');

test('renders kcat\'s single-letter placeholders', () => {
  assert.equal(rendered('%t[%p] @%o %k=%S %T 100%%\\n'), 'orders[3] @42 o-1=37 1764000000000 100%\n');
  assert.equal(rendered('%h|%K'), 'trace=ab,none=,trace=cd|3');
});

test('renders named placeholders in braces', () => {
  assert.equal(
    rendered('%{time} %{header:trace} %{json:items.0.name} %{json:total} %{json:none}.'),
    '2025-11-24T16:00:00.000Z cd tea 12 .',
  );
  assert.equal(rendered('%{key:hex} %{key:base64}'), '6f2d31 by0x');
});

test('writes bytes unchanged and null as an empty string', () => {
  const record = { ...RECORD, key: null, value: new Uint8Array([0xff, 0, 0xfe]) };
  assert.equal(rendered('%k:%s', record), ':\xff\0\xfe');
  assert.equal(Buffer.from(parseTemplate('%k', { nullText: 'NULL' })(record)).toString(), 'NULL');
});

test('rejects unknown placeholders', () => {
  assert.throws(() => parseTemplate('%x'), /unknown placeholder %x/);
  assert.throws(() => parseTemplate('%{offset:hex}'), /%\{offset:hex\}/);
});
