// PostgreSQL that is configured unsafely, or is reached through a pooler.
import assert from 'node:assert/strict';
import { type PgBouncer, startPgBouncer, withUnchangedSessions } from '../../../harness/pgbouncer.ts';
import { type Deployment, numberedValues, type OperationsCase, until } from './deployment.ts';

const POOLER_ERROR = /pooler in transaction or statement mode.*direct URL.*pool_mode = session/s;

function startPooler(
  { url, directory }: Deployment,
  pools: Readonly<Record<string, string>>,
): Promise<PgBouncer> {
  return startPgBouncer({ url, directory, pools });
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
      using pooler = await startPooler(deployment, {
        session: 'pool_mode=session',
        transaction: 'pool_mode=transaction',
        statement: 'pool_mode=statement',
      });
      assert.match(
        await deployment.failedStart('statement', { url: pooler.poolUrl('statement') }),
        POOLER_ERROR,
      );
      const url = pooler.poolUrl('transaction');
      await withUnchangedSessions(url, async () => {
        assert.match(await deployment.failedStart('transaction', { url }), POOLER_ERROR);
        for (const args of [
          ['status', '--cluster', url],
          ['identity', '--cluster', url],
          ['decommission', '1', '--yes', '--cluster', url],
          ['verify', ...deployment.clusterFlags(url)],
          ['repair', 't', '0', ...deployment.clusterFlags(url)],
        ])
          assert.match((await deployment.cli('cluster', ...args)).stderr, POOLER_ERROR, args.join(' '));
      });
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

      using pooler = await startPooler(deployment, { small: 'pool_mode=session pool_size=3' });
      const third = await deployment.broker('c', { url: pooler.poolUrl('small') });
      third.start().catch(() => {});
      await until('the third broker names the pool', () => /Only 3 of 8.*default_pool_size/.test(third.log));
    },
  },
];
