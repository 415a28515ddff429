// The source, its commands and the sinks behind a real PgBouncer, whose sessions an application shares.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { startConnectors } from '@moldau/connect';
import { type PgBouncer, startPgBouncer, withUnchangedSessions } from '../../../harness/pgbouncer.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { CLI } from '../../../harness/serve-command.ts';
import { type CaseTable, type Fixture, sinkConfig, WITH_SCHEMAS } from '../fixture.ts';

const TABLE = 'create table t (id int primary key, n int)';
const POOLER_ERROR = /pooler in transaction or statement mode.*direct URL/s;
const POOLS = { shared: 'pool_mode=transaction', session: 'pool_mode=session' };

export const CASES: CaseTable = {
  async 'the source and its commands refuse shared sessions, and leave them unchanged'(f) {
    await f.sql(TABLE);
    const url = (await startPooler(f, f.name)).poolUrl('shared');
    await withUnchangedSessions(url, async () => {
      for (const args of [
        [url, '--tables', 't'],
        [url, '--tables', 't', '--check'],
        [url, '--drop', '--yes'],
        ['verify', url],
        ['types', url],
      ])
        await assert.rejects(cdc(f, ...args), POOLER_ERROR, args.join(' '));
      await f.launch({ 'connection.url': url });
      await f.waitForFailure(POOLER_ERROR);
    });
    assert.deepEqual(await f.sql('select from pg_publication'), []);
  },

  async 'the source refuses a pooler that rotates its sessions, and accepts session mode'(f) {
    await f.sql(TABLE);
    const pooler = await startPooler(f, f.name, ['server_round_robin = 1']);
    const url = pooler.poolUrl('shared');
    await withUnchangedSessions(url, async () => {
      await f.launch({ 'connection.url': url });
      await f.waitForFailure(POOLER_ERROR);
    });
    await f.start();
    assert.match(await cdc(f, 'types', pooler.poolUrl('session'), '--name', f.name), /\bid\b/);
  },

  async 'both sinks write through shared sessions, and leave them unchanged'(f) {
    const copy = `${f.name}_copy`;
    await f.postgres.createDatabase(copy);
    await f.postgres.sql(`${TABLE}; create schema events`, copy);
    await f.sql(`${TABLE}; insert into t values (1, 1), (2, 2)`);
    await f.start(WITH_SCHEMAS);
    await f.events('t', 2);
    const pooler = await startPooler(f, copy);
    const url = pooler.poolUrl('shared');
    const topics = [`${f.name}.public.t`];
    const connectors = {
      replica: sinkConfig(url, topics, {}),
      log: {
        'connector.class': 'postgres',
        'connection.url': `${url}?schema=events`,
        topics,
        'table.name.format': 'log',
        'offsets.table': '_moldau.events_offsets',
        'auto.create': true,
        transforms: 'unwrap',
        'transforms.unwrap.type': 'ExtractNewRecordState',
        ...WITH_SCHEMAS,
      },
    };
    const hasValues = async (table: string, expected: string): Promise<boolean> => {
      const text = `select string_agg(n::text, ',' order by n) as list from ${table}`;
      return (await f.postgres.sql(text, copy).catch(() => []))[0]?.list === expected;
    };
    await withUnchangedSessions(url, async () => {
      await using sinks = await startConnectors({ plugins: cdcConnectors, kafka: f.kafka, connectors });
      sinks.stopped.catch(() => {});
      const waitForValues = (table: string, expected: string) =>
        f.until(() => {
          for (const { state, reason } of sinks.status.connectors)
            assert.notEqual(state, 'failed', reason ?? '');
          return hasValues(table, expected);
        });
      await waitForValues('t', '1,2');
      await f.sql('update t set n = 3 where id = 1');
      await waitForValues('t', '2,3');
      await waitForValues('events.log', '1,2,3');
      const schemas = Object.entries(WITH_SCHEMAS).flatMap((pair) => ['-c', pair.join('=')]);
      const verify = (replica: string) =>
        cdc(
          f,
          'verify',
          f.postgres.url(f.name),
          '--connector',
          f.name,
          '--replica',
          replica,
          '--sink-group',
          'connect-replica',
          ...schemas,
        );
      await assert.rejects(verify(url), POOLER_ERROR);
      assert.match(await verify(pooler.poolUrl('session')), /equal/);
    });
  },
};

async function startPooler(f: Fixture, database: string, config: readonly string[] = []): Promise<PgBouncer> {
  const url = f.postgres.url(database);
  return f.cleanup.use(await startPgBouncer({ url, directory: f.options.scratch(), pools: POOLS, config }));
}

function cdc(f: Fixture, ...args: readonly string[]): ReturnType<typeof runCommand> {
  return runCommand(process.execPath, [CLI, 'cdc', ...args], {
    env: { MOLDAU_BROKERS: f.broker.brokers.join() },
  });
}
