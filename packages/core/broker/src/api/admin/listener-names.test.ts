// Tests that the admin APIs report the listeners by their configured names.
import assert from 'node:assert/strict';
import test from 'node:test';
import { describeQuorumRequest, describeQuorumResponse } from '@moldau/protocol/messages/describe-quorum';
import { getConfig } from '../../../test-support/requests/configs.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import { ConfigResourceType } from '../../config/config-resource.ts';

const LISTENERS = 'CLIENTS://broker:9092,BROKERS://broker:9093';
const config = [
  `listeners=${LISTENERS}`,
  'listener.security.protocol.map=CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT',
  'inter.broker.listener.name=BROKERS',
];

test('DescribeConfigs and DescribeQuorum name every listener', () =>
  simulate({ config }, async (cluster) => {
    const client = await cluster.connect();
    const resource = {
      resourceType: ConfigResourceType.BROKER,
      resourceName: String(cluster.running.brokers[0]!.id),
    };
    for (const name of ['listeners', 'advertised.listeners'])
      assert.equal((await getConfig(client, resource, name))?.[0], LISTENERS);
    const { nodes } = await sendRequest(client, describeQuorumRequest, describeQuorumResponse, {
      topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
    });
    assert.equal(
      nodes[0]!.listeners.map(({ name, host, port }) => `${name}://${host}:${port}`).join(),
      LISTENERS,
    );
  }));
