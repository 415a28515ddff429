import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { connect as connectSecurely, createSecureContext, type ConnectionOptions } from 'node:tls';
import type { Address, Connection, ListenerTls } from '../network.ts';
import { testAuthority } from '../testing/test-certificates.ts';
import { NodeNetwork } from './node-network.ts';
import { NodeTlsNetwork, type NodeTlsOptions } from './node-tls-network.ts';

const authority = testAuthority();
const options = { skip: authority === undefined && 'needs openssl' };

/**
 * Connects and sends "hello". Returns whether the listener saw a client certificate, or how the connection
 * closed.
 */
async function greeted(
  clientAuth: ListenerTls['clientAuth'],
  client: NodeTlsOptions,
  trusted = authority!.cert,
): Promise<string> {
  const server = authority!.sign('/CN=server');
  const context = createSecureContext({ ...server, ca: trusted, sessionIdContext: 'x' });
  const accepted: Connection[] = [];
  const listener = await new NodeNetwork().listen(
    { host: '127.0.0.1', port: 0 },
    (connection) => {
      assert.equal(connection.secured, undefined, 'accept must run before the handshake');
      accepted.push(connection);
      return {
        data: () =>
          connection.write([
            Buffer.from(connection.secured!.certificate === undefined ? 'nobody' : 'somebody'),
          ]),
        drain: () => {},
        closed: () => {},
      };
    },
    { context: () => context, clientAuth },
  );
  const ended = Promise.withResolvers<string>();
  try {
    const network = new NodeTlsNetwork({ ca: authority!.cert, ...client });
    const connection = await network.connect(listener.address, () => ({
      data: (bytes) => ended.resolve(Buffer.from(bytes).toString()),
      drain: () => {},
      closed: (error) => ended.resolve(`closed ${error === undefined ? '' : error.name}`),
    }));
    connection.write([Buffer.from('hello')]);
    const answer = await ended.promise;
    if (!answer.startsWith('closed')) {
      assert.equal(accepted.length, 1);
      assert.deepEqual(accepted[0]!.secured!.binding(), connection.secured!.binding());
    }
    connection.destroy();
    return answer;
  } finally {
    await listener.close();
  }
}

test('a TLS listener exposes the client certificate only if it requested one', options, async () => {
  const client = authority!.sign('/CN=client');
  assert.equal(await greeted('none', client), 'nobody');
  assert.equal(await greeted('requested', {}), 'nobody');
  assert.equal(await greeted('requested', client), 'somebody');
  assert.equal(await greeted('required', client), 'somebody');
  assert.equal(await greeted('required', { ...client, maxVersion: 'TLSv1.2' }), 'somebody');
});

test(
  'rejects a client certificate that is missing, untrusted or expired',
  options,
  async () => {
    const stranger = testAuthority('stranger')!.sign('/CN=client');
    assert.match(await greeted('required', {}), /^closed/);
    assert.match(await greeted('required', stranger), /^closed/);
    assert.match(await greeted('requested', stranger), /^closed/);
    assert.match(await greeted('required', authority!.sign('/CN=client', -1)), /^closed/);
    const own = authority!.sign('/CN=client');
    assert.match(
      await greeted('required', own, testAuthority('next')!.cert),
      /^closed/,
      'the CA is no longer trusted',
    );
  },
);

/**
 * Sends a request through a man-in-the-middle proxy that records all bytes from the client.
 *
 * @param tamper modifies the bytes before they reach the listener
 */
async function overheard(
  server: Address,
  client: ConnectionOptions,
  spoil = (bytes: Buffer) => bytes,
): Promise<{ readonly heard: Buffer; readonly answer: string }> {
  const heard: Buffer[] = [];
  const between = createServer((near) => {
    const far = connect(server);
    near.on('data', (bytes: Buffer) => {
      heard.push(bytes);
      far.write(spoil(bytes));
    });
    far.pipe(near);
    far.on('error', () => near.destroy());
    near.on('error', () => {}).on('close', () => far.destroy());
  }).listen(0, '127.0.0.1');
  await once(between, 'listening');
  const socket = connectSecurely({ ...client, ...(between.address() as AddressInfo), host: '127.0.0.1' });
  const answer = new Promise<string>((resolve) => {
    socket.on('data', (bytes: Buffer) => resolve(bytes.toString()));
    socket.on('error', () => resolve('closed'));
    socket.on('close', () => resolve('closed'));
  });
  socket.write('hello');
  const told = await answer;
  socket.destroy();
  between.close();
  return { heard: Buffer.concat(heard), answer: told };
}

/**
 * Truncates the client certificate, which TLS 1.2 sends unencrypted. The layout is: record header (5 bytes),
 * message header (4), length of the chain (3), length of the first certificate (3).
 */
function cutCertificate(bytes: Buffer): Buffer {
  const CERTIFICATE = 11;
  if (bytes[0] !== 22 || bytes[5] !== CERTIFICATE) return bytes;
  const end = 5 + bytes.readUInt16BE(3);
  const cut = Buffer.concat([bytes.subarray(0, end - 9), bytes.subarray(end)]);
  cut.writeUInt16BE(bytes.readUInt16BE(3) - 9, 3);
  for (const at of [6, 9, 12]) cut.writeUIntBE(bytes.readUIntBE(at, 3) - 9, at, 3);
  return cut;
}

test('rejects a replayed handshake and a truncated certificate', options, async () => {
  const context = createSecureContext({ ...authority!.sign('/CN=server'), ca: authority!.cert });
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
    const client = { ...authority!.sign('/CN=client'), ca: authority!.cert };
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const { heard, answer } = await overheard(listener.address, { ...client, maxVersion });
      assert.equal(answer, 'served');
      const again = connect(listener.address).resume();
      again.on('error', () => {});
      again.write(heard);
      await once(again, 'close');
    }
    const cut = await overheard(listener.address, { ...client, maxVersion: 'TLSv1.2' }, cutCertificate);
    assert.deepEqual([cut.answer, served], ['closed', 2]);
  } finally {
    await listener.close();
  }
});

test('sends a TLS alert to a plaintext client, as Kafka does', options, async () => {
  const context = createSecureContext(authority!.sign('/CN=server'));
  const network = new NodeNetwork();
  const silent = { data: () => assert.fail('no data may be delivered without a handshake'), drain: () => {}, closed: () => {} };
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, () => silent, {
    context: () => context,
    clientAuth: 'none',
  });
  try {
    const answer = Promise.withResolvers<string>();
    const connection = await network.connect(listener.address, () => ({
      data: (bytes) => answer.resolve(Buffer.from(bytes).toString('hex')),
      drain: () => {},
      closed: () => answer.resolve('nothing'),
    }));
    // The start of an ApiVersions request.
    connection.write([Buffer.from('00000014001200030000000000', 'hex')]);
    assert.match(await answer.promise, /^1503/);
  } finally {
    await listener.close();
  }
});
