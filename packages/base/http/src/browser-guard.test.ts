import assert from 'node:assert/strict';
import type { IncomingHttpHeaders } from 'node:http';
import { test } from 'node:test';
import { findForeignHost, isCrossSitePost } from './browser-guard.ts';

const accepts = (method: string, headers: IncomingHttpHeaders): boolean =>
  findForeignHost(headers, ['0.0.0.0', 'shop.example:80', 'connect']) === undefined &&
  !isCrossSitePost(method, headers);

void test('rejects a Host header that is not a name of the listener', () => {
  for (const host of ['evil.example:8083', 'localhost.evil.example', '127.evil.example', 'connect.evil'])
    assert(!accepts('GET', { host }), host);
  for (const host of ['127.0.0.1:8083', 'localhost:8083', '[::1]:8083', 'LOCALHOST', 'Shop.example.:443'])
    assert(accepts('GET', { host }), host);
  assert(accepts('GET', {}));
});

void test('rejects a cross-site POST that needs no preflight', () => {
  const host = 'connect:8083';
  const post = (headers: IncomingHttpHeaders): boolean => accepts('POST', { host, ...headers });
  assert(!post({ origin: 'http://evil.example' }));
  assert(!post({ origin: 'null', 'sec-fetch-site': 'cross-site' }));
  assert(!post({ origin: 'http://evil.example', 'content-type': 'text/plain' }));
  assert(post({}));
  assert(post({ origin: `http://${host}` }));
  assert(post({ origin: 'http://ui.example', 'sec-fetch-site': 'same-origin' }), 'through a proxy');
  assert(post({ origin: 'http://ui.example', 'content-type': 'application/json' }));
});
