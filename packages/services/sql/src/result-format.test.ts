import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ResultColumn } from './query.ts';
import { csvFormat, jsonLinesFormat, spreadsheetFormat } from './result-format.ts';

const column = (kind: ResultColumn['kind'], name: string = kind): ResultColumn => ({ name, kind, type: '' });

test('JSON keeps all digits, and has one line per row', () => {
  const { line } = jsonLinesFormat([column('number'), column('json'), column('text'), column('boolean')]);
  assert.equal(
    line(['9007199254740993', '[\r\n0.10]', '1\n', 'true']),
    '{"number":9007199254740993,"json":[0.10],"text":"1\\n","boolean":true}\n',
  );
  assert.equal(
    line(['-Infinity', null, '', null]),
    '{"number":"-Infinity","json":null,"text":"","boolean":null}\n',
  );
});

test('JSON keeps the columns that have the same name', () => {
  const { line } = jsonLinesFormat(['id', 'id', 'id_1', 'id'].map((name) => column('number', name)));
  assert.deepEqual(JSON.parse(line(['1', '2', '3', '4'])), { id: 1, id_2: 2, id_1: 3, id_3: 4 });
});

test('CSV distinguishes null from the empty string, and changes no value', () => {
  const { heading, line } = csvFormat([column('text', 'a,b'), column('text')]);
  assert.equal(heading + line([null, '']) + line(['=1', '"\n']), '"a,b",text\n,""\n=1,"""\n"\n');
});

test('a spreadsheet gets no formula, but negative numbers', () => {
  const { heading, line } = spreadsheetFormat([column('text', '=a'), column('number')]);
  assert.equal(heading + line(['-1+1', '-1']), `\uFEFF"'=a","number"\r\n"'-1+1",-1\r\n`);
});
