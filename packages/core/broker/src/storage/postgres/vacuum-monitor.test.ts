// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { eventually } from '@moldau/runtime/test-support';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { scriptedDatabase } from '../../../test-support/scripted-database.ts';
import { PostgresFixture } from '../../../test-support/storage/cluster/postgres-fixture.ts';
import { testDatabase } from '../../../test-support/test-database.ts';
import { checkOldestSnapshot } from '../../instrumentation/health/health-report.ts';
import { DatabaseError } from './database.ts';
import { VacuumMonitor } from './vacuum-monitor.ts';

const HOUR_MS = 3_600_000;

const real = await testDatabase('vacuum_monitor');

describe('the vacuum monitor', { skip: real.missing }, () => {
  const fixture = new PostgresFixture(real);
  const logger = recordingLogger([]);

  it("names another role's snapshot without privileges, until it ends", async (t) => {
    const [broker, dump] = [fixture.connect(t), fixture.connect(t)];
    // This built-in role cannot read the statistics of other roles.
    await broker.sql('grant usage on schema moldau to pg_signal_backend; set role pg_signal_backend');
    const scheduler = SimulatedScheduler.fromSeed(1);
    const monitor = new VacuumMonitor({ database: broker.database, clock: scheduler.clock, logger });
    monitor.close();
    const problem = async () => checkOldestSnapshot(await monitor.poll());
    await dump.sql('begin isolation level repeatable read');
    const pid = await dump.sql('select pg_backend_pid()');
    await broker.sql('select txid_current()');
    await monitor.poll();
    await scheduler.runFor(HOUR_MS);
    assert.equal(await problem(), undefined);
    assert(checkOldestSnapshot({ ...monitor.oldest!, journalBytes: 20e9 }), 'a large journal is a problem');
    await scheduler.runFor(HOUR_MS);
    // Another test on this server can have an older transaction.
    await eventually(async () =>
      assert.match((await problem())!.message, new RegExp(`pid ${pid} .* 120 minutes`)),
    );
    await dump.sql('rollback');
    await eventually(async () => assert.equal(await problem(), undefined));
  });

  it('does not report the name that another role has chosen for its prepared transaction', async (t) => {
    const broker = fixture.connect(t);
    // Prepared transactions are disabled by default, so this view shadows the system's.
    await broker.sql(
      "create temp view pg_prepared_xacts as select '3'::xid as transaction, 'secret'::text as gid",
    );
    const { clock } = SimulatedScheduler.fromSeed(1);
    const monitor = new VacuumMonitor({ database: broker.database, clock, logger });
    monitor.close();
    const { kind, name } = await monitor.poll();
    assert.deepEqual([kind, name], ['prepared_transaction', '3']);
  });

  it('reclaims space only after the snapshot, across an outage and a wraparound of IDs', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const server = { xid: 2 ** 32 - 10, nextXid: 2 ** 32 - 5, isHeld: true, isUp: true };
    const updates = new Set<string>();
    const database = scriptedDatabase((sql) => {
      if (!server.isUp) throw new DatabaseError('UNAVAILABLE', 'down');
      server.nextXid += 1;
      if (!server.isHeld) server.xid = server.nextXid % 2 ** 32;
      for (const [, column] of sql.matchAll(/update journal_target set (\w+)/g)) updates.add(column!);
      return [{ ...server, bloated: true }];
    });
    const monitor = new VacuumMonitor({ database, clock: scheduler.clock, logger });
    await scheduler.runFor(HOUR_MS + 1000);
    assert.deepEqual([Math.round(monitor.oldest!.ageMs / 60_000), ...updates], [60, 'bloated']);
    server.isUp = false;
    await scheduler.runFor(60_000);
    Object.assign(server, { isHeld: false, isUp: true });
    await scheduler.runFor(60_000);
    assert.deepEqual([monitor.oldest!.ageMs, ...updates], [0, 'bloated', 'part']);
    monitor.close();
  });
});
