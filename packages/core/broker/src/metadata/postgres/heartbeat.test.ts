import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  LEASE_MS,
  SimulatedProcess,
  SimulatedSessions,
} from '../../../test-support/simulation/simulated-sessions.ts';

/** Starts processes with the given names, and runs them until each trusts its own connection. */
async function startCluster(names = 'abc', seed = 1) {
  const table = new SimulatedSessions(seed);
  const run = (ms: number): Promise<void> => table.scheduler.runFor(ms);
  const processes: SimulatedProcess[] = [];
  for (const name of names) {
    processes.push(new SimulatedProcess(table, name));
    await run(table.scheduler.random.integer(250));
  }
  await run(LEASE_MS + 2000 + table.scheduler.random.integer(1000));
  const startMs = table.now;
  const [a, b, c] = processes as [SimulatedProcess, SimulatedProcess, SimulatedProcess];
  return {
    table,
    processes,
    a,
    b,
    c,
    run,
    evicted: () => table.evictions.map(({ name, reason }) => `${name} ${reason}`),
    assertEvictedBetween: (minMs: number, maxMs: number): void => {
      for (const { atMs } of table.evictions)
        assert.ok(atMs - startMs >= minMs && atMs - startMs <= maxMs, `evicted after ${atMs - startMs} ms`);
    },
  };
}

describe('a process is evicted after its reconnect period', () => {
  it('when it dies', async () => {
    for (const [seed, names] of ['ab', 'abc', 'abcde'].entries()) {
      const { a, run, evicted, assertEvictedBetween } = await startCluster(names, seed);
      a.kill();
      await run(2000);
      assert.deepEqual(evicted(), ['a disconnected']);
      assertEvictedBetween(750, 1100);
    }
  });

  it('when it cannot reconnect, and it rejoins later', async () => {
    const { a, run, evicted } = await startCluster();
    const events: boolean[] = [];
    a.heartbeat.onUnreachable = (unreachable) => events.push(unreachable);
    const { id } = a.heartbeat.session;
    a.disconnectFor(2000);
    await run(1900);
    assert.deepEqual(evicted(), ['a disconnected']);
    assert.deepEqual([a.heartbeat.holdsLease, a.heartbeat.isConfirmed, events], [true, false, [true]]);
    while (a.heartbeat.session.id === id) await run(10);
    assert.equal(a.heartbeat.isConfirmed, false, 'it has not caught up with the metadata');
    await run(1000);
    assert.deepEqual([a.heartbeat.isConfirmed, events], [true, [true, false]]);
  });

  it('which is longer if the process has a longer lease', async () => {
    const { table, run, evicted } = await startCluster();
    const patient = new SimulatedProcess(table, 'd', 5 * LEASE_MS);
    await run(2000);
    patient.kill();
    await run(3750);
    assert.deepEqual(evicted(), []);
    await run(400);
    assert.deepEqual(evicted(), ['d disconnected']);
  });
});

describe('a process keeps its partitions until its lease expires', () => {
  const faults: Record<string, (process: SimulatedProcess) => void> = {
    'is paused': (process) => process.pauseFor(60_000),
    'is partitioned': (process) => (process.network = 'drops'),
  };
  for (const [name, inject] of Object.entries(faults)) {
    it(`when it ${name}`, async () => {
      const { a, run, evicted, assertEvictedBetween } = await startCluster();
      inject(a);
      await run(LEASE_MS + 1500);
      assert.deepEqual(evicted(), ['a lease_expired']);
      assertEvictedBetween(LEASE_MS - 1100, LEASE_MS + 400);
    });
  }

  it('when its machine also interrupts the database, but for only half a lease after that', async () => {
    const { a, b, c, run, evicted, assertEvictedBetween } = await startCluster();
    a.network = 'drops';
    for (const process of [b, c]) process.disconnectFor(10_000);
    await run(10_000 + LEASE_MS);
    assert.deepEqual(evicted(), ['a lease_expired']);
    assertEvictedBetween(10_000 + LEASE_MS / 2, 10_000 + LEASE_MS / 2 + 1000);
  });

  it('when most processes die together', async () => {
    const { a, b, run, evicted } = await startCluster();
    for (const process of [a, b]) process.kill();
    await run(LEASE_MS - 1100);
    assert.deepEqual(evicted(), []);
    await run(3000);
    assert.equal(evicted().length, 2);
  });
});

describe('no process is evicted', () => {
  it('when one connection is reset again and again', async () => {
    const { a, run, evicted } = await startCluster();
    for (let reset = 0; reset < 30; reset++) {
      a.resetConnection();
      await run(330);
    }
    a.disconnectFor(400);
    await run(LEASE_MS);
    assert.deepEqual(evicted(), []);
  });

  it('when a connection is reset, because the process takes a new lock before its next probe is due', async () => {
    const { a, run } = await startCluster();
    for (let reset = 0; reset < 10; reset++) {
      const { renewals } = a.heartbeat.session;
      a.resetConnection();
      await run(130);
      assert.ok(a.heartbeat.session.renewals > renewals);
      await run(200);
    }
  });

  for (const outageMs of [0, 500, 20_000]) {
    it(`when processes reconnect seconds apart after an outage of ${outageMs} ms`, async () => {
      const { processes, run, evicted } = await startCluster('abcde');
      for (const [i, process] of processes.entries()) process.disconnectFor(outageMs + i * 1000);
      await run(outageMs + 2 * LEASE_MS);
      assert.deepEqual(evicted(), []);
      assert.ok(processes.every(({ heartbeat }) => heartbeat.isConfirmed));
    });
  }

  it('when a proxy that most processes use restarts', async () => {
    const { a, b, run, evicted } = await startCluster();
    for (const process of [a, b]) process.disconnectFor(3000);
    await run(2 * LEASE_MS);
    assert.deepEqual(evicted(), []);
  });

  it('when a network failure delays all processes and closes the connection of one', async () => {
    const { a, b, c, run, evicted } = await startCluster();
    for (const process of [b, c]) process.pauseFor(1500);
    a.disconnectFor(4000);
    await run(2 * LEASE_MS);
    assert.deepEqual(evicted(), []);
  });
});

describe('waitForConfirmation', () => {
  it('resolves with the membership confirmed after a short pause', async () => {
    const { table, a, run } = await startCluster();
    a.pauseFor(1500);
    await run(1400);
    assert.equal(a.heartbeat.isConfirmed, false);
    await table.scheduler.run(a.heartbeat.waitForConfirmation());
    assert.equal(a.heartbeat.isConfirmed, true);
  });

  it('resolves without confirmation during an outage, before the lease expires', async () => {
    const { table, a, run } = await startCluster();
    a.network = 'drops';
    await run(1400);
    await table.scheduler.run(a.heartbeat.waitForConfirmation());
    assert.deepEqual([a.heartbeat.isConfirmed, a.heartbeat.holdsLease], [false, true]);
  });
});

it('never evicts a process whose membership is confirmed, under random faults', async () => {
  const { table, processes, run, evicted } = await startCluster('abcd', 7);
  const { random } = table.scheduler;
  // The first process has no faults, so that it is always able to evict the others.
  for (let fault = 0; fault < 120; fault++) {
    const process = processes[1 + random.integer(3)]!;
    if (random.integer(3) === 0) process.pauseFor(random.integer(1500));
    process.disconnectFor(random.integer(1600));
    await run(random.integer(1500));
  }
  assert.ok(evicted().length > 10, `only ${evicted().length} evictions`);
});
