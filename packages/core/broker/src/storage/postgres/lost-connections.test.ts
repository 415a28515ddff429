// The users of dedicated connections, while PostgreSQL becomes unreachable.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { checkConnections } from './connection-check.ts';
import type { Connect, Connection } from './database.ts';
import { NotificationListener, OrderedConnection } from './postgres-database.ts';

class FakeServer {
  isReachable = true;
  openConnections = 0;

  readonly connect: Connect = async () => {
    this.#throwIfUnreachable();
    this.openConnections += 1;
    const callbacks: (() => void)[] = [];
    const connection = {
      ended: false,
      query: async <Row>() => (this.#throwIfUnreachable(), [{ name: 'max_connections', value: 100 } as Row]),
      commit: async () => {},
      onEnded: (callback: () => void) => void callbacks.push(callback),
      onNotification: () => {},
      close: () => {
        if (connection.ended) return;
        connection.ended = true;
        this.openConnections -= 1;
        for (const callback of callbacks) callback();
      },
    };
    return connection satisfies Connection;
  };

  #throwIfUnreachable(): void {
    if (!this.isReachable) throw new Error('no route to host');
  }
}

it('a listener closes a connection whose ping fails, and notifies once it has reconnected', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const server = new FakeServer();
  let notifications = 0;
  const listener = new NotificationListener(scheduler.clock, server.connect, 'c', () => notifications++);
  for (const [isReachable, expected] of [
    [true, [1, 1]],
    [false, [0, 1]],
    [true, [1, 2]],
  ] as const) {
    server.isReachable = isReachable;
    await scheduler.runFor(30_000);
    assert.deepEqual([server.openConnections, notifications], expected);
  }
  listener.close();
});

it('an ordered connection can be closed while its attempt to connect fails', async () => {
  const server = new FakeServer();
  server.isReachable = false;
  const connection = new OrderedConnection(server.connect, undefined);
  const result = connection.query({ name: '', text: 'select 1' });
  connection.close();
  await assert.rejects(result, /no route to host/);
});

it('the startup check reports an outage, not a connection limit, if all connections fail', async () => {
  const server = new FakeServer();
  const connect: Connect = (ordered) => {
    server.isReachable = server.openConnections === 0;
    return server.connect(ordered);
  };
  await assert.rejects(checkConnections('db', connect), { code: 'UNAVAILABLE', message: 'no route to host' });
  assert.equal(server.openConnections, 0);
});
