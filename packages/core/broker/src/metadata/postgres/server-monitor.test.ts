import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { scriptedDatabase } from '../../../test-support/scripted-database.ts';
import { CONNECTIONS_PER_PROCESS, type ConnectionLimit } from '../../storage/postgres/connection-check.ts';
import { DatabaseError } from '../../storage/postgres/database.ts';
import { startServerMonitor, warnOfConnectionLimit } from './server-monitor.ts';

const HOUR_MS = 3_600_000;

function createServer() {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock } = scheduler;
  const server = { fsync: 'on', fullPageWrites: 'on', aheadMs: 0, isUp: true, polls: 0 };
  const database = scriptedDatabase(() => {
    server.polls++;
    if (!server.isUp) throw new DatabaseError('UNAVAILABLE', 'down');
    return [{ ...server, nowMs: clock.now() + server.aheadMs }];
  });
  const lines: string[] = [];
  const fatal: Error[] = [];
  const start = () =>
    startServerMonitor({
      database,
      clock,
      limits: { thresholdMs: HOUR_MS, delayMs: HOUR_MS },
      logger: recordingLogger(lines),
      onFatal: (reason) => fatal.push(reason),
    });
  return { scheduler, server, lines, fatal, start };
}

describe('the server monitor', () => {
  it('does not start if fsync is off', async () => {
    const { server, start } = createServer();
    server.fsync = 'off';
    await assert.rejects(start(), { code: 'DURABILITY_DISABLED' });
  });

  it('keeps polling during an outage, and stops the process once if fsync is turned off', async () => {
    const { scheduler, server, fatal, start } = createServer();
    await start();
    server.isUp = false;
    await scheduler.runFor(3500);
    assert.deepEqual([server.polls, fatal.length], [4, 0]);
    Object.assign(server, { isUp: true, fsync: 'off' });
    await scheduler.runFor(5000);
    assert.deepEqual([server.polls, fatal.length], [5, 1]);
  });

  it('warns once each time that full_page_writes is turned off', async () => {
    const { scheduler, server, lines, start } = createServer();
    await start();
    const counts: number[] = [];
    for (const value of ['on', 'off', 'on', 'off']) {
      server.fullPageWrites = value;
      await scheduler.runFor(3000);
      counts.push(lines.filter((line) => line.includes('postgres.full_page_writes_off')).length);
    }
    assert.deepEqual(counts, [0, 1, 1, 2]);
  });

  it("uses PostgreSQL's time, but holds back expiry if that is far ahead", async () => {
    const { scheduler, server, start } = createServer();
    server.aheadMs = 48 * HOUR_MS;
    const { clock } = await start();
    assert.equal(Math.round((clock.now() - scheduler.clock.now()) / HOUR_MS), 48);
    assert.equal(Math.round(clock.expiryLagMs!() / HOUR_MS), 48);
  });

  it('stops polling when it is closed', async () => {
    const { scheduler, server, start } = createServer();
    (await start()).close();
    await scheduler.runFor(5000);
    assert.equal(server.polls, 1);
  });
});

it('warns only if the connection limit is too low for the live processes', async () => {
  const database = scriptedDatabase(() => [{ processes: 3 }]);
  const needed = 3 * CONNECTIONS_PER_PROCESS;
  const lines: string[] = [];
  for (const value of [needed, needed - 1]) {
    const limit: ConnectionLimit = { name: 'max_connections', value };
    await warnOfConnectionLimit(database, limit, recordingLogger(lines));
  }
  assert.equal(lines.length, 1);
  assert.partialDeepStrictEqual(JSON.parse(lines[0]!), { allowed: needed - 1, needed });
});
