// Each test injects faults, sends requests and checks the outcome of each request.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { batchOf } from '@moldau/broker/testing/batches.ts';
import { fetch, produce, readAll } from '@moldau/broker/testing/calls.ts';
import { Disconnected, SimulatedClient } from '@moldau/broker/testing/simulated-client.ts';
import { ApiKey } from '@moldau/protocol';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { newMetadataRequest, newMetadataRequestTopic } from '@moldau/protocol/generated/metadata.ts';
import { newProduceRequest, newTopicProduceData } from '@moldau/protocol/generated/produce.ts';
import { NodeNetwork } from '@moldau/runtime/node/node-network.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { Faults, type ErrorName } from './faults.ts';
import { startBroker, type TestBroker } from './start-broker.ts';

const request = (api: keyof typeof ApiKey, message: unknown = {}, init: object = {}) => ({
  brokerId: 0,
  apiKey: ApiKey[api],
  apiVersion: 0,
  clientId: 'c',
  fromBroker: false,
  message,
  ...init,
});

function world() {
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
      return 'cut';
    }
  };
  return { clock, faults, send, handled: () => handled };
}

describe('a fault', () => {
  it('applies to the given number of requests of its API', () => {
    const { faults, send, handled } = world();
    const fault = faults.refuse({ api: 'Heartbeat', error: 'REBALANCE_IN_PROGRESS', times: 2 });
    const code = (answer: unknown): unknown => (answer as { errorCode?: number }).errorCode ?? answer;
    const answers = [send('Metadata'), send('Heartbeat'), send('Heartbeat'), send('Heartbeat')].map(code);
    assert.deepEqual(answers, ['handled', 27, 27, 'handled']);
    assert.equal(fault.met, 2);
    assert.equal(handled(), 2);
  });

  it('applies only to the given topic, client and broker', () => {
    const { faults, send } = world();
    faults.cut({ api: 'Produce', topic: 'orders', times: Infinity });
    faults.cut({ api: 'Metadata', clientId: 'other' });
    faults.cut({ api: 'Heartbeat', broker: 2 });
    const to = (name: string) => newProduceRequest({ topicData: [newTopicProduceData({ name })] });
    assert.deepEqual([send('Produce', to('orders')), send('Produce', to('users'))], ['cut', 'handled']);
    assert.deepEqual([send('Metadata'), send('Metadata', {}, { clientId: 'other' })], ['handled', 'cut']);
    assert.deepEqual([send('Heartbeat'), send('Heartbeat', {}, { brokerId: 2 })], ['handled', 'cut']);
  });

  it('matches topics that are identified by id', () => {
    const { faults, send } = world();
    faults.cut({ topic: 'by-id' });
    const topics = [newMetadataRequestTopic({ name: null, topicId: new Uint8Array(16).fill(7) })];
    assert.equal(send('Metadata', newMetadataRequest({ topics })), 'cut');
  });

  it('applies after older faults, and not after it is cleared', () => {
    const { faults, send } = world();
    faults.cut();
    const second = faults.cut();
    faults.cut();
    second.clear();
    assert.deepEqual([send('Metadata'), send('Metadata'), send('Metadata')], ['cut', 'cut', 'handled']);
    faults.cut();
    faults.clear();
    assert.equal(send('Metadata'), 'handled');
  });

  it('does not affect requests between brokers', () => {
    const { faults, send } = world();
    faults.cut();
    assert.equal(send('WriteTxnMarkers', {}, { fromBroker: true }), 'handled');
  });

  it('delays the response but not the handling', async () => {
    const { clock, faults, send, handled } = world();
    faults.delay({ api: 'Metadata', ms: 100 });
    let answered = false;
    const answer = (send('Metadata') as Promise<unknown>).then((response) => {
      answered = true;
      return response;
    });
    assert.equal(handled(), 1);
    clock.advance(99);
    await Promise.resolve();
    assert.equal(answered, false);
    clock.advance(1);
    assert.equal(await answer, 'handled');
  });

  it('drops the response of a handled request', async () => {
    const { faults, send, handled } = world();
    faults.cut({ after: 'response' });
    await assert.rejects(send('Metadata') as Promise<unknown>, /closed by an injected fault/);
    assert.equal(handled(), 1);
  });

  it('throws on invalid options', () => {
    const { faults } = world();
    assert.throws(() => faults.refuse({ api: 'Produce', error: 'NO_SUCH' as ErrorName }), /NO_SUCH/);
    assert.throws(() => faults.refuse({ api: 'Vote' as 'Produce', error: 'CORRUPT_MESSAGE' }), /Vote/);
    assert.throws(() => faults.cut({ api: 'Nothing' as 'Vote' }), /Nothing/);
    assert.throws(() => faults.cut({ times: 0 }), RangeError);
    assert.throws(() => faults.delay({ ms: Number.NaN }), RangeError);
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
    broker.faults.refuse({ api: 'Produce', topic: 'orders', error: 'NOT_LEADER_OR_FOLLOWER' });
    broker.faults.refuse({ api: 'Fetch', error: 'OFFSET_OUT_OF_RANGE' });
    const refused = await produce(client, 'orders', batchOf(['a']));
    assert.equal(refused.errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal((await fetch(client, 'orders', 0)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
    await produce(client, 'orders', batchOf(['b']));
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
      broker.faults.cut({ api: 'Produce', after });
      await assert.rejects(produce(client, 'orders', batchOf([value])), Disconnected);
    }
    const client = await connect(broker);
    assert.deepEqual(
      (await readAll(client, 'orders')).map(({ value }) => value),
      ['kept'],
    );
    client.disconnect();
  });
});
