import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import fc from 'fast-check';
import { parsePostgresUrl, PostgresUrlError } from './postgres-url.ts';

/** Returns the URL's parts in libpq's order, then its TLS level, its schema and its ignored parameters. */
function summarize(text: string, environment = {}): string {
  const { user, password, servers, database, tls, searchPath, ignored } = parsePostgresUrl(text, environment);
  const hosts = servers.map(({ host, port }) => `${host}:${port}`).join(',');
  return [user, password, hosts, database, tls.level, searchPath, ...ignored]
    .map((part) => part ?? '-')
    .join(' ');
}

test('accepts the default URLs of Neon, Supabase, RDS and Prisma', () => {
  for (const [url, expected] of Object.entries({
    'postgresql://owner:npg_1@ep-a-pooler.aws.neon.tech/neondb?sslmode=require&channel_binding=require':
      'owner npg_1 ep-a-pooler.aws.neon.tech:5432 neondb verified -',
    'jdbc:postgresql://ep-a.aws.neon.tech/neondb?user=owner&password=npg_1&sslmode=require&channelBinding=require':
      'owner npg_1 ep-a.aws.neon.tech:5432 neondb verified -',
    'postgresql://postgres.ref:pw@aws-0.pooler.supabase.com:6543/postgres?pgbouncer=true':
      'postgres.ref pw aws-0.pooler.supabase.com:6543 postgres default - pgbouncer',
    'postgres://app:pw@db.c1.rds.amazonaws.com:5432/shop?target_session_attrs=read-write':
      'app pw db.c1.rds.amazonaws.com:5432 shop default -',
    'postgresql://app:pw@localhost:5432/shop?schema=public&connection_limit=5':
      'app pw localhost:5432 shop default public connection_limit',
    'postgres://app:pw@db.prisma.io:5432/postgres?sslmode=require&pool=true':
      'app pw db.prisma.io:5432 postgres verified - pool',
    'postgres://app:pw@localhost:51214/shop?sslmode=disable&max_idle_connection_lifetime=0&single_use_connections=true':
      'app pw localhost:51214 shop off - max_idle_connection_lifetime single_use_connections',
  }))
    assert.equal(summarize(url), expected);
});

test('parses several servers, escapes, sockets and the forms of the JDBC driver', () => {
  for (const [url, expected] of Object.entries({
    'jdbc:postgresql://a,[::1]:6000/my%20shop%2F1?currentSchema=x,y':
      '- - a:5432,::1:6000 my shop/1 default x,y',
    'jdbc:postgresql:shop': '- - localhost:5432 shop default -',
    'postgresql+psycopg://app:p%2Fw:@#x y@db/shop': 'app p/w:@#x y db:5432 shop default -',
    'postgres://app@:6000/shop': 'app - localhost:6000 shop default -',
    'postgres://%2Frun%2Fpg/shop': '- - /run/pg:5432 shop default -',
    'postgres://app@/?host=/run/pg&port=7&dbname=shop&user=me@corp': 'me@corp - /run/pg:7 shop default -',
  }))
    assert.equal(summarize(url), expected);
});

test('takes only the missing parts from the environment', () => {
  const environment = {
    PGHOST: 'h',
    PGPORT: '7',
    PGUSER: 'u',
    PGPASSWORD: 'p',
    PGDATABASE: 'd',
    PGSSLMODE: 'disable',
  };
  assert.equal(summarize('postgres://', environment), 'u p h:7 d off -');
  assert.equal(summarize('postgres://a:b@c:1/e?sslrootcert=ca.pem', environment), 'a b c:1 e verified -');
});

test('verifies the server whenever a URL asks for TLS, unless it explicitly says not to', () => {
  for (const [query, level] of Object.entries({
    '': 'default',
    'ssl=false': 'off',
    'sslmode=disable': 'off',
    'sslmode=no-verify': 'encrypted',
    'channel_binding=require': 'default',
    'sslfactory=org.postgresql.ssl.NonValidatingFactory': 'encrypted',
    'ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory': 'encrypted',
    ssl: 'verified',
    'sslmode=allow': 'verified',
    'sslmode=prefer': 'verified',
    'sslmode=REQUIRE': 'verified',
    'sslmode=verify-ca': 'verified',
    'sslrootcert=system': 'verified',
    'sslcert=me.pem': 'verified',
    'sslaccept=strict': 'verified',
    'sslnegotiation=direct': 'verified',
  }))
    assert.equal(parsePostgresUrl(`jdbc:postgresql://a/b?${query}`).tls.level, level, query);
});

test('converts the timeouts of each driver to milliseconds', () => {
  const timeouts = (query: string) => {
    const { connectTimeoutMs, socketTimeoutMs } = parsePostgresUrl(`postgres://a/b?${query}`);
    return [connectTimeoutMs, socketTimeoutMs];
  };
  assert.deepEqual(timeouts('connect_timeout=2&socket_timeout=0'), [2000, 0]);
  assert.deepEqual(timeouts('connectTimeout=2&loginTimeout=3&socketTimeout=4'), [3000, 4000]);
  assert.deepEqual(timeouts('loginTimeout=0'), [undefined, undefined]);
});

test('rejects what it cannot apply, without quoting secrets', () => {
  for (const [url, message] of Object.entries({
    'me:hidden@db': /must have the form/,
    'jdbc:mysql://a/b?password=hidden': /driver "mysql"/,
    'postgres://user:12/hidden@a/b': /Percent-encode/,
    'postgres://user:12?hidden@a/b': /Percent-encode/,
    'postgres://user:12?hidden=1@a/b': /not percent-encoded/,
    'postgres://user:hidden%ff@a/b': /invalid percent-encoding/,
    'postgres://user:hidden@a:99999/b': /host:port/,
    'postgres://user:hidden@a#b/c': /host:port/,
    'postgres://a/b?port=hidden': /host:port/,
    'postgres://a/b?socketFactory=hidden': /"socketFactory" is not supported/,
    'postgres://a/b?password=first&hidden&ssl=true': /"&" that is not percent-encoded/,
    'postgres://a/b?sslpassword=first&hidden=1': /"&" that is not percent-encoded/,
    'postgres://a/b?password=hidden&ssl=true&typo=1': /"typo" is not supported/,
    'postgres://a/b?sslmode=no-verify&sslrootcert=system': /sslrootcert=system needs/,
    'postgres://a/b?sslmode=hidden': /sslmode supports only/,
    'postgres://a/b?sslmode=require&uselibpqcompat=true': /"uselibpqcompat" is not supported.*no-verify/,
    'postgres://a/b?statement_timeout=5000': /Use options=/,
    'postgres://a/b?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory': /"sslfactory" is not/,
    'postgres://a/b?sslaccept=accept_invalid_certs': /sslaccept supports only/,
    'postgres://a/b?sslmode=disable&channel_binding=require': /need TLS/,
    'postgres://a/b?target_session_attrs=standby': /target_session_attrs supports only/,
    'postgres://a/b?gssencmode=require': /gssencmode supports only/,
  }))
    assert.throws(
      () => parsePostgresUrl(url),
      (error: Error) => message.test(error.message) && !inspect(error).includes('hidden'),
      url,
    );
});

test('a password with unescaped characters is rejected or stays secret', () => {
  const part = fc.string({
    unit: fc.constantFrom('1', 'a', ':', '/', '?', '#', '@', '%', '=', '&', ',', ' '),
  });
  fc.assert(
    fc.property(part, part, (before, after) => {
      try {
        const { password: _, ...visible } = parsePostgresUrl(`postgres://me:${before}hidden${after}@db/shop`);
        assert.doesNotMatch(JSON.stringify(visible), /hidden/);
      } catch (error) {
        if (!(error instanceof PostgresUrlError)) throw error;
        assert.doesNotMatch(inspect(error), /hidden/);
      }
    }),
    { numRuns: 2000 },
  );
});
