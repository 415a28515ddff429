import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConnectionUrl } from './connection-url.ts';

void test("rejects a Unix socket, which would give a connector the worker's identity", () => {
  for (const url of ['postgres://db/shop?host=/run/postgresql', 'postgres://db,%2Frun%2Fpostgresql/shop'])
    assert.throws(() => parseConnectionUrl(url), /cannot use a Unix socket/);
});
