import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { MAX_MESSAGE_BYTES, MessageLimiter, ResponseTooLargeError } from './bounded-client.ts';
import { parseConnectionUrl } from './connection-url.ts';
import { PostgresDatabase } from './postgres-database.ts';

const MIB = Buffer.alloc(1024 * 1024);

function header(type: string, size: number): Buffer {
  const bytes = Buffer.alloc(5, type);
  bytes.writeUInt32BE(size + 4, 1);
  return bytes;
}

function message(type: string, hex: string): Buffer {
  return Buffer.concat([header(type, hex.length / 2), Buffer.from(hex, 'hex')]);
}

test('rejects the messages that would make the driver loop or multiply its memory', () => {
  for (const messages of [
    [message('E', '')],
    [message('N', '4d4100')],
    [message('T', '0002'), message('D', '000200000000fffffffc')],
    [message('T', '0002'), message('D', '0000')],
    [message('T', 'ffff')],
    Array.from({ length: 5 }, () => message('R', '0000000b')),
  ])
    assert.throws(() => new MessageLimiter(() => {}).push(Buffer.concat(messages)), RangeError);
});

test('forwards the same bytes wherever the chunks end', () => {
  const stream = Buffer.concat([header('1', 0), header('d', 3), Buffer.from('abc'), header('n', 0)]);
  for (let size = 1; size <= stream.length; size++) {
    const forwarded: Buffer[] = [];
    const limiter = new MessageLimiter((bytes) => forwarded.push(bytes));
    for (let at = 0; at < stream.length; at += size) limiter.push(stream.subarray(at, at + size));
    assert.deepEqual(Buffer.concat(forwarded), stream);
  }
});

test('cuts a replication message, and forwards the next one', () => {
  const forwarded: Buffer[] = [];
  const limiter = new MessageLimiter((bytes) => forwarded.push(bytes));
  limiter.push(header('d', 1000 * MIB.length + 2));
  for (let count = 0; count < 1000; count++) limiter.push(MIB);
  limiter.push(Buffer.concat([Buffer.from('xx'), header('c', 0)]));
  assert.deepEqual(forwarded[0]!.subarray(0, 5), header('d', MAX_MESSAGE_BYTES + 1));
  assert.deepEqual([forwarded[0]!.length, forwarded.slice(1)], [5 + MAX_MESSAGE_BYTES + 1, [header('c', 0)]]);
});

test('limits each result, unless its caller discards the values', () => {
  const limiter = new MessageLimiter(() => {});
  const row = Buffer.concat([header('D', 6 + MIB.length), Buffer.from('000100100000', 'hex'), MIB]);
  const receive = (rows: number): void => {
    limiter.push(message('T', '0001'));
    for (let count = 0; count < rows; count++) limiter.push(row);
    limiter.push(header('Z', 0));
  };
  receive(200);
  receive(200);
  limiter.discardsValues = true;
  receive(300);
  assert.throws(() => receive(300), ResponseTooLargeError);
});

for (const [response, expected] of [
  [header('R', 4_000_000_000), /message of 4000000000 bytes that exceeds the limit of 64 MiB/],
  [Buffer.concat([header('R', 4), Buffer.from('abcd')]), /malformed message/],
] as const)
  test(`a hostile server causes the error ${expected}`, async (t) => {
    const server = createServer((socket) => {
      t.after(() => socket.destroy());
      socket.on('error', () => {}).write(response);
    }).listen(0, '127.0.0.1');
    t.after(() => server.close());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const url = parseConnectionUrl(`jdbc:postgresql://127.0.0.1:${port}/shop?sslmode=disable`);
    const database = await PostgresDatabase.open({ url, user: 'ann' });
    await assert.rejects(database.ping(), expected);
    await database.close();
  });
