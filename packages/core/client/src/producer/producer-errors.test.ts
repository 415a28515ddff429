// Tests that a producer recovers from transient problems and reports errors accurately.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import { newInitProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import {
  newBatchIndexAndErrorMessage,
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
} from '@moldau/protocol/messages/produce';

import type { OpenCluster } from '../cluster/open-cluster.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import { INIT_PRODUCER_ID, PRODUCE, ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { createProducer } from './producer.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
}

function scenario(name: string, notify: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      await notify({ simulation, cluster, client });
      await client.close();
    }),
  );
}

async function outcome(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'done';
  } catch (error) {
    return error instanceof KafkaError ? error.code : String(error);
  }
}

void describe('a producer', () => {
  scenario('rejects a missing topic or record with a clear message', async ({ client }) => {
    const producer = createProducer(client);
    const missing = undefined as unknown;
    const messageFrom = async (call: Promise<unknown>): Promise<string> =>
      call.then(
        () => 'done',
        (error: Error) => error.message,
      );
    assert.match(
      await messageFrom(producer.send(missing as string, { value: 'a' })),
      /^INVALID_ARGUMENT: the topic is undefined\./,
    );
    assert.match(
      await messageFrom(producer.send('t', missing as never)),
      /^INVALID_ARGUMENT: the record is undefined\./,
    );
    assert.match(
      await messageFrom(producer.sendMany(missing as string, [])),
      /^INVALID_ARGUMENT: the topic is undefined\./,
    );
    assert.match(
      await messageFrom(producer.sendMany('t', { value: 'a' } as never)),
      /^INVALID_ARGUMENT: the records argument is not iterable\./,
    );
    assert.match(
      await messageFrom(producer.sendMany('t', [null as never])),
      /^INVALID_ARGUMENT: the record is null\./,
    );
    await producer.close();
  });

  scenario('recovers after authentication starts to succeed', async ({ simulation, client }) => {
    let authFails = true;
    const request = client.request.bind(client) as (...args: unknown[]) => Promise<unknown>;
    const guarded: OpenCluster = Object.create(client, {
      clock: { value: client.clock },
      random: { value: client.random },
      closed: { get: () => client.closed },
      image: { get: () => client.image },
      requestTimeout: { value: client.requestTimeout },
      retryBackoff: { value: client.retryBackoff },
      clientId: { value: client.clientId },
      closeTimeout: { get: () => client.closeTimeout },
      trackClose: { value: client.trackClose.bind(client) },
      topics: { value: client.topics.bind(client) },
      onImage: { value: client.onImage.bind(client) },
      refreshMetadata: { value: client.refreshMetadata.bind(client) },
      request: {
        value: (...args: Parameters<OpenCluster['request']>) =>
          authFails && args[1].request.name === 'InitProducerIdRequest'
            ? Promise.reject(new KafkaError('SASL_AUTHENTICATION_FAILED', { errorCode: 58 }))
            : request(...args),
      },
    });
    const producer = createProducer(guarded);
    assert.equal(await outcome(producer.send('t', { value: 'a' })), 'SASL_AUTHENTICATION_FAILED');
    assert.equal(await outcome(producer.send('t', { value: 'b' })), 'SASL_AUTHENTICATION_FAILED');
    authFails = false;
    await simulation.sleep(2_000);
    assert.equal(await outcome(producer.send('t', { value: 'c' })), 'done');
    await producer.close();
  });

  scenario(
    'leaves no timer if its client closes before InitProducerId is retried',
    async ({ simulation, cluster, client }) => {
      const errorCode = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
      cluster.broker(1).on(INIT_PRODUCER_ID, () => newInitProducerIdResponse({ errorCode }));
      const sent = outcome(createProducer(client).send('t', { value: 'a' }));
      await simulation.sleep(5000);
      await client.close();
      assert.equal(await sent, 'CLOSED');
      await simulation.sleep(20);
      assert.equal(simulation.scheduler.clock.pending, 0);
    },
  );

  scenario(
    'with acks=0 replaces a connection that the broker stopped reading',
    async ({ simulation, cluster, client }) => {
      const producer = createProducer(client, { acks: 0, deliveryTimeout: 60_000 });
      await producer.send('t', { value: 'a' });
      const [broker] = cluster.brokers;
      assert.equal(broker!.accepted, 1);
      for (const connection of broker!.connections) connection.pause();
      // Send more than the socket buffers can hold.
      const sent = Array.from({ length: 20 }, () =>
        outcome(producer.send('t', { value: 'x'.repeat(500_000) })),
      );
      await simulation.sleep(20_000);
      assert.ok(broker!.accepted > 1);
      assert.deepEqual(new Set(await Promise.all(sent)), new Set(['done']));
      await producer.close();
    },
  );

  scenario('counts all records of a batch as failed when one is invalid', async ({ cluster, client }) => {
    cluster.broker(1).on(PRODUCE, ({ topicData }) =>
      newProduceResponse({
        responses: topicData.map(({ name, topicId }) =>
          newTopicProduceResponse({
            name,
            topicId,
            partitionResponses: [
              newPartitionProduceResponse({
                index: 0,
                errorCode: ErrorCode.INVALID_RECORD,
                recordErrors: [newBatchIndexAndErrorMessage({ batchIndex: 1 })],
              }),
            ],
          }),
        ),
      }),
    );
    const producer = createProducer(client);
    const sent = ['a', 'b', 'c'].map((value) => outcome(producer.send('t', { value })));
    assert.deepEqual(await Promise.all(sent), ['INVALID_RECORD', 'INVALID_RECORD', 'INVALID_RECORD']);
    assert.equal(producer.status.failedRecords, 3);
    await producer.close();
  });

  scenario('rejects flush() immediately if its signal is already aborted', async ({ cluster, client }) => {
    cluster.broker(1).on(PRODUCE, () => undefined);
    const producer = createProducer(client, { closeTimeout: 0 });
    const sent = outcome(producer.send('t', { value: 'a' }));
    const reason = clientError('CLOSED', 'enough');
    assert.equal(await outcome(producer.flush({ signal: AbortSignal.abort(reason) })), 'ABORTED');
    assert.equal(await outcome(producer.close()), 'TIMED_OUT');
    assert.equal(await sent, 'CLOSED');
  });
});
