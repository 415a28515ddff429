// Each test injects faults, sends requests and checks the outcome of each request.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { testBatch } from '@moldau/broker/test-support/storage';
import { DisconnectedError, fetch, produce, readAll, SimulatedClient } from '@moldau/broker/test-support';
import { ApiKey, ErrorCode } from '@moldau/protocol';
import { newMetadataRequest, newMetadataRequestTopic } from '@moldau/protocol/messages/metadata';
import { newProduceRequest, newTopicProduceData } from '@moldau/protocol/messages/produce';
import { NodeNetwork } from '@moldau/runtime/node';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { Faults, type ErrorName } from './faults.ts';
import { startBroker, type TestBroker } from './start-broker.ts';

/** The default timestamp is so old that retention would delete the batch while a test runs. */
const recentBatch = (values: readonly string[]): Uint8Array =>
  testBatch(values, { timestamps: values.map(() => Date.now()) });

const request = (api: keyof typeof ApiKey, message: unknown = {}, init: object = {}) => ({
  brokerId: 0,
  apiKey: ApiKey[api],
  apiVersion: 0,
  clientId: 'c',
  fromBroker: false,
  message,
  ...init,
});

function createFixture() {
  const clock = new SimulatedClock();
  const faults = new Faults({ clock, topicName: () => 'by-id' });
  let handled = 0;
  /** Returns the outcome: `handled`, an error response, or `disconnected`. */
  const send = (...args: Parameters<typeof request>): unknown => {
    try {
      return faults.interceptor(request(...args), () => {
        handled += 1;
        return 'handled';
      });
    } catch {
      return 'disconnected';
    }
  };
  return { clock, faults, send, handled: () => handled };
}

describe('a fault', () => {
  it('applies to the given number of requests of its API', () => {
    const { faults, send, handled } = createFixture();
    const fault = faults.reject({ api: 'Heartbeat', error: 'REBALANCE_IN_PROGRESS', times: 2 });
    const code = (outcome: unknown): unknown => (outcome as { errorCode?: number }).errorCode ?? outcome;
    const outcomes = [send('Metadata'), send('Heartbeat'), send('Heartbeat'), send('Heartbeat')].map(code);
    assert.deepEqual(outcomes, ['handled', 27, 27, 'handled']);
    assert.equal(fault.hits, 2);
    assert.equal(handled(), 2);
  });

  it('applies only to the given topic, client and broker', () => {
    const { faults, send } = createFixture();
    faults.disconnect({ api: 'Produce', topic: 'orders', times: Infinity });
    faults.disconnect({ api: 'Metadata', clientId: 'other' });
    faults.disconnect({ api: 'Heartbeat', broker: 2 });
    const produceTo = (name: string) => newProduceRequest({ topicData: [newTopicProduceData({ name })] });
    assert.deepEqual(
      [send('Produce', produceTo('orders')), send('Produce', produceTo('users'))],
      ['disconnected', 'handled'],
    );
    assert.deepEqual(
      [send('Metadata'), send('Metadata', {}, { clientId: 'other' })],
      ['handled', 'disconnected'],
    );
    assert.deepEqual(
      [send('Heartbeat'), send('Heartbeat', {}, { brokerId: 2 })],
      ['handled', 'disconnected'],
    );
  });

  it('matches topics that are identified by id', () => {
    const { faults, send } = createFixture();
    faults.disconnect({ topic: 'by-id' });
    const topics = [newMetadataRequestTopic({ name: null, topicId: new Uint8Array(16).fill(7) })];
    assert.equal(send('Metadata', newMetadataRequest({ topics })), 'disconnected');
  });

  it('applies after older faults, and not after it is cleared', () => {
    const { faults, send } = createFixture();
    faults.disconnect();
    const second = faults.disconnect();
    faults.disconnect();
    second.clear();
    assert.deepEqual(
      [send('Metadata'), send('Metadata'), send('Metadata')],
      ['disconnected', 'disconnected', 'handled'],
    );
    faults.disconnect();
    faults.clear();
    assert.equal(send('Metadata'), 'handled');
  });

  it('does not affect requests between brokers', () => {
    const { faults, send } = createFixture();
    faults.disconnect();
    assert.equal(send('WriteTxnMarkers', {}, { fromBroker: true }), 'handled');
  });

  it('delays the response but not the handling', async () => {
    const { clock, faults, send, handled } = createFixture();
    faults.delay({ api: 'Metadata', duration: 100 });
    let responded = false;
    const outcome = (send('Metadata') as Promise<unknown>).then((response) => {
      responded = true;
      return response;
    });
    assert.equal(handled(), 1);
    clock.advance(99);
    await Promise.resolve();
    assert.equal(responded, false);
    clock.advance(1);
    assert.equal(await outcome, 'handled');
  });

  it('drops the response of a handled request', async () => {
    const { faults, send, handled } = createFixture();
    faults.disconnect({ after: 'response' });
    await assert.rejects(send('Metadata') as Promise<unknown>, /closed by an injected fault/);
    assert.equal(handled(), 1);
  });

  it('throws on invalid options', () => {
    const { faults } = createFixture();
    assert.throws(() => faults.reject({ api: 'Produce', error: 'NO_SUCH' as ErrorName }), /NO_SUCH/);
    assert.throws(() => faults.reject({ api: 'Vote' as 'Produce', error: 'CORRUPT_MESSAGE' }), /Vote/);
    assert.throws(() => faults.disconnect({ api: 'Nothing' as 'Vote' }), /Nothing/);
    assert.throws(() => faults.disconnect({ times: 0 }), { code: 'INVALID_ARGUMENT' });
    assert.throws(() => faults.delay({ duration: Number.NaN }), { code: 'INVALID_ARGUMENT' });
  });
});

describe('a client of a broker with faults', () => {
  const network = new NodeNetwork();
  const connect = (broker: TestBroker): Promise<SimulatedClient> => {
    const [host = '', port] = (broker.brokers[0] ?? '').split(':');
    return SimulatedClient.connect(network, { host, port: Number(port) });
  };

  it('gets the injected error, and the request has no effect', async () => {
    await using broker = await startBroker({ topics: { orders: 1 } });
    const client = await connect(broker);
    broker.faults.reject({ api: 'Produce', topic: 'orders', error: 'NOT_LEADER_OR_FOLLOWER' });
    broker.faults.reject({ api: 'Fetch', error: 'OFFSET_OUT_OF_RANGE' });
    const rejected = await produce(client, 'orders', recentBatch(['a']));
    assert.equal(rejected.errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal((await fetch(client, 'orders', 0)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
    await produce(client, 'orders', recentBatch(['b']));
    assert.deepEqual(
      (await readAll(client, 'orders')).map(({ value }) => value),
      ['b'],
    );
    client.disconnect();
  });

  it('is disconnected before or after its request is handled', async () => {
    await using broker = await startBroker({ topics: { orders: 1 } });
    for (const [after, value] of [
      ['request', 'lost'],
      ['response', 'kept'],
    ] as const) {
      const client = await connect(broker);
      broker.faults.disconnect({ api: 'Produce', after });
      await assert.rejects(produce(client, 'orders', recentBatch([value])), DisconnectedError);
    }
    const client = await connect(broker);
    assert.deepEqual(
      (await readAll(client, 'orders')).map(({ value }) => value),
      ['kept'],
    );
    client.disconnect();
  });
});
