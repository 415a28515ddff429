import assert from 'node:assert/strict';
import { it } from 'node:test';
import { resolveAddress } from './postgres-address.ts';

it('gives each server of a PostgreSQL URL the credentials, but not in its name', async () => {
  const { servers } = await resolveAddress('postgres://me:p%40ss@a:1,[::1]/data?application_name=x', {});
  assert.deepEqual(
    servers.map(({ name, routes: [first] }) => [name, first?.user, first?.password, first?.application_name]),
    [
      ['a:1/data', 'me', 'p@ss', 'x'],
      ['::1:5432/data', 'me', 'p@ss', 'x'],
    ],
  );
});

it('completes a PostgreSQL URL from environment variables', async () => {
  const environment = { PGHOST: 'db', PGPORT: '7', PGUSER: 'me', PGPASSWORD: 'secret' };
  const [server] = (await resolveAddress('postgres://', environment)).servers;
  assert.deepEqual([server?.name, server?.routes[0]?.password], ['db:7/me', 'secret']);
});

it('lists the parameters of a PostgreSQL URL that a broker does not apply', async () => {
  const address = await resolveAddress(
    'postgres://db/data?schema=public&pgbouncer=true&connect_timeout=1',
    {},
  );
  assert.deepEqual([address.ignored, address.connectTimeoutMs], [['pgbouncer', 'schema'], 1000]);
});

it('rejects an invalid PostgreSQL URL, or a missing file, as a permanent error', async () => {
  for (const [url, message] of [
    ['postgres://me:12/secret@db', /^The PostgreSQL URL is invalid(?!.*secret)/],
    ['postgres://me:secret@db/?sslrootcert=/none', /^(?!.*secret).*sslrootcert.*none/],
  ] as const)
    await assert.rejects(resolveAddress(url, {}), { code: 'NON_RETRIABLE', message });
});
