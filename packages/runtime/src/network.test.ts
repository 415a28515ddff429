// Conformance tests for Network. They run against the real implementation (over loopback) and the simulated
// one.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createSecureContext } from 'node:tls';

import type { Address, Connection, ConnectionHandler, Network } from './network.ts';
import { NodeNetwork } from './node/node-network.ts';
import { SimulatedNetwork } from './simulated/simulated-network.ts';
import { SimulatedScheduler } from './simulated/simulated-scheduler.ts';
import { testAuthority } from './testing/test-certificates.ts';

/** Runs `work` to completion. For the simulated network, this drives the scheduler. */
type Run = <T>(work: Promise<T>) => Promise<T>;

describe('NodeNetwork', () => {
  conformance(() => ({ network: new NodeNetwork(), run: (work) => work }));
});

const authority = testAuthority();
describe('NodeNetwork over TLS', { skip: authority === undefined && 'needs openssl' }, () => {
  const context = createSecureContext(authority?.sign('/CN=server') ?? {});
  const network = new NodeNetwork();
  const secured: Network = {
    listen: (address, accept) =>
      network.listen(address, accept, { context: () => context, clientAuth: 'none' }),
    connect: (address, open, signal) => network.secured(() => context).connect(address, open, signal),
    secured: () => secured,
  };
  conformance(() => ({ network: secured, run: (work) => work }), true);
});

describe('SimulatedNetwork', () => {
  let seed = 0;
  conformance(() => {
    const scheduler = SimulatedScheduler.fromSeed(seed++);
    return { network: new SimulatedNetwork({ scheduler }), run: (work) => scheduler.run(work) };
  });
});

const ANY_PORT: Address = { host: '127.0.0.1', port: 0 };

/** A handler that records its callbacks and lets a test wait for a condition. */
class Recorder implements ConnectionHandler {
  readonly chunks: Uint8Array[] = [];
  drains = 0;
  closes = 0;
  error: Error | undefined;
  length = 0;
  onData: (bytes: Uint8Array) => void = () => {};
  room: () => Uint8Array | undefined = () => undefined;
  readonly #waiting: { until: () => boolean; resolve: () => void }[] = [];

  data(bytes: Uint8Array): void {
    // Copy explicitly, because Buffer#slice returns a view.
    this.chunks.push(new Uint8Array(bytes));
    this.length += bytes.length;
    this.onData(bytes);
    this.#check();
  }

  drain(): void {
    this.drains += 1;
    this.#check();
  }

  closed(error: Error | undefined): void {
    this.closes += 1;
    this.error = error;
    this.#check();
  }

  get bytes(): Buffer {
    return Buffer.concat(this.chunks);
  }

  until(condition: (self: this) => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push({ until: () => condition(this), resolve });
      this.#check();
    });
  }

  #check(): void {
    for (const { until, resolve } of this.#waiting) {
      if (until()) {
        resolve();
      }
    }
  }
}

/** @param hasHandshake whether a handshake must complete before a connection is open */
function conformance(world: () => { network: Network; run: Run }, shakesHands = false): void {
  /** Runs `work` with both ends of a connection. */
  const withPair = async (
    work: (ends: {
      client: Connection;
      server: Connection;
      atClient: Recorder;
      atServer: Recorder;
    }) => Promise<void>,
  ): Promise<void> => {
    const { network, run } = world();
    await run(
      (async () => {
        const atClient = new Recorder();
        const atServer = new Recorder();
        const accepted = Promise.withResolvers<Connection>();
        const listener = await network.listen(ANY_PORT, (connection) => {
          accepted.resolve(connection);
          return atServer;
        });
        const client = await network.connect(listener.address, () => atClient);
        const server = await accepted.promise;
        try {
          await work({ client, server, atClient, atServer });
        } finally {
          client.destroy();
          server.destroy();
          await listener.close();
        }
        await atClient.until((end) => end.closes > 0);
        await atServer.until((end) => end.closes > 0);
        assert.deepEqual([atClient.closes, atServer.closes], [1, 1]);
      })(),
    );
  };

  it('delivers bytes in order in both directions, regardless of write boundaries', () =>
    withPair(async ({ client, server, atClient, atServer }) => {
      client.write([Buffer.from('a'), Buffer.from(''), Buffer.from('bc')]);
      client.write([Buffer.from('def')]);
      client.write([]);
      await atServer.until((end) => end.length === 6);
      assert.equal(atServer.bytes.toString(), 'abcdef');
      server.write(Array.from({ length: 2000 }, (_, at) => Buffer.from([at & 255])));
      await atClient.until((end) => end.length === 2000);
      assert.deepEqual(
        [...atClient.bytes],
        Array.from({ length: 2000 }, (_, at) => at & 255),
      );
    }));

  it('reads into the buffer that the handler supplies until it is full', () =>
    withPair(async ({ client, atServer }) => {
      const room = new Uint8Array(3000);
      const sent = Buffer.from(Array.from({ length: 5000 }, (_, at) => at % 251));
      let filled = 0;
      atServer.room = () => (filled > 0 && filled < room.length ? room.subarray(filled) : undefined);
      atServer.onData = (bytes) => {
        // The first bytes arrive before the handler supplies a buffer.
        if (filled === 0) room.set(bytes);
        else if (filled < room.length && bytes.buffer === room.buffer) assert.equal(bytes.byteOffset, filled);
        else if (filled < room.length) room.set(bytes.subarray(0, room.length - filled), filled);
        filled += bytes.length;
      };
      client.write([sent.subarray(0, 1000)]);
      await atServer.until((end) => end.length === 1000);
      client.write([sent.subarray(1000)]);
      await atServer.until((end) => end.length === sent.length);
      assert.ok(atServer.bytes.equals(sent));
      assert.ok(Buffer.from(room).equals(sent.subarray(0, room.length)));
    }));

  it('reads directly into the supplied buffer when the data fits', () =>
    withPair(async ({ client, atServer }) => {
      const room = new Uint8Array(10);
      atServer.room = () => room;
      for (const length of [1, 2]) {
        client.write([Buffer.from([length])]);
        await atServer.until((end) => end.length === length);
      }
      assert.equal(room[0], 2);
    }));

  it('reports the local and remote addresses', () =>
    withPair(async ({ client, server }) => {
      assert.equal(client.remote.host, '127.0.0.1');
      assert.ok(client.local.port > 0);
      assert.deepEqual(client.remote, server.local);
      assert.deepEqual(client.local, server.remote);
      await Promise.resolve();
    }));

  it('applies backpressure while the receiver is paused and drains after it resumes', () =>
    withPair(async ({ client, server, atClient, atServer }) => {
      server.pause();
      const chunk = Buffer.alloc(1 << 20, 7);
      const total = 32 * chunk.length;
      let room = true;
      // Write far more than the kernel socket buffers can hold.
      for (let written = 0; written < total; written += chunk.length) {
        room = client.write([chunk]);
      }
      assert.equal(room, false);
      assert.ok(client.unsent > 0);
      assert.equal(atClient.drains, 0);
      server.resume();
      await atServer.until((end) => end.length >= total);
      await atClient.until((end) => end.drains > 0);
      assert.deepEqual([client.unsent, atServer.length], [0, total]);
    }));

  it('delivers no data after pause()', () =>
    withPair(async ({ client, server, atClient, atServer }) => {
      atServer.onData = () => server.pause();
      client.write([Buffer.alloc(300_000, 1)]);
      await atServer.until((end) => end.length > 0);
      const before = atServer.chunks.length;
      // A round trip gives the network time to deliver more data.
      server.write([Buffer.from('x')]);
      await atClient.until((end) => end.length === 1);
      assert.equal(atServer.chunks.length, before);
      atServer.onData = () => {};
      server.resume();
      await atServer.until((end) => end.length === 300_000);
    }));

  it('delivers all data in order before closing when the receiver pauses repeatedly', () =>
    withPair(async ({ client, server, atClient, atServer }) => {
      // Wait for the final handshake messages. Otherwise they would arrive at a closed socket.
      server.write([Buffer.from('x')]);
      await atClient.until((end) => end.length === 1);
      const sent = Buffer.from(Array.from({ length: 500_000 }, (_, at) => at % 251));
      atServer.onData = () => server.pause();
      client.write([sent]);
      client.end();
      while (atServer.closes === 0) {
        const { length } = atServer;
        server.resume();
        await atServer.until((end) => end.length > length || end.closes > 0);
      }
      assert.ok(atServer.bytes.equals(sent));
    }));

  it('flushes queued bytes on end() and closes both ends without an error', () =>
    withPair(async ({ client, server, atClient, atServer }) => {
      const large = Buffer.alloc(1_000_000, 3);
      server.write([large]);
      server.end();
      assert.equal(server.write([Buffer.from('too late')]), false);
      await atClient.until((end) => end.closes === 1);
      await atServer.until((end) => end.closes === 1);
      assert.equal(atClient.length, large.length);
      assert.deepEqual([atClient.error, atServer.error], [undefined, undefined]);
      assert.equal(client.write([Buffer.from('too late')]), false);
    }));

  it('delivers no data after end()', () =>
    withPair(async ({ client, server, atServer }) => {
      server.pause();
      client.write([Buffer.alloc(100_000)]);
      server.end();
      await atServer.until((end) => end.closes === 1);
      assert.equal(atServer.length, 0);
    }));

  it('discards unsent bytes on destroy() and reports the given error', () =>
    withPair(async ({ client, atClient, atServer }) => {
      const reason = new Error('enough');
      client.write([Buffer.alloc(10_000_000)]);
      client.destroy(reason);
      assert.equal(atClient.closes, 0);
      await atClient.until((end) => end.closes === 1);
      assert.equal(atClient.error, reason);
      await atServer.until((end) => end.closes === 1);
      assert.ok(atServer.length < 10_000_000);
    }));

  it('closes a connection when accept returns undefined', async () => {
    const { network, run } = world();
    const atClient = new Recorder();
    await run(
      (async () => {
        const listener = await network.listen(ANY_PORT, () => undefined);
        const connected = network.connect(listener.address, () => atClient);
        if (shakesHands) await assert.rejects(connected, { code: 'ECONNRESET' });
        else await connected.then(() => atClient.until((end) => end.closes === 1));
        await listener.close();
      })(),
    );
    assert.equal(atClient.length, 0);
  });

  it('fails with EADDRINUSE for a bound port and ECONNREFUSED for a closed port', async () => {
    const { network, run } = world();
    await run(
      (async () => {
        const listener = await network.listen(ANY_PORT, () => undefined);
        await assert.rejects(
          network.listen(listener.address, () => undefined),
          { code: 'EADDRINUSE' },
        );
        await listener.close();
        await listener.close();
        await assert.rejects(
          network.connect(listener.address, () => new Recorder()),
          { code: 'ECONNREFUSED' },
        );
        const again = await network.listen(listener.address, () => undefined);
        await again.close();
      })(),
    );
  });

  it('keeps open connections when the listener closes', async () => {
    const { network, run } = world();
    await run(
      (async () => {
        const atServer = new Recorder();
        const listener = await network.listen(ANY_PORT, () => atServer);
        const client = await network.connect(listener.address, () => new Recorder());
        client.write([Buffer.from('a')]);
        await atServer.until((end) => end.length === 1);
        await listener.close();
        client.write([Buffer.from('b')]);
        await atServer.until((end) => end.length === 2);
        client.end();
        await atServer.until((end) => end.closes === 1);
      })(),
    );
  });

  it('keeps the data of concurrent connections separate', async () => {
    const { network, run } = world();
    await run(
      (async () => {
        // An echo server. It copies the bytes because the network layer reuses its buffer.
        const listener = await network.listen(ANY_PORT, (connection) => ({
          data: (bytes) => connection.write([bytes.slice()]),
          drain: () => {},
          closed: () => {},
        }));
        const clients = Array.from({ length: 20 }, async (_, number) => {
          const recorder = new Recorder();
          const client = await network.connect(listener.address, () => recorder);
          const sent = Buffer.alloc(30_000, number + 1);
          client.write([sent]);
          await recorder.until((end) => end.length === sent.length);
          assert.deepEqual(recorder.bytes, sent);
          client.end();
          await recorder.until((end) => end.closes === 1);
        });
        await Promise.all(clients);
        await listener.close();
      })(),
    );
  });
}
