import assert from 'node:assert/strict';
import { beforeEach, describe, it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { ConnectionPool } from './postgres-database.ts';
import type { Connection } from './database.ts';

class FakeConnection implements Connection {
  ended = false;
  query = async (): Promise<readonly never[]> => [];
  commit = async (): Promise<void> => undefined;
  onEnded(): void {}
  onNotification(): void {}
  close(): void {
    this.ended = true;
  }
}

describe('ConnectionPool', () => {
  let clock: SimulatedClock;
  let created: FakeConnection[];
  let failConnect: boolean;
  let pool: ConnectionPool;
  beforeEach(() => {
    clock = new SimulatedClock();
    created = [];
    failConnect = false;
    const connect = async (): Promise<Connection> => {
      if (failConnect) throw new Error('refused');
      created.push(new FakeConnection());
      return created.at(-1) as Connection;
    };
    pool = new ConnectionPool(clock, connect, { connections: 2, waitMs: 1000 });
  });

  /** Holds a connection until `end` is called. */
  const use = (): { readonly end: () => void; readonly done: Promise<Connection> } => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const done = pool.use(async (connection) => {
      await promise;
      return connection;
    });
    return { end: resolve, done };
  };
  const flushEvents = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

  it('opens connections on demand up to the limit and serves waiters in order', async () => {
    const [a, b, c, d] = [use(), use(), use(), use()];
    await flushEvents();
    assert.equal(created.length, 2);
    a.end();
    await a.done;
    c.end();
    assert.equal(await c.done, await a.done);
    for (const user of [b, d]) user.end();
    await Promise.all([b.done, d.done]);
    await pool.use(async () => undefined);
    assert.equal(created.length, 2);
  });

  it('closes a connection that has been idle for a minute', async () => {
    const both = [use(), use()];
    await flushEvents();
    for (const { end } of both) end();
    await Promise.all(both.map(({ done }) => done));
    for (let second = 0; second < 61; second++) {
      clock.advance(1000);
      await pool.use(async () => undefined);
    }
    assert.equal(created.filter(({ ended }) => ended).length, 1);
    const again = [use(), use()];
    for (const { end } of again) end();
    await Promise.all(again.map(({ done }) => done));
    assert.equal(created.length, 3);
  });

  it('times out waiting for a connection', async () => {
    const busy = [use(), use()];
    const waiting = use();
    await flushEvents();
    clock.advance(1000);
    await assert.rejects(waiting.done, { code: 'UNAVAILABLE' });
    for (const { end } of busy) end();
  });

  it('closes idle connections when one fails, and reconnects on demand', async () => {
    const [a, b, c] = [use(), use(), use()];
    await flushEvents();
    b.end();
    await b.done;
    c.end();
    await c.done;
    created[0]?.close();
    a.end();
    await a.done;
    assert.deepEqual(
      created.map(({ ended }) => ended),
      [true, true],
    );
    failConnect = true;
    await assert.rejects(
      pool.use(async () => undefined),
      /refused/,
    );
    failConnect = false;
    const again = [use(), use(), use()];
    for (const { end } of again) end();
    await Promise.all(again.map(({ done }) => done));
    assert.equal(created.length, 4);
  });

  it('closes each connection on release after the pool is closed', async () => {
    const [a, b, waiting] = [use(), use(), use()];
    await flushEvents();
    pool.close();
    a.end();
    b.end();
    await Promise.all([a.done, b.done]);
    assert.ok(created.every(({ ended }) => ended));
    await assert.rejects(waiting.done, { code: 'UNAVAILABLE' });
    await assert.rejects(use().done, { code: 'UNAVAILABLE' });
  });
});
