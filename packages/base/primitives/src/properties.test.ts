import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { parseProperties } from './properties.ts';

const entries = (text: string): Record<string, string> =>
  Object.fromEntries(parseProperties(text).entries.map(({ key, value }) => [key, value]));

describe('a .properties file', () => {
  const cases: readonly [string, string, Record<string, string>][] = [
    [
      'splits at =, : or whitespace, and ignores whitespace around the separator',
      'a=1\nb:2\nc 3\n d = 4 \ne\t:\t5\nf',
      { a: '1', b: '2', c: '3', d: '4 ', e: '5', f: '' },
    ],
    [
      'splits only at the first separator',
      'a==1\nb = :2\nlisteners=PLAINTEXT://:9092',
      { a: '=1', b: ':2', listeners: 'PLAINTEXT://:9092' },
    ],
    [
      'ignores comments and blank lines',
      '# a=1\n  ! b=2\n\n \t\nc=3 # not a comment',
      { c: '3 # not a comment' },
    ],
    [
      'joins continued lines and strips their leading whitespace',
      'a=1,\\\n   2,\\\r\n\t3\nb=4',
      { a: '1,2,3', b: '4' },
    ],
    ['does not join after an escaped backslash', 'a=C:\\\\\nb=1', { a: 'C:\\', b: '1' }],
    ['continues onto a line that looks like a comment', 'a=1\\\n#2', { a: '1#2' }],
    [
      'decodes escapes',
      'a=\\t\\n\\r\\f\\\\\\q\nk\\ 1\\=x=v\nu=\\u00e4\\u20AC',
      { a: '\t\n\r\f\\q', 'k 1=x': 'v', u: 'ä€' },
    ],
    ['ignores a backslash at the end of the file', 'a=1\\', { a: '1' }],
    ['uses the last value of a repeated key', 'a=1\na=2', { a: '2' }],
  ];
  for (const [description, text, expected] of cases) {
    it(description, () => assert.deepEqual(entries(text), expected));
  }

  it('reports a malformed unicode escape with its line number', () => {
    assert.deepEqual(parseProperties('a=1\nb=\\u12x4').errors, [
      'line 2: "\\u12x4" is not a unicode escape (a backslash, u and four hexadecimal digits)',
    ]);
  });

  it('never throws for arbitrary text', () => {
    fc.assert(
      fc.property(
        fc.string({ unit: fc.constantFrom('\\', '=', ':', ' ', '\n', '\r', '#', 'u', 'a', '0', '\t') }),
        (text) => void parseProperties(text),
      ),
    );
  });

  it('round-trips escaped keys and values', () => {
    const escape = (text: string): string =>
      text.replace(/[^a-z0-9]/gu, (c) =>
        [...Array(c.length).keys()]
          .map((i) => `\\u${c.charCodeAt(i).toString(16).padStart(4, '0')}`)
          .join(''),
      );
    fc.assert(
      fc.property(
        fc.string({ minLength: 1, unit: 'grapheme' }),
        fc.string({ unit: 'grapheme' }),
        (key, value) => {
          const [entry] = parseProperties(`${escape(key)} = ${escape(value)}\n`).entries;
          assert.deepEqual([entry?.key, entry?.value], [key, value]);
        },
      ),
    );
  });
});
