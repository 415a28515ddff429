// Tests TLS-level attacks that a client can mount after the handshake without sending a request.
import assert from 'node:assert/strict';
import { createCipheriv, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { connect as connectSecurely, createSecureContext } from 'node:tls';
import { createTestCa } from '../../test-support/test-certificates.ts';
import { NodeNetwork } from './node-network.ts';

const ca = createTestCa();
const options = { skip: ca === undefined && 'needs openssl' };

/**
 * Writes raw bytes to the TCP socket after the handshake. Returns the error with which the listener closes
 * the connection.
 */
async function closeReasonAfter(buildBytes: (secret: Buffer) => Buffer): Promise<string> {
  const context = createSecureContext(ca!.sign('/CN=server'));
  const closed = Promise.withResolvers<Error | undefined>();
  const handler = { data: () => {}, drain: () => {}, closed: closed.resolve };
  const tls = { context: () => context, clientAuth: 'none' } as const;
  const listener = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0 }, () => handler, tls);
  const raw = connect(listener.address).on('error', () => {});
  const socket = new Duplex({
    read: () => {},
    write: (bytes: Buffer, _, done) => void raw.write(bytes, done),
  });
  raw.on('data', (bytes) => socket.push(bytes));
  const client = connectSecurely({ socket, rejectUnauthorized: false, ciphers: 'TLS_AES_128_GCM_SHA256' });
  let secret = '';
  client.on(
    'keylog',
    (line) => (secret ||= /^CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)/.exec(String(line))?.[1] ?? ''),
  );
  await once(client, 'session');
  raw.pause().write(buildBytes(Buffer.from(secret, 'hex')));
  const error = await closed.promise;
  raw.destroy();
  await listener.close();
  return error?.message ?? '';
}

/** Builds `count` KeyUpdate records (RFC 8446, sections 4.6.3 and 7.1). */
function keyUpdates(first: Buffer, count: number): Buffer {
  let secret = first;
  const expand = (label: string, length: number): Buffer => {
    const info = Buffer.from([0, length, label.length, ...Buffer.from(label), 0, 1]);
    return createHmac('sha256', secret).update(info).digest().subarray(0, length);
  };
  const header = Buffer.from([23, 3, 3, 0, 22]);
  const records = Array.from({ length: count }, () => {
    const cipher = createCipheriv('aes-128-gcm', expand('tls13 key', 16), expand('tls13 iv', 12)).setAAD(
      header,
    );
    secret = expand('tls13 traffic upd', 32);
    return [header, cipher.update(Buffer.from([24, 0, 0, 1, 0, 22])), cipher.final(), cipher.getAuthTag()];
  });
  return Buffer.concat(records.flat());
}

test('closes the connection on data that cannot be decrypted', options, async () => {
  assert.match(await closeReasonAfter(() => Buffer.alloc(1000, 23)), /SSL/);
});

test('closes the connection on a KeyUpdate flood', options, async () => {
  assert.match(await closeReasonAfter((secret) => keyUpdates(secret, 500)), /too many TLS key updates/);
});
