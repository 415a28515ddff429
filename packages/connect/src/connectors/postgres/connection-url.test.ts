import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConnectionUrl } from './connection-url.ts';

void test('parses the URL forms of the JDBC driver', () => {
  const url = parseConnectionUrl(
    'jdbc:postgresql://a,[::1]:6000/my%20shop?currentSchema=x,y&prepareThreshold=0',
  );
  assert.deepEqual(
    [url.servers, url.database, url.searchPath, url.ignored],
    [
      [
        { host: 'a', port: 5432 },
        { host: '::1', port: 6000 },
      ],
      'my shop',
      'x,y',
      ['prepareThreshold'],
    ],
  );
  assert.deepEqual(parseConnectionUrl('jdbc:postgresql:shop').servers, [{ host: 'localhost', port: 5432 }]);
});

void test('parses the usual forms of DATABASE_URL', () => {
  const parse = (text: string) => {
    const { user, password, servers, database, searchPath } = parseConnectionUrl(text);
    return [user, password, servers[0]!.host, database, searchPath];
  };
  assert.deepEqual(parse('postgres://app:p%2Fw:@x@db:5432/shop?sslmode=require'), [
    'app',
    'p/w:@x',
    'db',
    'shop',
    undefined,
  ]);
  assert.deepEqual(parse('postgresql+psycopg://app@db/shop?schema=sales&connection_limit=5'), [
    'app',
    undefined,
    'db',
    'shop',
    'sales',
  ]);
});

void test('derives the TLS mode as the JDBC driver does', () => {
  const modes = {
    '': 'prefer',
    'ssl=false': 'prefer',
    ssl: 'verify-full',
    'ssl=true&sslmode=require': 'require',
    'ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory': 'require',
  };
  for (const [query, mode] of Object.entries(modes))
    assert.equal(parseConnectionUrl(`jdbc:postgresql://a/b?${query}`).ssl.mode, mode);
});

void test('rejects unsupported URLs and parameters without quoting secrets', () => {
  const errors = {
    'jdbc:mysql://a/b?password=hidden': /driver "mysql"/,
    'postgres://user:12/hidden@a/b': /Percent-encode/,
    'postgres://user:12?hidden@a/b': /Percent-encode/,
    'postgres://user:hidden%@a/b': /password has invalid percent-encoding/,
    'postgres://a/b?socketFactory=hidden': /"socketFactory" is not supported/,
    'postgres://a/b?sslmode=hidden': /sslmode must be/,
    'postgres://a/b?targetServerType=secondary': /targetServerType/,
    'postgres://a:99999/b': /host:port/,
  };
  for (const [url, message] of Object.entries(errors))
    assert.throws(
      () => parseConnectionUrl(url),
      (error: Error) => message.test(error.message) && !error.message.includes('hidden'),
    );
});
