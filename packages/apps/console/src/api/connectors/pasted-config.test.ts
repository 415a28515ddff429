import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findDatabaseUrl, parsePastedConfig } from './pasted-config.ts';

test('reads a request body or a bare config, and keeps the digits of numbers', () => {
  const config = '"connector.class":"s3","topics":["a","b"],"limit":9007199254740993,"gzip":true';
  const values = { topics: 'a,b', limit: '9007199254740993', gzip: 'true' };
  for (const text of [`{"name":"db","config":{${config}}}`, `{"name":"db",${config}}`])
    assert.deepEqual(parsePastedConfig(text), { name: 'db', plugin: 's3', values });
  for (const text of ['{"a":', '[]', '{"a":{"b":1}}']) assert.equal(parsePastedConfig(text), undefined);
});

test('finds the URL in a line of an environment file', () => {
  const url = 'postgres://app:secret@db/shop?sslmode=require';
  for (const text of [url, `DATABASE_URL=${url}\n`, `export DATABASE_URL="${url}"`])
    assert.equal(findDatabaseUrl(text), url);
  assert.equal(findDatabaseUrl('mysql://db/shop'), undefined);
});
