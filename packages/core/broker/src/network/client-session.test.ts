// Tests the limits on memory held for one connection, and that other connections are served meanwhile.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { newFetchPartition, newFetchRequest, newFetchTopic } from '@moldau/protocol/messages/fetch';
import { produceRequest } from '@moldau/protocol/messages/produce';
import { testBatch, concatRecords } from '../../test-support/batches.ts';
import {
  buildProduceRequest,
  createTopic,
  fetch,
  produce,
  PRODUCE_BY_NAME,
  sendFetch,
} from '../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { MIN_WINDOW_BYTES } from './unsent-responses.ts';
import { PARTIAL_REQUEST_TIMEOUT_MS } from './client-session.ts';
import { MAX_LARGE_REQUEST_ELEMENTS } from './large-request-limiter.ts';

const MB = 1024 * 1024;

/** Sends only the first `bytes` of a frame of `size` bytes. */
function sendPartialFrame(client: SimulatedClient, size: number, bytes: number): void {
  const frame = Buffer.alloc(4 + bytes);
  frame.writeInt32BE(size);
  client.sendBytes(frame);
}

const connections = (cluster: SimulatedCluster, count: number): Promise<SimulatedClient[]> =>
  Promise.all(Array.from({ length: count }, () => cluster.connect()));

test('partial requests that fill the pool do not block small requests, and are evicted when memory is needed', () =>
  simulate(
    { config: [`queued.max.request.bytes=${3 * MB}`, `socket.request.max.bytes=${3 * MB}`] },
    async (cluster) => {
      const good = await cluster.connect();
      await createTopic(good, 'topic');
      const bad = await connections(cluster, 3);
      for (const client of bad) sendPartialFrame(client, 3 * MB, 2.9 * MB);
      await cluster.sleep(500);
      for (let i = 0; i < 5; i++) assert.equal((await produce(good, 'topic', testBatch(['a']))).errorCode, 0);
      const large = await produce(good, 'topic', testBatch(['x'.repeat(2.5 * MB)]));
      assert.equal(large.errorCode, ErrorCode.MESSAGE_TOO_LARGE);
      assert.ok(bad.every(({ isClosed }) => isClosed));
    },
  ));

test('a trickling partial request times out, while an idle connection stays open', () =>
  simulate({}, async (cluster) => {
    const [trickling, quiet] = (await connections(cluster, 2)) as [SimulatedClient, SimulatedClient];
    sendPartialFrame(trickling, 1000, 1);
    for (let ms = 0; ms < PARTIAL_REQUEST_TIMEOUT_MS; ms += 5000) {
      assert.equal(trickling.isClosed, false);
      trickling.sendBytes(Buffer.alloc(1));
      await cluster.sleep(5000);
    }
    await cluster.sleep(11_000);
    assert.deepEqual([trickling.isClosed, quiet.isClosed], [true, false]);
  }));

/** Creates a topic with a 900 KB batch in each of 5 partitions. Returns a Fetch request for all of them. */
async function setUpLargeFetch(cluster: SimulatedCluster) {
  const producer = await cluster.connect();
  await createTopic(producer, 'topic', 5);
  for (let partition = 0; partition < 5; partition++)
    await produce(producer, 'topic', testBatch(['x'.repeat(900_000)]), { partition });
  const partitions = Array.from({ length: 5 }, (_, partition) =>
    newFetchPartition({ partition, partitionMaxBytes: 50_000_000 }),
  );
  return newFetchRequest({
    minBytes: 50_000_000,
    maxWaitMs: 3_600_000,
    maxBytes: 50_000_000,
    sessionEpoch: -1,
    topics: [newFetchTopic({ topic: 'topic', partitions })],
  });
}

test('a fetch is limited to the response window and does not wait for more data', () =>
  simulate({}, async (cluster) => {
    const request = await setUpLargeFetch(cluster);
    const response = await sendFetch(await cluster.connect(), request);
    const sizes = response.responses[0]!.partitions.map(({ records }) => concatRecords(records).length);
    assert.ok(sizes[0]! > 900_000 && sizes[0]! < MIN_WINDOW_BYTES);
    assert.deepEqual(sizes.slice(1), [0, 0, 0, 0]);
  }));

test('non-reading clients are evicted when memory is needed, while a slow reader continues', () =>
  simulate({ config: [`moldau.memory.max.bytes=${16 * MB}`] }, async (cluster) => {
    const request = await setUpLargeFetch(cluster);
    const slow = await cluster.connect();
    const slowResponse = fetch(slow, 'topic', 0);
    void (async () => {
      for (let i = 0; i < 20; i++) {
        slow.pause();
        await cluster.sleep(400);
        slow.resume();
        await cluster.sleep(10);
      }
    })();
    const nonReading = await connections(cluster, 20);
    for (const client of nonReading) {
      client.pause();
      sendFetch(client, request).catch(() => {});
    }
    await cluster.sleep(500);
    const good = await fetch(await cluster.connect(), 'topic', 0);
    assert.ok(good.records!.length > 900_000);
    assert.ok((await slowResponse).records!.length > 900_000);
    await cluster.sleep(10_000);
    assert.ok(cluster.logged.some((line) => line.includes('moldau.memory.max.bytes')));
    assert.equal(slow.isClosed, false);
    for (const client of nonReading) client.disconnect();
  }));

/** A Fetch request with just enough elements to count as large. */
const largeFetch = (topic: string) =>
  newFetchRequest({
    minBytes: 1,
    maxWaitMs: 3_600_000,
    sessionEpoch: -1,
    topics: [
      newFetchTopic({
        topic,
        partitions: Array.from({ length: MAX_LARGE_REQUEST_ELEMENTS + 1 }, () => newFetchPartition()),
      }),
    ],
  });

test('large fetches that wait for records do not block each other', () =>
  simulate({}, async (cluster) => {
    await createTopic(await cluster.connect(), 'quiet');
    const waiting = await connections(cluster, 12);
    const responses = waiting.map((client) => sendFetch(client, largeFetch('quiet')));
    await cluster.sleep(1000);
    assert.equal(cluster.running.brokers[0]!.context.delayedFetches.size, 12);
    await produce(await cluster.connect(), 'quiet', testBatch(['a']));
    await Promise.all(responses);
  }));

test('a large fetch does not wait for memory held by other connections', () =>
  simulate({ config: [`moldau.memory.max.bytes=${16 * MB}`] }, async (cluster) => {
    const request = await setUpLargeFetch(cluster);
    const nonReading = await connections(cluster, 20);
    for (const client of nonReading) {
      client.pause();
      sendFetch(client, request).catch(() => {});
    }
    await cluster.sleep(100);
    const startMs = cluster.running.brokers[0]!.context.clock.monotonic();
    const long = await sendFetch(await cluster.connect(), largeFetch('topic'));
    assert.ok(concatRecords(long.responses[0]!.partitions[0]!.records).length > 900_000);
    assert.ok(cluster.running.brokers[0]!.context.clock.monotonic() - startMs < 200);
    for (const client of nonReading) client.disconnect();
  }));

test('stops reading from producers while the storage is behind, but not from other clients', () =>
  simulate({}, async (cluster) => {
    const [producer, consumer] = (await connections(cluster, 2)) as [SimulatedClient, SimulatedClient];
    await createTopic(consumer, 'topic');
    const { logs } = cluster.running.brokers[0]!.context;
    Object.defineProperty(logs, 'pressure', { value: true });
    await produce(producer, 'topic', testBatch(['read']));
    producer.send(produceRequest, buildProduceRequest('topic', 0, testBatch(['unread']), 0), PRODUCE_BY_NAME);
    await cluster.sleep(1000);
    assert.equal((await fetch(consumer, 'topic', 0)).highWatermark, 1);
  }));
