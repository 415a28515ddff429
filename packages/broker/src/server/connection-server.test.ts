// Tests what the server accepts and rejects, and that a misbehaving client does not affect others.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ApiKey, ErrorCode, Reader } from '@moldau/protocol';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/generated/api-versions.ts';
import { fetchRequest } from '@moldau/protocol/generated/fetch.ts';
import { allApis } from '../handlers/all-apis.ts';
import { ask } from '../testing/ask.ts';
import { batchOf } from '../testing/batches.ts';
import { createTopic, fetch, fetchOf, produce, readAll } from '../testing/calls.ts';
import { encodeRequest, type SimulatedClient } from '../testing/simulated-client.ts';
import { simulate } from '../testing/simulated-cluster.ts';

const versions = (client: SimulatedClient) =>
  ask(client, apiVersionsRequest, apiVersionsResponse, {
    clientSoftwareName: 'test',
    clientSoftwareVersion: '1',
  });

/** Advertised only while a subscription exists. See handlers/client-telemetry.test.ts. */
const TELEMETRY: readonly number[] = [ApiKey.GetTelemetrySubscriptions, ApiKey.PushTelemetry];

test('ApiVersions advertises exactly what is served', () =>
  simulate({}, async (cluster) => {
    const answer = await versions(await cluster.connect());
    assert.equal(answer.errorCode, ErrorCode.NONE);
    assert.deepEqual(
      answer.apiKeys.map(({ apiKey }) => apiKey),
      [...allApis().keys()].filter((key) => !TELEMETRY.includes(key)).sort((a, b) => a - b),
    );
    for (const { apiKey, maxVersion } of answer.apiKeys)
      assert.ok(maxVersion <= allApis().get(apiKey)!.request.highestVersion);
  }));

test('ApiVersions with an unknown version gets a v0 UNSUPPORTED_VERSION response and the connection stays open', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const frame = Buffer.alloc(20);
    frame.writeInt16BE(18, 0);
    frame.writeInt16BE(99, 2);
    frame.writeInt32BE(1, 4);
    const body = await client.requestBytes(frame, 1);
    const reader = new Reader(body);
    const answer = apiVersionsResponse.decode(reader, 0);
    reader.expectEnd();
    assert.equal(answer.errorCode, ErrorCode.UNSUPPORTED_VERSION);
    assert.ok(
      answer.apiKeys.some(
        ({ apiKey, maxVersion }) => apiKey === 18 && maxVersion === apiVersionsRequest.highestVersion,
      ),
    );
  }));

test('ApiVersions with an invalid client software name returns INVALID_REQUEST', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const answer = await ask(client, apiVersionsRequest, apiVersionsResponse, {
      clientSoftwareName: '-',
      clientSoftwareVersion: '',
    });
    assert.equal(answer.errorCode, ErrorCode.INVALID_REQUEST);
    assert.equal((await versions(client)).errorCode, ErrorCode.NONE);
  }));

const whole = encodeRequest(fetchRequest, fetchOf('topic', 0), 12, 1);
const framed = (frame: Buffer): Buffer => {
  const length = Buffer.alloc(4);
  length.writeInt32BE(frame.length);
  return Buffer.concat([length, frame]);
};

for (const [what, bytes] of [
  ['a frame above the limit', Buffer.from([0x7f, 0xff, 0xff, 0xff])],
  ['a frame of negative size', Buffer.from([0xff, 0xff, 0xff, 0xff])],
  ['a frame without a header', framed(Buffer.alloc(0))],
  ['an unknown API', framed(Buffer.from([0x7f, 0, 0, 0, 0, 0, 0, 1, 0, 0]))],
  ['an unsupported version', framed(Buffer.from([0, 3, 0, 99, 0, 0, 0, 1, 0, 0]))],
  ['a truncated request', framed(whole.subarray(4, whole.length - 9))],
  [
    'an array longer than the request',
    framed(Buffer.from([0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0x7f, 0xff, 0xff, 0xff])),
  ],
] as const) {
  test(`${what} closes only its own connection and logs a warning`, () =>
    simulate({}, async (cluster) => {
      const [bad, good] = [await cluster.connect(), await cluster.connect()];
      bad.sendBytes(bytes);
      await bad.ended;
      assert.equal((await versions(good)).errorCode, ErrorCode.NONE);
      assert.equal(cluster.logged.length, 1);
      assert.match(cluster.logged[0]!, /"level":"warn".*connection closed/);
    }));
}

test('ignores trailing bytes after a request, as Kafka does (librdkafka sends them)', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const frame = whole.subarray(4);
    assert.ok((await client.requestBytes(Buffer.concat([frame, Buffer.alloc(3)]), 1)).length > 0);
    assert.equal(client.over, false);
  }));

test('requests that precede a malformed request take effect', () =>
  simulate({}, async (cluster) => {
    const [bad, good] = [await cluster.connect(), await cluster.connect()];
    await createTopic(good, 'topic');
    const sent = produce(bad, 'topic', batchOf(['a'])).catch(() => undefined);
    bad.sendBytes(Buffer.from([0xff, 0xff, 0xff, 0xff]));
    await bad.ended;
    await sent;
    await cluster.sleep(20);
    assert.deepEqual(
      (await readAll(good, 'topic')).map(({ value }) => value),
      ['a'],
    );
  }));

test('handles frames that are split or coalesced', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const answers = Array.from({ length: 20 }, () => versions(client));
    assert.ok((await Promise.all(answers)).every(({ errorCode }) => errorCode === ErrorCode.NONE));
  }));

test('rejects connections above the limits and accepts them again after others close', () =>
  simulate({ settings: ['max.connections=3', 'max.connections.per.ip=2'] }, async (cluster) => {
    const served = async (client: SimulatedClient) =>
      versions(client).then(
        () => true,
        () => false,
      );
    const first = await cluster.connect(0, 'a');
    assert.equal(await served(first), true);
    assert.equal(await served(await cluster.connect(0, 'a')), true);
    assert.equal(await served(await cluster.connect(0, 'a')), false);
    assert.equal(await served(await cluster.connect(0, 'b')), true);
    assert.equal(await served(await cluster.connect(0, 'c')), false);
    first.disconnect();
    await cluster.sleep(20);
    assert.equal(await served(await cluster.connect(0, 'c')), true);
  }));

test('admits a broker at max.connections by closing the least recently active client', () =>
  simulate(
    {
      settings: [
        'listeners=PLAINTEXT://broker:9092,BROKERS://broker:9093',
        'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT',
        'inter.broker.listener.name=BROKERS',
        'max.connections=2',
      ],
    },
    async (cluster) => {
      const [silent, busy] = [await cluster.connect(), await cluster.connect()];
      await cluster.sleep(10);
      await versions(busy);
      const broker = await cluster.connect(1);
      assert.equal((await versions(broker)).errorCode, ErrorCode.NONE);
      await silent.ended;
      assert.deepEqual([busy.over, broker.over], [false, false]);
    },
  ));

test('closes an idle connection, but not one with a pending request', () =>
  simulate({ settings: ['connections.max.idle.ms=20000'] }, async (cluster) => {
    const [idle, busy] = [await cluster.connect(), await cluster.connect()];
    await createTopic(busy, 'topic');
    const answer = fetch(busy, 'topic', 0, { maxWaitMs: 60_000 });
    await versions(idle);
    await cluster.sleep(50_000);
    assert.deepEqual([idle.over, busy.over], [true, false]);
    assert.equal((await answer).errorCode, ErrorCode.NONE);
    assert.equal(cluster.running.brokers[0]!.services.waitingFetches.size, 0);
  }));

test('stops reading from a client that does not read its responses, and serves others', () =>
  simulate({}, async (cluster) => {
    const [deaf, good] = [await cluster.connect(), await cluster.connect()];
    await createTopic(good, 'topic');
    await produce(good, 'topic', batchOf(['x'.repeat(900_000)]));
    deaf.pause();
    const answers = Array.from({ length: 40 }, () => fetch(deaf, 'topic', 0));
    await cluster.sleep(1000);
    assert.equal((await versions(good)).errorCode, ErrorCode.NONE);
    deaf.resume();
    const all = await Promise.all(answers);
    assert.ok(all.every(({ records }) => records!.length > 900_000));
  }));

test('a response is sent after the response to an earlier delayed fetch', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    const order: string[] = [];
    const waits = fetch(client, 'topic', 0, { maxWaitMs: 300 }).then(() => order.push('fetch'));
    const next = versions(client).then(() => order.push('versions'));
    await Promise.all([waits, next]);
    assert.deepEqual(order, ['fetch', 'versions']);
  }));

test('an invalid request releases its memory', () =>
  simulate(
    { settings: ['queued.max.request.bytes=1024', 'socket.request.max.bytes=1024'] },
    async (cluster) => {
      for (let i = 0; i < 20; i++) {
        const client = await cluster.connect();
        client.sendBytes(framed(whole.subarray(4, whole.length - 9)));
        await client.ended;
      }
      const client = await cluster.connect();
      assert.equal((await versions(client)).errorCode, ErrorCode.NONE);
    },
  ));

test('requests queued after an invalid request release their memory', () =>
  simulate(
    { settings: ['queued.max.request.bytes=300000', 'socket.request.max.bytes=300000'] },
    async (cluster) => {
      const bytes = Buffer.concat([
        framed(Buffer.alloc(0)),
        ...Array.from({ length: 100 }, () => framed(whole)),
      ]);
      for (let i = 0; i < 200; i++) {
        (await cluster.connect()).sendBytes(bytes);
        await cluster.sleep(10);
      }
      const client = await cluster.connect();
      for (let i = 0; i < 3; i++) assert.equal((await versions(client)).errorCode, ErrorCode.NONE);
    },
  ));

test('a client that reads no responses is closed as idle', () =>
  simulate({ settings: ['connections.max.idle.ms=20000', 'max.connections.per.ip=1'] }, async (cluster) => {
    const deaf = await cluster.connect();
    await createTopic(deaf, 'topic');
    await produce(deaf, 'topic', batchOf(['x'.repeat(900_000)]));
    deaf.pause();
    for (let i = 0; i < 10; i++) deaf.send(fetchRequest, fetchOf('topic', 0), 12);
    await cluster.sleep(70_000);
    assert.equal((await versions(await cluster.connect())).errorCode, ErrorCode.NONE);
  }));
