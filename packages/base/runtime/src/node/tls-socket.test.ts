import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { connect as connectSecurely, createSecureContext, type ConnectionOptions } from 'node:tls';
import type { Address, Connection, ListenerTls } from '../network.ts';
import { createTestCa } from '../../test-support/test-certificates.ts';
import { NodeNetwork } from './node-network.ts';
import { NodeTlsNetwork } from './node-tls-network.ts';
import { TcpProxy } from '../../test-support/tcp-proxy.ts';
import type { NodeTlsOptions } from './tls-options.ts';

const ca = createTestCa();
const options = { skip: ca === undefined && 'needs openssl' };

/**
 * Connects and sends "hello". Returns whether the listener saw a client certificate, or how the connection
 * closed.
 */
async function sendHello(
  clientAuth: ListenerTls['clientAuth'],
  client: NodeTlsOptions,
  trusted = ca!.cert,
): Promise<string> {
  const server = ca!.sign('/CN=server');
  const context = createSecureContext({ ...server, ca: trusted, sessionIdContext: 'x' });
  const accepted: Connection[] = [];
  const listener = await new NodeNetwork().listen(
    { host: '127.0.0.1', port: 0 },
    (connection) => {
      assert.equal(connection.tlsPeer, undefined, 'accept must run before the handshake');
      accepted.push(connection);
      return {
        data: () =>
          connection.write([
            Buffer.from(connection.tlsPeer!.certificate === undefined ? 'anonymous' : 'authenticated'),
          ]),
        drain: () => {},
        closed: () => {},
      };
    },
    { context: () => context, clientAuth },
  );
  const ended = Promise.withResolvers<string>();
  try {
    const network = new NodeTlsNetwork({ ca: ca!.cert, ...client });
    const connection = await network.connect(listener.address, () => ({
      data: (bytes) => ended.resolve(Buffer.from(bytes).toString()),
      drain: () => {},
      closed: (error) => ended.resolve(`closed ${error === undefined ? '' : error.name}`),
    }));
    connection.write([Buffer.from('hello')]);
    const response = await ended.promise;
    if (!response.startsWith('closed')) {
      assert.equal(accepted.length, 1);
      assert.deepEqual(accepted[0]!.tlsPeer!.channelBinding(), connection.tlsPeer!.channelBinding());
    }
    connection.destroy();
    return response;
  } finally {
    await listener.close();
  }
}

test('a TLS listener exposes the client certificate only if it requested one', options, async () => {
  const client = ca!.sign('/CN=client');
  assert.equal(await sendHello('none', client), 'anonymous');
  assert.equal(await sendHello('requested', {}), 'anonymous');
  assert.equal(await sendHello('requested', client), 'authenticated');
  assert.equal(await sendHello('required', client), 'authenticated');
  assert.equal(await sendHello('required', { ...client, maxVersion: 'TLSv1.2' }), 'authenticated');
});

test('rejects a client certificate that is missing, untrusted or expired', options, async () => {
  const untrusted = createTestCa('stranger')!.sign('/CN=client');
  assert.match(await sendHello('required', {}), /^closed/);
  assert.match(await sendHello('required', untrusted), /^closed/);
  assert.match(await sendHello('requested', untrusted), /^closed/);
  assert.match(await sendHello('required', ca!.sign('/CN=client', -1)), /^closed/);
  const valid = ca!.sign('/CN=client');
  assert.match(
    await sendHello('required', valid, createTestCa('next')!.cert),
    /^closed/,
    'the CA is no longer trusted',
  );
});

/**
 * Sends a request through a man-in-the-middle proxy that records all bytes from the client.
 *
 * @param tamper modifies the bytes before they reach the listener
 */
async function sendThroughProxy(
  server: Address,
  client: ConnectionOptions,
  tamper = (bytes: Buffer) => bytes,
): Promise<{ readonly captured: Buffer; readonly response: string }> {
  const captured: Buffer[] = [];
  await using proxy = await TcpProxy.start(server);
  proxy.onConnection = (link) => {
    link.onRequest = (bytes) => {
      captured.push(bytes);
      return tamper(bytes);
    };
  };
  const socket = connectSecurely({ ...client, port: proxy.port, host: '127.0.0.1' });
  const response = new Promise<string>((resolve) => {
    socket.on('data', (bytes: Buffer) => resolve(bytes.toString()));
    socket.on('error', () => resolve('closed'));
    socket.on('close', () => resolve('closed'));
  });
  socket.write('hello');
  const result = await response;
  socket.destroy();
  return { captured: Buffer.concat(captured), response: result };
}

/**
 * Truncates the client certificate, which TLS 1.2 sends unencrypted. The layout is: record header (5 bytes),
 * message header (4), length of the chain (3), length of the first certificate (3).
 */
function truncateCertificate(bytes: Buffer): Buffer {
  const CERTIFICATE = 11;
  if (bytes[0] !== 22 || bytes[5] !== CERTIFICATE) return bytes;
  const end = 5 + bytes.readUInt16BE(3);
  const truncated = Buffer.concat([bytes.subarray(0, end - 9), bytes.subarray(end)]);
  truncated.writeUInt16BE(bytes.readUInt16BE(3) - 9, 3);
  for (const at of [6, 9, 12]) truncated.writeUIntBE(bytes.readUIntBE(at, 3) - 9, at, 3);
  return truncated;
}

test('rejects a replayed handshake and a truncated certificate', options, async () => {
  const context = createSecureContext({ ...ca!.sign('/CN=server'), ca: ca!.cert });
  let served = 0;
  const listener = await new NodeNetwork().listen(
    { host: '127.0.0.1', port: 0 },
    (connection) => ({
      data: () => {
        served += 1;
        connection.write([Buffer.from('served')]);
      },
      drain: () => {},
      closed: () => {},
    }),
    { context: () => context, clientAuth: 'required' },
  );
  try {
    const client = { ...ca!.sign('/CN=client'), ca: ca!.cert };
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const { captured, response } = await sendThroughProxy(listener.address, { ...client, maxVersion });
      assert.equal(response, 'served');
      const replay = connect(listener.address).resume();
      replay.on('error', () => {});
      replay.write(captured);
      await once(replay, 'close');
    }
    const truncated = await sendThroughProxy(
      listener.address,
      { ...client, maxVersion: 'TLSv1.2' },
      truncateCertificate,
    );
    assert.deepEqual([truncated.response, served], ['closed', 2]);
  } finally {
    await listener.close();
  }
});

test('sends a TLS alert to a plaintext client, as Kafka does', options, async () => {
  const context = createSecureContext(ca!.sign('/CN=server'));
  const network = new NodeNetwork();
  const handler = {
    data: () => assert.fail('no data may be delivered without a handshake'),
    drain: () => {},
    closed: () => {},
  };
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, () => handler, {
    context: () => context,
    clientAuth: 'none',
  });
  try {
    const response = Promise.withResolvers<string>();
    const connection = await network.connect(listener.address, () => ({
      data: (bytes) => response.resolve(Buffer.from(bytes).toString('hex')),
      drain: () => {},
      closed: () => response.resolve('nothing'),
    }));
    // The start of an ApiVersions request.
    connection.write([Buffer.from('00000014001200030000000000', 'hex')]);
    assert.match(await response.promise, /^1503/);
  } finally {
    await listener.close();
  }
});
