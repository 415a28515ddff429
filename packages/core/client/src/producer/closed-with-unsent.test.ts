// Tests that a producer reports accurately whether records may have been stored when it closes or times out
// during a broker outage.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';

import type { OpenCluster } from '../cluster/open-cluster.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import {
  PRODUCE,
  ScriptedCluster,
  type ScriptedPartition,
} from '../../test-support/scripted/scripted-cluster.ts';
import { createProducer } from './producer.ts';
import { Kafka } from '../kafka.ts';
import { UnacknowledgedRecords } from './producer-api.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
  readonly partition: ScriptedPartition;
}

/** Runs a test in which broker 1 is the bootstrap broker and broker 2 leads the only partition. */
function scenario(name: string, notify: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 3 });
      const [partition] = cluster.topic('t', [{ leader: 2, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      await notify({ simulation, cluster, client, partition: partition! });
      await client.close();
    }),
  );
}

const expectFailure = (call: Promise<unknown>): Promise<KafkaError> =>
  call.then(
    () => assert.fail('expected the call to fail'),
    (error: KafkaError) => error,
  );

void describe('closing a producer whose broker is unresponsive', () => {
  scenario('throws only once, even if closed twice or by `await using`', async ({ cluster, client }) => {
    await cluster.broker(2).stop();
    const kafka = new Kafka(client);
    const sent = expectFailure(kafka.producer().send('t', { value: 'a' }));
    const signal = AbortSignal.abort();
    // A close that is triggered by the signal has no caller to receive its error.
    kafka.closeWith(signal);
    assert.ok((await expectFailure(kafka.close())) instanceof UnacknowledgedRecords);
    await kafka.close();
    await kafka[Symbol.asyncDispose]();
    assert.equal((await sent).code, 'CLOSED');
  });

  scenario('waits 8 s and reports the unacknowledged records per topic', async ({ cluster, client }) => {
    cluster.topic('other', [{ leader: 3, epoch: 0 }]);
    cluster.broker(3).on(PRODUCE, () => undefined);
    await cluster.broker(2).stop();
    const producer = createProducer(client);
    const sends = [
      producer.send('t', { value: 'a' }),
      producer.send('t', { value: 'b' }),
      producer.send('other', { value: 'c' }),
    ].map(expectFailure);
    const startedAt = client.clock.monotonic();
    const error = await expectFailure(producer.close());
    const elapsed = client.clock.monotonic() - startedAt;
    assert.ok(elapsed >= 8_000 && elapsed < 8_100, `${elapsed} ms`);
    assert.ok(error instanceof UnacknowledgedRecords);
    assert.deepEqual(
      error.topics.toSorted((a, b) => (a.topic < b.topic ? -1 : 1)),
      [
        { topic: 'other', records: 1, possiblyStored: 1 },
        { topic: 't', records: 2, possiblyStored: 0 },
      ],
    );
    assert.match(error.message, /closed with 3 records not acknowledged within 8000 ms: .*2 for topic t/);
    const [a, b, c] = await Promise.all(sends);
    for (const { code, message } of [a!, b!]) {
      assert.equal(code, 'CLOSED');
      assert.match(message, /the record was not stored/);
    }
    assert.match(c!.message, /may have stored the record/);
    await producer.close();
  });

  scenario('respects the timeout passed to close()', async ({ cluster, client }) => {
    cluster.broker(2).on(PRODUCE, () => undefined);
    const producer = createProducer(client, { closeTimeout: 5_000 });
    void expectFailure(producer.send('t', { value: 'a' }));
    const startedAt = client.clock.monotonic();
    await expectFailure(producer.close({ timeout: 1_000 }));
    assert.ok(client.clock.monotonic() - startedAt < 1_100);
  });
});

void describe('a record that is reported as not stored', () => {
  /** Delays broker 2's ApiVersions response, so that requests wait for the connection. */
  const delayHandshake = ({ cluster, simulation }: Scenario): void => {
    const broker = cluster.broker(2);
    broker.on({ request: apiVersionsRequest, response: apiVersionsResponse }, (_, __, reply) => {
      void simulation.sleep(800).then(() => reply(broker.apiVersions()));
      return undefined;
    });
  };

  scenario('is never sent after its delivery timeout', async (context) => {
    delayHandshake(context);
    const producer = createProducer(context.client, { deliveryTimeout: 500 });
    const error = await expectFailure(producer.send('t', { value: 'late' }));
    assert.equal(error.code, 'TIMED_OUT');
    assert.doesNotMatch(error.message, /may have stored/);
    await context.simulation.sleep(1_000);
    await producer.send('t', { value: 'next' });
    assert.deepEqual(context.partition.values, ['next']);
    await producer.close();
  });

  scenario('names the unreachable advertised address', async ({ cluster, client }) => {
    await cluster.broker(2).stop();
    const producer = createProducer(client, { deliveryTimeout: 3_000 });
    const { message } = await expectFailure(producer.send('t', { value: 'a' }));
    assert.match(
      message,
      /after 0 attempts; the last error was CONNECTION_FAILED: cannot connect to b2:9092/,
    );
    assert.match(message, /The broker advertises b2:9092/);
    assert.doesNotMatch(message, /may have stored/);
    await producer.close();
  });

  scenario('is never sent after close()', async (context) => {
    delayHandshake(context);
    const producer = createProducer(context.client);
    const sent = expectFailure(producer.send('t', { value: 'late' }));
    await expectFailure(producer.close({ timeout: 500 }));
    assert.match((await sent).message, /the record was not stored/);
    await context.simulation.sleep(5_000);
    assert.deepEqual(context.partition.values, []);
  });
});
