// A URL has the same effect for the broker, the source and the sink, on a real server with and without TLS.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseConnectionUrl, PostgresDatabase } from '@moldau/cdc/test-support/internals';
import { NodeClock } from '@moldau/runtime/node';
import { createTestCa } from '@moldau/runtime/test-support';
import { openPostgres } from '../../../packages/core/broker/src/storage/postgres/postgres-database.ts';
import type { CaseTable, Fixture } from './fixture.ts';

/** Each user can connect in only one way, so a success shows how the client has connected. */
const PG_HBA_LINES = {
  tls: 'hostssl all tls 127.0.0.0/8 scram-sha-256',
  plain: 'hostnossl all plain 127.0.0.0/8 scram-sha-256',
  cleartext: 'hostssl all cleartext 127.0.0.0/8 password',
  trusted: 'hostssl all trusted 127.0.0.0/8 trust',
  certified: 'hostssl all certified 127.0.0.0/8 cert',
};
/** The certificate does not have this address. */
const OTHER_HOST = '127.0.0.2';
/** It resolves to 127.0.0.1, but its text is not that of a loopback address. */
const REMOTE_HOST = '127.1';
const PASSWORD = 's3cret';

const CONNECTS = /^connected$/;
const NO_TLS = /Cannot use TLS.*does not support SSL.*sslmode=disable/;
const UNTRUSTED = /Cannot use TLS.*certificate.*sslrootcert/;
const UNBOUND = /Cannot use TLS.*channel binding/;
const DENIED = /no pg_hba.conf entry/;

type Row = readonly [user: keyof typeof PG_HBA_LINES, query: string, expected: RegExp, host?: string];

export const CASES: CaseTable = {
  async 'sslmode and channel_binding mean the same for the broker, the source and the sink'(f) {
    const server = await f.useOwnServer(18, [`listen_addresses = '127.0.0.1,${OTHER_HOST}'`]);
    const ca = createTestCa()!;
    const directory = f.options.scratch();
    const file = (name: string, content: string): string => {
      writeFileSync(join(directory, name), content);
      return encodeURIComponent(join(directory, name));
    };
    const trusted = `sslrootcert=${file('ca.pem', ca.cert)}`;
    const wrong = `sslrootcert=${file('other.pem', createTestCa('other')!.cert)}`;
    const client = ca.sign('/CN=certified');
    const identity = `sslcert=${file('client.pem', client.cert)}&sslkey=${file('client.key', client.key)}`;
    const { cert, key } = ca.sign('/CN=localhost');
    server.writeFile('server.crt', cert);
    server.writeFile('server.key', key);
    server.writeFile('ca.crt', ca.cert);
    server.writeFile(
      'pg_hba.conf',
      ['host all postgres 127.0.0.1/32 trust', ...Object.values(PG_HBA_LINES)].join('\n'),
    );
    for (const user of Object.keys(PG_HBA_LINES))
      await f.sql(`create role ${user} login superuser password '${PASSWORD}'`);
    await f.sql('create table t (id int primary key)');
    await server.restart();
    await check(f, [
      ['plain', '', CONNECTS],
      ['plain', '', NO_TLS, REMOTE_HOST],
      ['plain', 'sslmode=disable', CONNECTS, REMOTE_HOST],
      ['plain', 'schema=public&pgbouncer=true&target_session_attrs=read-write', CONNECTS],
      ['plain', 'channel_binding=prefer', CONNECTS],
      ['plain', 'channel_binding=require', NO_TLS],
      ...['no-verify', 'allow', 'prefer', 'require'].map((mode): Row => ['plain', `sslmode=${mode}`, NO_TLS]),
    ]);

    await server.set('ssl_ca_file', 'ca.crt');
    await server.set('ssl', 'on');
    await server.restart();
    await check(f, [
      ['tls', '', CONNECTS],
      ['tls', '', UNTRUSTED, REMOTE_HOST],
      ['plain', '', UNTRUSTED, REMOTE_HOST],
      ['tls', trusted, /Cannot use TLS.*Use a host name that the certificate has/s, REMOTE_HOST],
      ['tls', `sslmode=no-verify&${trusted}`, CONNECTS, REMOTE_HOST],
      ['plain', '', CONNECTS],
      ['plain', 'sslmode=disable', CONNECTS],
      ['tls', 'sslmode=disable', DENIED],
      ['plain', 'sslmode=no-verify', DENIED],
      ['tls', 'sslmode=no-verify', CONNECTS],
      ['tls', `sslmode=no-verify&${trusted}`, CONNECTS, OTHER_HOST],
      ['tls', `sslmode=no-verify&${wrong}`, UNTRUSTED],
      ['tls', wrong, UNTRUSTED],
      ...['prefer', 'require', 'verify-ca', 'verify-full'].flatMap((mode): Row[] => [
        ['tls', `sslmode=${mode}`, UNTRUSTED],
        ['tls', `sslmode=${mode}&${trusted}`, CONNECTS],
        ['tls', `sslmode=${mode}&${trusted}`, UNTRUSTED, OTHER_HOST],
      ]),
      ['tls', `sslnegotiation=direct&${trusted}`, CONNECTS],
      ['certified', `${trusted}&${identity}`, CONNECTS],
      ['tls', `sslmode=require&channel_binding=require&${trusted}`, CONNECTS],
      ['cleartext', 'channel_binding=prefer', CONNECTS],
      ['cleartext', 'channel_binding=require', UNBOUND],
      ['trusted', 'channel_binding=require', UNBOUND],
    ]);
  },
};

async function check(f: Fixture, rows: readonly Row[]): Promise<void> {
  const components: Record<string, (url: string) => Promise<void>> = {
    async broker(url) {
      await (await openPostgres({ url, clock: new NodeClock(), connectMs: 60_000 })).close();
    },
    async source(url) {
      const problems = await f.verify({ 'connection.url': url });
      if (problems.length > 0) throw new Error(problems.join(' '));
    },
    async sink(url) {
      const database = await PostgresDatabase.open({ url: parseConnectionUrl(url) });
      try {
        await database.ping();
      } finally {
        await database.close();
      }
    },
  };
  for (const [user, query, expected, host = '127.0.0.1'] of rows)
    for (const [name, connect] of Object.entries(components)) {
      const url = `postgres://${user}:${PASSWORD}@${host}:${f.postgres.port}/${f.name}?${query}`;
      const outcome = await connect(url).then(() => 'connected', String);
      assert.match(outcome, expected, `the ${name} with ${url}: ${outcome}`);
      assert.ok(!outcome.includes(PASSWORD));
    }
}
