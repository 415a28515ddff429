// Tests what the server accepts and rejects, and that a misbehaving client does not affect others.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ApiKey, ErrorCode, isExtensionApi, Reader } from '@moldau/protocol';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { fetchRequest } from '@moldau/protocol/messages/fetch';
import { allApis } from '../api/all-apis.ts';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { testBatch } from '../../test-support/batches.ts';
import {
  createTopic,
  fetch,
  buildFetchRequest,
  produce,
  readAll,
} from '../../test-support/requests/topics.ts';
import { encodeRequest, type SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';

const versions = (client: SimulatedClient) =>
  sendRequest(client, apiVersionsRequest, apiVersionsResponse, {
    clientSoftwareName: 'test',
    clientSoftwareVersion: '1',
  });

/** Advertised only while a subscription exists. See admin/client-telemetry.test.ts. */
const TELEMETRY: readonly number[] = [ApiKey.GetTelemetrySubscriptions, ApiKey.PushTelemetry];

test('ApiVersions advertises exactly what is served', () =>
  simulate({}, async (cluster) => {
    const response = await versions(await cluster.connect());
    assert.equal(response.errorCode, ErrorCode.NONE);
    assert.deepEqual(
      response.apiKeys.map(({ apiKey }) => apiKey),
      [...allApis().keys()]
        .filter((key) => !TELEMETRY.includes(key) && !isExtensionApi(key))
        .sort((a, b) => a - b),
    );
    for (const { apiKey, maxVersion } of response.apiKeys)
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
    const response = apiVersionsResponse.decode(reader, 0);
    reader.expectEnd();
    assert.equal(response.errorCode, ErrorCode.UNSUPPORTED_VERSION);
    assert.ok(
      response.apiKeys.some(
        ({ apiKey, maxVersion }) => apiKey === 18 && maxVersion === apiVersionsRequest.highestVersion,
      ),
    );
  }));

test('ApiVersions with an invalid client software name returns INVALID_REQUEST', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const response = await sendRequest(client, apiVersionsRequest, apiVersionsResponse, {
      clientSoftwareName: '-',
      clientSoftwareVersion: '',
    });
    assert.equal(response.errorCode, ErrorCode.INVALID_REQUEST);
    assert.equal((await versions(client)).errorCode, ErrorCode.NONE);
  }));

const encodedFetch = encodeRequest(fetchRequest, buildFetchRequest('topic', 0), 12, 1);
const framed = (frame: Buffer): Buffer => {
  const length = Buffer.alloc(4);
  length.writeInt32BE(frame.length);
  return Buffer.concat([length, frame]);
};

for (const [description, bytes] of [
  ['a frame above the limit', Buffer.from([0x7f, 0xff, 0xff, 0xff])],
  ['a frame of negative size', Buffer.from([0xff, 0xff, 0xff, 0xff])],
  ['a frame without a header', framed(Buffer.alloc(0))],
  ['an unknown API', framed(Buffer.from([0x7f, 0, 0, 0, 0, 0, 0, 1, 0, 0]))],
  ['an unsupported version', framed(Buffer.from([0, 3, 0, 99, 0, 0, 0, 1, 0, 0]))],
  ['a truncated request', framed(encodedFetch.subarray(4, encodedFetch.length - 9))],
  [
    'an array longer than the request',
    framed(Buffer.from([0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0x7f, 0xff, 0xff, 0xff])),
  ],
] as const) {
  test(`${description} closes only its own connection and logs a warning`, () =>
    simulate({}, async (cluster) => {
      const [bad, good] = [await cluster.connect(), await cluster.connect()];
      bad.sendBytes(bytes);
      await bad.whenClosed;
      assert.equal((await versions(good)).errorCode, ErrorCode.NONE);
      assert.equal(cluster.logged.length, 1);
      assert.match(cluster.logged[0]!, /"level":"warn".*connection closed/);
    }));
}

test('ignores trailing bytes after a request, as Kafka does (librdkafka sends them)', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const frame = encodedFetch.subarray(4);
    assert.ok((await client.requestBytes(Buffer.concat([frame, Buffer.alloc(3)]), 1)).length > 0);
    assert.equal(client.isClosed, false);
  }));

test('requests that precede a malformed request take effect', () =>
  simulate({}, async (cluster) => {
    const [bad, good] = [await cluster.connect(), await cluster.connect()];
    await createTopic(good, 'topic');
    const sent = produce(bad, 'topic', testBatch(['a'])).catch(() => undefined);
    bad.sendBytes(Buffer.from([0xff, 0xff, 0xff, 0xff]));
    await bad.whenClosed;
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
    const responses = Array.from({ length: 20 }, () => versions(client));
    assert.ok((await Promise.all(responses)).every(({ errorCode }) => errorCode === ErrorCode.NONE));
  }));

test('rejects connections above the limits and accepts them again after others close', () =>
  simulate({ config: ['max.connections=3', 'max.connections.per.ip=2'] }, async (cluster) => {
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
      config: [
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
      await silent.whenClosed;
      assert.deepEqual([busy.isClosed, broker.isClosed], [false, false]);
    },
  ));

test('closes an idle connection, but not one with a pending request', () =>
  simulate({ config: ['connections.max.idle.ms=20000'] }, async (cluster) => {
    const [idle, busy] = [await cluster.connect(), await cluster.connect()];
    await createTopic(busy, 'topic');
    const response = fetch(busy, 'topic', 0, { maxWaitMs: 60_000 });
    await versions(idle);
    await cluster.sleep(50_000);
    assert.deepEqual([idle.isClosed, busy.isClosed], [true, false]);
    assert.equal((await response).errorCode, ErrorCode.NONE);
    assert.equal(cluster.running.brokers[0]!.context.delayedFetches.size, 0);
  }));

test('stops reading from a client that does not read its responses, and serves others', () =>
  simulate({}, async (cluster) => {
    const [nonReading, good] = [await cluster.connect(), await cluster.connect()];
    await createTopic(good, 'topic');
    await produce(good, 'topic', testBatch(['x'.repeat(900_000)]));
    nonReading.pause();
    const responses = Array.from({ length: 40 }, () => fetch(nonReading, 'topic', 0));
    await cluster.sleep(1000);
    assert.equal((await versions(good)).errorCode, ErrorCode.NONE);
    nonReading.resume();
    const all = await Promise.all(responses);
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
    { config: ['queued.max.request.bytes=1024', 'socket.request.max.bytes=1024'] },
    async (cluster) => {
      for (let i = 0; i < 20; i++) {
        const client = await cluster.connect();
        client.sendBytes(framed(encodedFetch.subarray(4, encodedFetch.length - 9)));
        await client.whenClosed;
      }
      const client = await cluster.connect();
      assert.equal((await versions(client)).errorCode, ErrorCode.NONE);
    },
  ));

test('requests queued after an invalid request release their memory', () =>
  simulate(
    { config: ['queued.max.request.bytes=300000', 'socket.request.max.bytes=300000'] },
    async (cluster) => {
      const bytes = Buffer.concat([
        framed(Buffer.alloc(0)),
        ...Array.from({ length: 100 }, () => framed(encodedFetch)),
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
  simulate({ config: ['connections.max.idle.ms=20000', 'max.connections.per.ip=1'] }, async (cluster) => {
    const nonReading = await cluster.connect();
    await createTopic(nonReading, 'topic');
    await produce(nonReading, 'topic', testBatch(['x'.repeat(900_000)]));
    nonReading.pause();
    for (let i = 0; i < 10; i++) nonReading.send(fetchRequest, buildFetchRequest('topic', 0), 12);
    await cluster.sleep(70_000);
    assert.equal((await versions(await cluster.connect())).errorCode, ErrorCode.NONE);
  }));

test('connections that only announce a large request do not delay one that sends it', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    const announcement = Buffer.alloc(14);
    announcement.writeInt32BE(100_000_000);
    for (let i = 0; i < 20; i++) (await cluster.connect()).sendBytes(announcement);
    await cluster.sleep(10);
    const response = produce(client, 'topic', testBatch(['x'.repeat(3_000_000)]));
    const result = await Promise.race([response, cluster.sleep(1000)]);
    assert.equal(result?.errorCode, ErrorCode.MESSAGE_TOO_LARGE);
  }));
