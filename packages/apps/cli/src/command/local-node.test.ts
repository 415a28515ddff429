import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { TcpProxy } from '@moldau/runtime/test-support';
import { startBroker, type TestBroker } from '@moldau/testing';
import { stayOnLocalNode } from './local-node.ts';
import { tryParseAddress } from './option-values.ts';

const addressOf = ({ brokers }: TestBroker) => tryParseAddress(brokers[0]!)!;

test('stops replacing an address that the node at the bootstrap address no longer advertises', async (t) => {
  await using former = await startBroker({ topics: { former: 1 } });
  await using current = await startBroker({ topics: { current: 1 } });
  const tunnel = await TcpProxy.start(addressOf(former));
  t.after(() => tunnel.close());
  const options = stayOnLocalNode({ brokers: [`127.0.0.1:${tunnel.port}`] });
  const listTopicsOfFormer = async (): Promise<string[]> => {
    await using kafka = connect({ ...options, brokers: former.brokers });
    return (await kafka.admin.topics.list()).map(({ name }) => name);
  };

  assert.deepEqual(await listTopicsOfFormer(), ['former']);
  tunnel.target = addressOf(current);
  assert.deepEqual(await listTopicsOfFormer(), ['former']);

  // The address is now reachable without the tunnel.
  tunnel.block();
  assert.deepEqual(await listTopicsOfFormer(), ['former']);
});
