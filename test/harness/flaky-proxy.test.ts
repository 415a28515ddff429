import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { FlakyProxy, NO_FAULTS_PLAN, type FaultPlan } from './flaky-proxy.ts';

/** An echo server. */
let echo: Server;
before(async () => {
  echo = createServer((socket) => {
    socket.on('error', () => {});
    socket.pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(echo, 'listening');
});
after(() => echo.close());

async function withProxy(
  plan: Partial<FaultPlan>,
  body: (socket: Socket, proxy: FlakyProxy) => Promise<void>,
) {
  const target = { host: '127.0.0.1', port: (echo.address() as AddressInfo).port };
  const proxy = await FlakyProxy.listen(0, target, { ...NO_FAULTS_PLAN, afterMs: [0, 0], ...plan }, 1);
  const socket = connect(proxy.port, '127.0.0.1');
  socket.on('error', () => {});
  try {
    await body(socket, proxy);
  } finally {
    socket.destroy();
    await proxy.close();
    assert.equal(proxy.connections, 0);
  }
}

const closed = (socket: Socket): Promise<void> =>
  new Promise((resolve) => socket.once('close', () => resolve()));

async function read(socket: Socket, length: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    chunks.push(chunk as Buffer);
    size += (chunk as Buffer).length;
    if (size >= length) break;
  }
  return Buffer.concat(chunks);
}

describe('FlakyProxy', () => {
  const bytes = Buffer.from(Array.from({ length: 3_000_000 }, (_, i) => (i * 7) % 251));

  it('forwards all bytes when no fault is planned', async () => {
    await withProxy({}, async (socket) => {
      socket.write(bytes);
      assert.ok((await read(socket, bytes.length)).equals(bytes));
    });
  });

  it('keeps delayed bytes in order', async () => {
    await withProxy({ delay: 1, delayMs: [1, 20] }, async (socket) => {
      socket.write(bytes);
      assert.ok((await read(socket, bytes.length)).equals(bytes));
    });
  });

  it('resets', async () => {
    await withProxy({ cut: 1 }, async (socket, proxy) => {
      await closed(socket);
      assert.equal(proxy.faultCounts.cut, 1);
    });
  });

  it('half-closes a connection', async () => {
    await withProxy({ halfClose: 1 }, async (socket, proxy) => {
      socket.resume();
      await new Promise<void>((resolve) => socket.once('end', resolve));
      assert.equal(proxy.faultCounts['half-close'], 1);
    });
  });

  it('drops responses but forwards requests', async () => {
    const received: Buffer[] = [];
    const listen = (socket: Socket): void => void socket.on('data', (bytes: Buffer) => received.push(bytes));
    echo.once('connection', listen);
    await withProxy({ blackHoleMs: [50, 50] }, async (socket, proxy) => {
      socket.write('one');
      assert.equal((await read(socket, 3)).toString(), 'one');
      socket.on('data', () => assert.fail('a response was forwarded'));
      proxy.injectAll('lost responses');
      socket.write('two');
      await closed(socket);
      assert.equal(Buffer.concat(received).toString(), 'onetwo');
    });
  });

  it('black-holes a connection and then resets it', async () => {
    await withProxy({ blackHole: 1, blackHoleMs: [20, 20] }, async (socket, proxy) => {
      socket.on('data', () => assert.fail('data was forwarded'));
      proxy.onFault = () => socket.write('lost');
      await closed(socket);
      assert.equal(proxy.faultCounts['black hole'], 1);
    });
  });
});
