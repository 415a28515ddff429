// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { after, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { RetriableError } from '@moldau/connect/toolkit';
import { parseConnectionUrl } from './connection-url.ts';
import { PostgresDatabase } from './postgres-database.ts';

const testDb = await testDatabase('sink_database');
after(() => testDb.drop());

test(
  'a connection that breaks between two statements of a transaction fails only the next statement',
  { skip: testDb.missing },
  async () => {
    const database = await PostgresDatabase.open({
      url: parseConnectionUrl(testDb.url.replace('postgres@', '')),
      user: 'postgres',
    });
    const broken = database.use(async (query) => {
      await query('begin');
      const { rows } = await query<{ pid: number }>('select pg_backend_pid() as pid');
      await database.use((other) => other('select pg_terminate_backend($1, 60000)', [rows[0]!.pid]));
      await query('select');
    });
    await assert.rejects(broken, RetriableError);
    await database.ping();
    await database.close();
  },
);

test(
  'only an internal error from a race with a migration is retriable',
  { skip: testDb.missing },
  async () => {
    const url = parseConnectionUrl(testDb.url.replace('postgres@', ''));
    const database = await PostgresDatabase.open({ url, user: 'postgres' });
    const raise = (message: string) =>
      database.use((query) => query(`do $$ begin raise '${message}' using errcode = 'XX000'; end $$`));
    await assert.rejects(raise('cache lookup failed for type 16401'), RetriableError);
    await assert.rejects(raise('unexpected chunk number'), (error) => !(error instanceof RetriableError));
    await database.close();
  },
);

test('a direct connection shows its name between transactions', { skip: testDb.missing }, async (t) => {
  const database = await PostgresDatabase.open({
    url: parseConnectionUrl(`${testDb.url}?application_name=idle`),
  });
  t.after(() => database.close());
  const count = 'select from pg_stat_activity where application_name = $1 and state = $2';
  const { rowCount } = await database.use(() => database.use((other) => other(count, ['idle', 'idle'])));
  assert.equal(rowCount, 1);
});

test('names the disk space as the cause of a partial write', { skip: testDb.missing }, async () => {
  const url = parseConnectionUrl(testDb.url.replace('postgres@', ''));
  const database = await PostgresDatabase.open({ url, user: 'postgres' });
  await assert.rejects(
    database.use((query) => query("do $$ begin raise disk_full using message = 'wrote only 4096'; end $$")),
    (error) => error instanceof RetriableError && error.message.endsWith("server's free disk space."),
  );
  await database.close();
});

test('sends only the configured password, never PGPASSWORD of the process', async (t) => {
  const { PGPASSWORD: original } = process.env;
  process.env.PGPASSWORD = 'of-the-worker';
  t.after(() => {
    if (original === undefined) delete process.env.PGPASSWORD;
    else process.env.PGPASSWORD = original;
  });
  // A hostile server responds to the startup message with AuthenticationCleartextPassword.
  const received: string[] = [];
  const server = createServer((socket) => {
    t.after(() => socket.destroy());
    socket.on('error', () => {});
    socket.once('data', () => {
      socket.write(Buffer.from('520000000800000003', 'hex'));
      socket.once('data', (message: Buffer) => {
        if (message.toString('latin1', 0, 1) === 'p') received.push(message.subarray(5, -1).toString());
        socket.destroy();
      });
    });
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const url = parseConnectionUrl(`jdbc:postgresql://127.0.0.1:${port}/shop?sslmode=disable`);
  for (const password of [undefined, '', 'configured']) {
    const database = await PostgresDatabase.open({ url, user: 'ann', password });
    await assert.rejects(
      database.ping(),
      password === 'configured' ? RetriableError : /"connection.password"/,
    );
    await database.close();
  }
  assert.deepEqual(received, ['configured']);
});

test('sends no PG variable of the process in the startup message', async (t) => {
  const { env } = process;
  t.after(() => void (process.env = env));
  const names = ['PGUSER', 'PGDATABASE', 'PGOPTIONS', 'PGAPPNAME', 'PGREPLICATION'];
  process.env = { ...env, ...Object.fromEntries(names.map((name) => [name, `${name}-of-the-worker`])) };
  const received: string[] = [];
  const server = createServer((socket) =>
    socket.once('data', (message: Buffer) => {
      received.push(message.toString());
      socket.destroy();
    }),
  ).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  for (const empty of ['', '&options=&application_name=']) {
    const url = parseConnectionUrl(`postgres://127.0.0.1:${port}?sslmode=disable${empty}`);
    const database = await PostgresDatabase.open({ url, user: undefined, password: undefined });
    await assert.rejects(database.ping(), RetriableError);
    await database.close();
  }
  assert.equal(received.length, 2);
  assert.doesNotMatch(received.join(), /of-the-worker/);
});

test("another role's schema does not enter the search path as $user", { skip: testDb.missing }, async (t) => {
  const open = async (parameters = ''): Promise<PostgresDatabase> => {
    const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url + parameters) });
    t.after(() => database.close());
    return database;
  };
  const [earlier, later, explicit] = [await open(), await open(), await open('?currentSchema=public')];
  await earlier.use(async (query) => {
    await query('create schema postgres authorization pg_monitor');
    assert.deepEqual((await query('select current_schema()')).rows, [{ current_schema: 'public' }]);
  });
  await assert.rejects(later.ping(), /schema postgres belongs to the role pg_monitor.*"currentSchema"/);
  await explicit.use((query) => query('alter schema postgres owner to postgres'));
  const { rows } = await later.use((query) => query('select current_schema()'));
  assert.deepEqual(rows, [{ current_schema: 'postgres' }]);
});
