// This file is isolated because it changes the CAs that the process trusts.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import tls from 'node:tls';
import { createTestCa } from '../../test-support/test-certificates.ts';
import { startTunnelProxy } from '../../test-support/tunnel-proxy.ts';
import type { Address, Dialer } from '../network.ts';
import { NodeProxyNetwork } from './node-proxy-network.ts';
import { NodeTlsNetwork } from './node-tls-network.ts';

const ca = createTestCa();
const certificate = ca?.sign('/CN=localhost');
const TARGET = { host: 'broker', port: 9092 };
/** Nothing listens on this port. */
const CLOSED_PORT = 1;

async function listen(t: TestContext, server: net.Server): Promise<number> {
  t.after(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as net.AddressInfo).port;
}

const echo = (socket: net.Socket): void => void socket.on('error', () => {}).pipe(socket);

/** Sends the text, and returns the same number of bytes. */
async function exchange(
  dialer: Dialer,
  address: Address,
  text = 'ping',
  signal?: AbortSignal,
): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  let received = '';
  const data = (bytes: Uint8Array): void => {
    received += Buffer.from(bytes).toString();
    if (received.length >= text.length) resolve(received);
  };
  const connection = await dialer.connect(address, () => ({ data, drain: () => {}, closed: reject }), signal);
  connection.write([Buffer.from(text)]);
  return await promise.finally(() => connection.destroy());
}

for (const protocol of ['http', 'https', 'socks5'] as const)
  describe(`a proxy for ${protocol}`, { skip: ca === undefined && 'openssl is missing' }, () => {
    const start = (credentials?: string) => {
      tls.setDefaultCACertificates([ca!.cert]);
      return startTunnelProxy(protocol, {
        certificate: certificate!,
        ...(credentials !== undefined && { credentials }),
      });
    };

    it('resolves the name, and carries bytes in both directions', async (t) => {
      await using proxy = await start();
      const port = await listen(t, net.createServer(echo));
      const text = 'ab'.repeat(200_000);
      for (const host of ['broker.invalid', '10.0.0.1'])
        assert.ok((await exchange(new NodeProxyNetwork(proxy.url), { host, port }, text)) === text);
      assert.deepEqual(proxy.targets, [`broker.invalid:${port}`, `10.0.0.1:${port}`]);
    });

    it("carries TLS, whose certificate must have the target's name", async (t) => {
      await using proxy = await start();
      const port = await listen(t, tls.createServer(certificate!, echo));
      const network = new NodeProxyNetwork(proxy.url, new NodeTlsNetwork({ ca: ca!.cert }));
      const text = 'ab'.repeat(200_000);
      assert.ok((await exchange(network, { host: 'localhost', port }, text)) === text);
      for (const host of ['broker.invalid', '10.0.0.1'])
        await assert.rejects(exchange(network, { host, port }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
    });

    it('gets the decoded credentials, and can reject them', async (t) => {
      await using proxy = await start('ada:p@ss');
      const address = { host: 'broker', port: await listen(t, net.createServer(echo)) };
      const as = (login: string) =>
        exchange(new NodeProxyNetwork(proxy.url.replace('//', `//${login}`)), address);
      assert.equal(await as('ada:p%40ss@'), 'ping');
      for (const login of ['', 'ada:wrong@'])
        await assert.rejects(as(login), { code: 'ERR_PROXY_AUTHENTICATION' });
    });

    it('is named in the error if it or the target is down', async () => {
      await using proxy = await start();
      await assert.rejects(
        exchange(new NodeProxyNetwork(proxy.url), { ...TARGET, port: CLOSED_PORT }),
        /the proxy 127\S+ (?:it responded with HTTP 502|connection refused)/,
      );
      await assert.rejects(
        exchange(new NodeProxyNetwork(`${protocol}://127.0.0.1:${CLOSED_PORT}`), TARGET),
        /the proxy 127.0.0.1:1: .*ECONNREFUSED/,
      );
    });
  });

it('rejects a response that is cut off, endless or of another protocol', async (t) => {
  for (const [protocol, response, message] of [
    ['http', 'HTTP/1.1 200 OK\r\n', /closed the connection/],
    ['http', `HTTP/1.1 200 ${'a'.repeat(20_000)}`, /not valid HTTP/],
    ['http', 'SSH-2.0\r\n\r\n', /not valid HTTP/],
    ['socks5', '\u0005', /closed the connection/],
    ['socks5', 'HTTP/1.1 400', /not valid SOCKS5/],
  ] as const) {
    const port = await listen(
      t,
      net.createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(response))),
    );
    await assert.rejects(exchange(new NodeProxyNetwork(`${protocol}://127.0.0.1:${port}`), TARGET), message);
  }
});

it('closes the socket to a silent proxy when the attempt is aborted', async (t) => {
  const server = net.createServer();
  const network = new NodeProxyNetwork(`http://127.0.0.1:${await listen(t, server)}`);
  const attempt = new AbortController();
  const rejected = assert.rejects(exchange(network, TARGET, 'ping', attempt.signal), /aborted/);
  const [socket] = (await once(server, 'connection')) as [net.Socket];
  await once(socket, 'data');
  attempt.abort();
  await Promise.all([rejected, new Promise((resolve) => socket.on('error', () => {}).on('close', resolve))]);
});

it('rejects a host name that would add a line to the request', async () => {
  const network = new NodeProxyNetwork(`http://127.0.0.1:${CLOSED_PORT}`);
  await assert.rejects(exchange(network, { ...TARGET, host: 'a\r\nb' }), /host name is invalid/);
});

it("treats tinyproxy's HTTP 401 as a wrong password", async (t) => {
  const reject = (socket: net.Socket): void =>
    void socket.on('error', () => {}).once('data', () => socket.end('HTTP/1.0 401 Unauthorized\r\n\r\n'));
  const proxy = new NodeProxyNetwork(
    `http://ada:wrong@127.0.0.1:${await listen(t, net.createServer(reject))}`,
  );
  await assert.rejects(exchange(proxy, TARGET), { code: 'ERR_PROXY_AUTHENTICATION' });
});
