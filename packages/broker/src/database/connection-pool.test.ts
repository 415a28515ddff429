import assert from 'node:assert/strict';
import { beforeEach, describe, it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { ConnectionPool } from './connection-pool.ts';
import type { Connection } from './connection.ts';

class FakeConnection implements Connection {
  ended = false;
  query = async (): Promise<readonly never[]> => [];
  commit = async (): Promise<void> => undefined;
  onEnded(): void {}
  onNotified(): void {}
  close(): void {
    this.ended = true;
  }
}

describe('ConnectionPool', () => {
  let clock: SimulatedClock;
  let made: FakeConnection[];
  let refuses: boolean;
  let pool: ConnectionPool;
  beforeEach(() => {
    clock = new SimulatedClock();
    made = [];
    refuses = false;
    const connect = async (): Promise<Connection> => {
      if (refuses) throw new Error('refused');
      made.push(new FakeConnection());
      return made.at(-1) as Connection;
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
  const settle = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

  it('opens connections on demand up to the limit and serves waiters in order', async () => {
    const [a, b, c, d] = [use(), use(), use(), use()];
    await settle();
    assert.equal(made.length, 2);
    a.end();
    await a.done;
    c.end();
    assert.equal(await c.done, await a.done);
    for (const each of [b, d]) each.end();
    await Promise.all([b.done, d.done]);
    await pool.use(async () => undefined);
    assert.equal(made.length, 2);
  });

  it('closes a connection that has been idle for a minute', async () => {
    const both = [use(), use()];
    await settle();
    for (const { end } of both) end();
    await Promise.all(both.map(({ done }) => done));
    for (let second = 0; second < 61; second++) {
      clock.advance(1000);
      await pool.use(async () => undefined);
    }
    assert.equal(made.filter(({ ended }) => ended).length, 1);
    const again = [use(), use()];
    for (const { end } of again) end();
    await Promise.all(again.map(({ done }) => done));
    assert.equal(made.length, 3);
  });

  it('times out waiting for a connection', async () => {
    const busy = [use(), use()];
    const waiting = use();
    await settle();
    clock.advance(1000);
    await assert.rejects(waiting.done, { code: 'UNAVAILABLE' });
    for (const { end } of busy) end();
  });

  it('closes idle connections when one fails, and reconnects on demand', async () => {
    const [a, b, c] = [use(), use(), use()];
    await settle();
    b.end();
    await b.done;
    c.end();
    await c.done;
    made[0]?.close();
    a.end();
    await a.done;
    assert.deepEqual(
      made.map(({ ended }) => ended),
      [true, true],
    );
    refuses = true;
    await assert.rejects(
      pool.use(async () => undefined),
      /refused/,
    );
    refuses = false;
    const again = [use(), use(), use()];
    for (const { end } of again) end();
    await Promise.all(again.map(({ done }) => done));
    assert.equal(made.length, 4);
  });

  it('closes each connection on release after the pool is closed', async () => {
    const [a, b, waiting] = [use(), use(), use()];
    await settle();
    pool.close();
    a.end();
    b.end();
    await Promise.all([a.done, b.done]);
    assert.ok(made.every(({ ended }) => ended));
    await assert.rejects(waiting.done, { code: 'UNAVAILABLE' });
    await assert.rejects(use().done, { code: 'UNAVAILABLE' });
  });
});
