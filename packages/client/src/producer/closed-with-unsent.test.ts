// Tests that a producer reports accurately whether records may have been stored when it closes or times out
// during a broker outage.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/generated/api-versions.ts';

import type { OpenCluster } from '../cluster/open-cluster.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { inEachWorld, type World } from '../testing/scripted-broker.ts';
import { PRODUCE, ScriptedCluster, type ScriptedPartition } from '../testing/scripted-cluster.ts';
import { createProducer } from './producer.ts';
import { Kafka } from '../kafka.ts';
import { UnacknowledgedRecords } from './unacknowledged-records.ts';

interface Story {
  readonly world: World;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
  readonly partition: ScriptedPartition;
}

/** Runs a test in which broker 1 is the bootstrap broker and broker 2 leads the only partition. */
function story(name: string, tell: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world, { brokers: 3 });
      const [partition] = cluster.topic('t', [{ leader: 2, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      await tell({ world, cluster, client, partition: partition! });
      await client.close();
    }),
  );
}

const failure = (call: Promise<unknown>): Promise<KafkaError> =>
  call.then(
    () => assert.fail('expected the call to fail'),
    (error: KafkaError) => error,
  );

void describe('closing a producer whose broker is unresponsive', () => {
  story(
    'throws only once, even if closed twice or by `await using`',
    async ({ cluster, client }) => {
      await cluster.broker(2).stop();
      const kafka = new Kafka(client);
      const sent = failure(kafka.producer().send('t', { value: 'a' }));
      const signal = AbortSignal.abort();
      // A close that is triggered by the signal has no caller to receive its error.
      kafka.closeWith(signal);
      assert.ok((await failure(kafka.close())) instanceof UnacknowledgedRecords);
      await kafka.close();
      await kafka[Symbol.asyncDispose]();
      assert.equal((await sent).code, 'CLOSED');
    },
  );

  story('waits 8 s and reports the unacknowledged records per topic', async ({ cluster, client }) => {
    cluster.topic('other', [{ leader: 3, epoch: 0 }]);
    cluster.broker(3).on(PRODUCE, () => undefined);
    await cluster.broker(2).stop();
    const producer = createProducer(client);
    const sends = [
      producer.send('t', { value: 'a' }),
      producer.send('t', { value: 'b' }),
      producer.send('other', { value: 'c' }),
    ].map(failure);
    const begun = client.clock.monotonic();
    const error = await failure(producer.close());
    const took = client.clock.monotonic() - begun;
    assert.ok(took >= 8_000 && took < 8_100, `${took} ms`);
    assert.ok(error instanceof UnacknowledgedRecords);
    assert.deepEqual(
      error.topics.toSorted((a, b) => (a.topic < b.topic ? -1 : 1)),
      [
        { topic: 'other', records: 1, perhapsStored: 1 },
        { topic: 't', records: 2, perhapsStored: 0 },
      ],
    );
    assert.match(error.message, /closed with 3 records not acknowledged within 8000 ms: .*2 of t/);
    const [a, b, c] = await Promise.all(sends);
    for (const { code, message } of [a!, b!]) {
      assert.equal(code, 'CLOSED');
      assert.match(message, /it was not stored/);
    }
    assert.match(c!.message, /may have stored it/);
    await producer.close();
  });

  story('respects the timeout passed to close()', async ({ cluster, client }) => {
    cluster.broker(2).on(PRODUCE, () => undefined);
    const producer = createProducer(client, { closeTimeout: 5_000 });
    void failure(producer.send('t', { value: 'a' }));
    const begun = client.clock.monotonic();
    await failure(producer.close({ timeout: 1_000 }));
    assert.ok(client.clock.monotonic() - begun < 1_100);
  });
});

void describe('a record that is reported as not stored', () => {
  /** Delays broker 2's ApiVersions response, so that requests wait for the connection. */
  const slow = ({ cluster, world }: Story): void => {
    const broker = cluster.broker(2);
    broker.on({ request: apiVersionsRequest, response: apiVersionsResponse }, (_, __, reply) => {
      void world.sleep(800).then(() => reply(broker.apiVersions()));
      return undefined;
    });
  };

  story('is never sent after its delivery timeout', async (at) => {
    slow(at);
    const producer = createProducer(at.client, { deliveryTimeout: 500 });
    const error = await failure(producer.send('t', { value: 'late' }));
    assert.equal(error.code, 'TIMED_OUT');
    assert.doesNotMatch(error.message, /may have stored/);
    await at.world.sleep(1_000);
    await producer.send('t', { value: 'next' });
    assert.deepEqual(at.partition.values, ['next']);
    await producer.close();
  });

  story('names the unreachable advertised address', async ({ cluster, client }) => {
    await cluster.broker(2).stop();
    const producer = createProducer(client, { deliveryTimeout: 3_000 });
    const { message } = await failure(producer.send('t', { value: 'a' }));
    assert.match(
      message,
      /after 0 attempts; the last error was CONNECTION_FAILED: cannot connect to b2:9092/,
    );
    assert.match(message, /The broker advertises b2:9092/);
    assert.doesNotMatch(message, /may have stored/);
    await producer.close();
  });

  story('is never sent after close()', async (at) => {
    slow(at);
    const producer = createProducer(at.client);
    const sent = failure(producer.send('t', { value: 'late' }));
    await failure(producer.close({ timeout: 500 }));
    assert.match((await sent).message, /it was not stored/);
    await at.world.sleep(5_000);
    assert.deepEqual(at.partition.values, []);
  });
});
