import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandFailure } from '../command/command-failure.ts';
import { parseConnectFile } from './connect-file.ts';

const ARCHIVE = { 'connector.class': 'files', topics: 'clicks' };

void test("reads a list of connectors, and a single connector in Kafka Connect's formats", () => {
  const all = { archive: ARCHIVE };
  const yaml = 'connectors:\n  archive:\n    connector.class: files\n    topics: clicks';
  assert.deepEqual(parseConnectFile(yaml, 'shop.yaml'), all);
  assert.deepEqual(parseConnectFile(JSON.stringify({ name: 'archive', config: ARCHIVE }), 'a.json'), all);
  const lines = '# kept\nname=archive\nconnector.class = files\ntopics: clicks\n';
  assert.deepEqual(parseConnectFile(lines, 'a.properties'), { archive: { name: 'archive', ...ARCHIVE } });
});

void test('rejects a malformed file with a specific message', () => {
  const assertRejected = (text: string, expected: RegExp): void =>
    assert.throws(
      () => parseConnectFile(text, 'shop.yaml'),
      (error) => error instanceof CommandFailure && expected.test(error.message),
    );
  assertRejected('archive: {}', /no "connectors:"/);
  assertRejected('connectors: { archive: }', /connector archive has no config/);
  assertRejected('brokers: a\nconnectors: { archive: {} }', /unknown top-level key "brokers"/);
  assertRejected('a: b: c', /is not valid YAML/);
});

void test('reads a bare config, repeated JSON keys, and continued .properties lines', () => {
  const json = '{ "_comment": "a", "connector.class": "files", "_comment": "b" }';
  assert.deepEqual(parseConnectFile(json, 'dir/archive.json'), {
    archive: { _comment: 'b', 'connector.class': 'files' },
  });
  assert.deepEqual(parseConnectFile('name=a\ntopics=one,\\\n  two \nx=\\\\d\\u00e4', 'a.properties'), {
    a: { name: 'a', topics: 'one,two', x: '\\dä' },
  });
});

void test('keeps the text of values that look like numbers', () => {
  const yaml = 'connectors: { a: { password: 007, id: 12345678901234567890, on: true, none: null } }';
  assert.deepEqual(parseConnectFile(yaml, 'a.yaml'), {
    a: { password: '007', id: '12345678901234567890', on: 'true', none: null },
  });
});
