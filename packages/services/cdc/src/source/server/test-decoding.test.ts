import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import fc from 'fast-check';
import { parseColumns } from './test-decoding.ts';

test('values get the text that pgoutput sends', () => {
  const line = " a[boolean]:true b[bit varying]:B'01' c[text[]]:null d[text]:'null' e[numeric]:-1.5";
  assert.deepEqual(
    parseColumns(line).map(({ text }) => text),
    ['t', '01', null, 'null', '-1.5'],
  );
});

const hostile = fc.string({ unit: fc.constantFrom(' ', "'", '"', '[', ']', ':', '\n', '\\', 'a', ' a[a]:') });

test('no name or value can forge another column', () => {
  const quote = (text: string, mark: string): string => mark + text.replaceAll(mark, mark + mark) + mark;
  const column = fc
    .tuple(hostile, hostile, hostile)
    .map(([name, type, text]) => ({ name, type: quote(type, '"'), text }));
  fc.assert(
    fc.property(fc.array(column), (columns) => {
      const parts = columns.map(
        ({ name, type, text }) => ` ${quote(name, '"')}[${type}]:${quote(text, "'")}`,
      );
      assert.deepEqual(parseColumns(parts.join('')), columns);
    }),
  );
});

test('a malformed line is rejected', () => {
  for (const line of [" a[text]:'open", ' a[text]:', ' (no-tuple-data)', " a[text]:'a'b"])
    assert.throws(() => parseColumns(line), ConnectorFailure);
});
