// Tests the faults of the simulated network, and that it exposes code that relies on more than Network
// guarantees.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { Connection, ConnectionHandler } from '../network.ts';
import { SimulatedNetwork } from './simulated-network.ts';
import { SimulatedScheduler } from './simulated-scheduler.ts';

const ADDRESS = { host: 'server', port: 9092 };
const SEEDS = Array.from({ length: 40 }, (_, seed) => seed);

class RecordingHandler implements ConnectionHandler {
  readonly chunks: Uint8Array[] = [];
  text = '';
  closeReasons: string[] = [];
  data(bytes: Uint8Array): void {
    this.chunks.push(bytes);
    this.text += Buffer.from(bytes).toString('latin1');
  }
  drain(): void {}
  closed(error: (Error & { code?: unknown }) | undefined): void {
    this.closeReasons.push(error === undefined ? 'ended' : String(error.code));
  }
}

interface Fixture {
  readonly scheduler: SimulatedScheduler;
  readonly network: SimulatedNetwork;
  readonly client: Connection;
  readonly server: Connection;
  readonly clientHandler: RecordingHandler;
  readonly serverHandler: RecordingHandler;
}

/** Creates a connection from host `client` to host `server`. */
async function createFixture(seed: number): Promise<Fixture> {
  const scheduler = SimulatedScheduler.fromSeed(seed);
  const network = new SimulatedNetwork({ scheduler });
  const clientHandler = new RecordingHandler();
  const serverHandler = new RecordingHandler();
  let server: Connection | undefined;
  await network.host('server').listen(ADDRESS, (connection) => {
    server = connection;
    return serverHandler;
  });
  const client = await scheduler.run(network.host('client').connect(ADDRESS, () => clientHandler));
  assert.ok(server);
  return { scheduler, network, client, server, clientHandler, serverHandler };
}

describe('SimulatedNetwork', () => {
  it('splits writes at arbitrary boundaries', async () => {
    const seen = new Set<string>();
    for (const seed of SEEDS) {
      const { scheduler, client, serverHandler } = await createFixture(seed);
      client.write([Buffer.from('ab'), Buffer.from('cd')]);
      await scheduler.runFor(100);
      assert.equal(serverHandler.text, 'abcd');
      seen.add(serverHandler.chunks.map((chunk) => chunk.length).join());
    }
    assert.ok(seen.size >= 5, [...seen].join(' '));
  });

  it('overwrites the read buffer after the data callback returns', async () => {
    const { scheduler, client, serverHandler } = await createFixture(1);
    client.write([Buffer.from('abcd')]);
    await scheduler.runFor(100);
    assert.ok(serverHandler.chunks.every((chunk) => chunk.every((byte) => byte === 0xdb)));
  });

  it('delays data during a network partition until it heals', async () => {
    const { scheduler, network, client, server, clientHandler, serverHandler } = await createFixture(1);
    client.write([Buffer.from('on its way')]);
    network.partition('server', 'client');
    server.write([Buffer.from('answer')]);
    await scheduler.runFor(1000);
    assert.deepEqual([clientHandler.text, serverHandler.text], ['', '']);
    await assert.rejects(
      scheduler.run(network.host('client').connect(ADDRESS, () => new RecordingHandler())),
      {
        code: 'ETIMEDOUT',
      },
    );
    await scheduler.run(network.host('elsewhere').connect(ADDRESS, () => new RecordingHandler()));
    network.heal('client', 'server');
    await scheduler.runFor(1000);
    assert.deepEqual([clientHandler.text, serverHandler.text], ['answer', 'on its way']);
    assert.deepEqual([clientHandler.closeReasons, serverHandler.closeReasons], [[], []]);
  });

  it('resets both ends on resetConnections()', async () => {
    const { scheduler, network, client, clientHandler, serverHandler } = await createFixture(1);
    client.write([Buffer.from('lost')]);
    network.resetConnections('client', 'server');
    await scheduler.runFor(100);
    assert.equal(serverHandler.text, '');
    assert.deepEqual(
      [clientHandler.closeReasons, serverHandler.closeReasons],
      [['ECONNRESET'], ['ECONNRESET']],
    );
    assert.equal(client.write([Buffer.from('x')]), false);
    await scheduler.run(network.host('client').connect(ADDRESS, () => new RecordingHandler()));
  });

  it('delivers nothing to a crashed host and resets its peers', async () => {
    const { scheduler, network, client, server, clientHandler, serverHandler } = await createFixture(1);
    client.write([Buffer.from('lost')]);
    network.crash('server');
    server.write([Buffer.from('from the dead')]);
    const connecting = network.host('client').connect(ADDRESS, () => new RecordingHandler());
    await assert.rejects(scheduler.run(connecting), { code: 'ECONNREFUSED' });
    await scheduler.runFor(100);
    assert.deepEqual([clientHandler.text, serverHandler.text], ['', '']);
    assert.deepEqual([clientHandler.closeReasons, serverHandler.closeReasons], [['ECONNRESET'], []]);
    await network.host('server').listen(ADDRESS, () => new RecordingHandler());
    await scheduler.run(network.host('client').connect(ADDRESS, () => new RecordingHandler()));
  });

  it('reports destroy() to the peer as either a close or a reset', async () => {
    const seen = new Set<string>();
    for (const seed of SEEDS) {
      const { scheduler, server, clientHandler, serverHandler } = await createFixture(seed);
      server.destroy();
      await scheduler.runFor(100);
      assert.deepEqual(serverHandler.closeReasons, ['ended']);
      seen.add(clientHandler.closeReasons.join());
    }
    assert.deepEqual([...seen].sort(), ['ECONNRESET', 'ended']);
  });

  it('applies the configured latency and slowdown factor', async () => {
    const { scheduler, network, client, serverHandler } = await createFixture(1);
    network.setLatency({ minMs: 5, maxMs: 5 });
    client.write([Buffer.from('a')]);
    await scheduler.runFor(4.9);
    assert.equal(serverHandler.text, '');
    await scheduler.runFor(0.1);
    assert.equal(serverHandler.text, 'a');
    network.slowDown(10);
    client.write([Buffer.from('b')]);
    await scheduler.runFor(49);
    assert.equal(serverHandler.text, 'a');
    await scheduler.runFor(1);
    assert.equal(serverHandler.text, 'ab');
  });

  it('is deterministic for a given seed', async () => {
    const run = async (seed: number): Promise<string> => {
      const { scheduler, client, serverHandler } = await createFixture(seed);
      client.write([Buffer.alloc(200_000)]);
      await scheduler.runUntilIdle();
      return `${scheduler.clock.monotonic()} ${serverHandler.chunks.map((chunk) => chunk.length).join()}`;
    };
    assert.equal(await run(3), await run(3));
    assert.notEqual(await run(3), await run(4));
  });
});
