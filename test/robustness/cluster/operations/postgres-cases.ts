// PostgreSQL that is configured unsafely, or is reached through a pooler.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '@moldau/runtime/test-support';
import { debianCommand } from '../../../harness/missing-tool.ts';
import { type Deployment, numberedValues, type OperationsCase, until } from './deployment.ts';

const PROGRAM = '/usr/sbin/pgbouncer';

/** A real PgBouncer in front of a case's PostgreSQL. Installed from Debian if it is missing. */
interface PgBouncer extends Disposable {
  /** Returns the URL of the case's database through the named pool. */
  poolUrl(pool: string): string;
}

/** @param pools PgBouncer's parameters for each pool, such as `pool_mode=session` */
async function startPgBouncer(
  deployment: Deployment,
  pools: Readonly<Record<string, string>>,
): Promise<PgBouncer> {
  await debianCommand(PROGRAM);
  const port = await freePort();
  const target = `host=127.0.0.1 port=${deployment.postgres.primaryPort} user=postgres dbname=${deployment.database}`;
  const config = join(deployment.directory, 'pgbouncer.ini');
  const lines = [
    '[databases]',
    ...Object.entries(pools).map(([name, parameters]) => `${name} = ${target} ${parameters}`),
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
  ];
  await writeFile(config, `${lines.join('\n')}\n`);
  const child = spawn(PROGRAM, ['-u', 'postgres', config], { stdio: 'ignore' });
  const stop = (): void => void child.kill('SIGKILL');
  process.once('exit', stop);
  const poolUrl = (pool: string): string => deployment.databaseUrl(pool, [port]);
  await until('PgBouncer accepts connections', async () => {
    if (child.exitCode !== null) throw new Error(`PgBouncer exited with status ${child.exitCode}`);
    return (
      (await promisify(execFile)('pg_isready', ['-d', poolUrl(Object.keys(pools)[0]!)]).catch(
        () => false,
      )) !== false
    );
  });
  return { poolUrl, [Symbol.dispose]: stop };
}

export const POSTGRES_CASES: readonly OperationsCase[] = [
  {
    name: 'synchronous-commit-off',
    dedicatedPostgres: true,
    async run(deployment) {
      const broker = await deployment.startBroker('a');
      await deployment.createTopic(broker, 't');
      await deployment.produce(broker, 't', numberedValues(0, 10));
      // An asynchronous commit now stays in memory for up to 10 s, so the crash would lose it.
      await deployment.reconfigure('wal_writer_delay', '10s');
      await deployment.reconfigure('synchronous_commit', 'off');
      for (let first = 10; first < 50; first += 10)
        await deployment.produce(broker, 't', numberedValues(first, 10));
      await deployment.postgres.postgres('kill-primary');
      await broker.kill();
      await deployment.postgres.postgres('start');
      await broker.start();
      assert.deepEqual(await deployment.consume(broker, 't'), numberedValues(0, 50));

      await deployment.reconfigure('fsync', 'off');
      await until('the broker stops', () => !broker.running);
      assert.match(broker.log, /fsync off/);
      assert.match(await deployment.failedStart('a'), /fsync off/);
    },
  },
  {
    name: 'pgbouncer-transaction',
    async run(deployment) {
      using pooler = await startPgBouncer(deployment, {
        session: 'pool_mode=session',
        transaction: 'pool_mode=transaction',
        statement: 'pool_mode=statement',
      });
      for (const mode of ['transaction', 'statement']) {
        const log = await deployment.failedStart(mode, { url: pooler.poolUrl(mode) });
        assert.match(log, /pooler in transaction or statement mode.*pool_mode = session/);
      }
      const broker = await deployment.startBroker('session', { url: pooler.poolUrl('session') });
      await deployment.createTopic(broker, 't');
      await deployment.produce(broker, 't', numberedValues(0, 10));
      assert.deepEqual(await deployment.consume(broker, 't'), numberedValues(0, 10));
    },
  },
  {
    name: 'connection-limit',
    async run(deployment) {
      await deployment.sql('create role limited login connection limit 3');
      await deployment.sql(`alter database ${deployment.database} owner to limited`);
      const url = deployment.url.replace('postgres@', 'limited@');
      assert.match(await deployment.failedStart('a', { url }), /CONNECTION LIMIT of role limited allows 3/);

      // Enough for one process. The second process waits for free connections and logs the reason.
      await deployment.sql('alter role limited connection limit 10');
      await deployment.startBroker('a', { url });
      const second = await deployment.broker('b', { url });
      const started = second.start();
      await until('the second broker names the limit', () => /connection limit is reached/.test(second.log));
      await deployment.sql('alter role limited connection limit 16');
      await started;

      using pooler = await startPgBouncer(deployment, { small: 'pool_mode=session pool_size=3' });
      const third = await deployment.broker('c', { url: pooler.poolUrl('small') });
      third.start().catch(() => {});
      await until('the third broker names the pool', () => /Only 3 of 8.*default_pool_size/.test(third.log));
    },
  },
];
