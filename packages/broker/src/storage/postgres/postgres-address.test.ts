import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parsePostgresUrl } from './postgres-address.ts';

/** Parses the URL with only the given PG* environment variables set. */
async function addresses(
  url: string,
  variables: Record<string, string> = {},
): ReturnType<typeof parsePostgresUrl> {
  const before = { ...process.env };
  for (const name of Object.keys(before)) if (name.startsWith('PG')) delete process.env[name];
  Object.assign(process.env, variables);
  try {
    return await parsePostgresUrl(url);
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
    Object.assign(process.env, before);
  }
}

describe('PostgreSQL URL', () => {
  it('may list several hosts', async () => {
    const all = await addresses('postgres://me:p%40ss@a:1,b,[::1]:3/data?application_name=x');
    assert.deepEqual(
      all.map(({ name, config: { user, password, application_name } }) => [
        name,
        user,
        password,
        application_name,
      ]),
      [
        ['a:1/data', 'me', 'p@ss', 'x'],
        ['b:5432/data', 'me', 'p@ss', 'x'],
        ['::1:3/data', 'me', 'p@ss', 'x'],
      ],
    );
  });

  it('is completed from environment variables', async () => {
    const variables = { PGHOST: 'db', PGPORT: '7', PGUSER: 'me', PGDATABASE: 'data', PGPASSWORD: 'secret' };
    const [found] = await addresses('postgres://', variables);
    assert.deepEqual([found?.name, found?.config.password], ['db:7/data', '']);
  });

  it('verifies the certificate in every TLS mode', async () => {
    for (const mode of ['prefer', 'require', 'verify-ca', 'verify-full']) {
      const [found] = await addresses(`postgres://me@db/data?sslmode=${mode}`);
      assert.deepEqual(Object.keys(found?.config.ssl ?? { none: true }), []);
    }
    const [none] = await addresses('postgres://me@db/data');
    assert.equal(none?.config.ssl, undefined);
  });

  it('is rejected without revealing its content', async () => {
    for (const url of [
      'me:secret@db',
      'http://me:secret@db/',
      'postgres://me:secret@d b:x/data',
      'postgres://me:/secret@db/data',
      'postgres://me:12/secret@db',
    ]) {
      await assert.rejects(addresses(url), (error: Error) => {
        assert.match(error.message, /^The PostgreSQL URL is invalid/);
        return !`${error.stack} ${JSON.stringify(error)}`.includes('secret') && error.cause === undefined;
      });
    }
    await assert.rejects(
      addresses('postgres://me:secret@db/?sslrootcert=/none'),
      /^DatabaseError: Cannot read the file \/none, /,
    );
  });
});
