// Tests that a stalled consumer reports the reason.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import { newFetchResponse } from '@moldau/protocol/messages/fetch';
import { newCoordinator, newFindCoordinatorResponse } from '@moldau/protocol/messages/find-coordinator';

import { consume, scenario } from '../../test-support/consumer/consumer-scenario.ts';
import { FETCH, FIND_COORDINATOR } from '../../test-support/scripted/scripted-cluster.ts';
import type { Consumer } from './consumer-api.ts';
import { createConsumer } from './consumer.ts';

const stallReason = ({ status }: Consumer): string =>
  status.state === 'stalled' ? status.reason : status.state;

void describe('consumer status', () => {
  scenario('reports a broker that returns neither records nor an error', async (context) => {
    const { simulation, cluster, partition, client } = context;
    partition.write('a');
    let isBroken = true;
    cluster.broker(1).on(FETCH, (request, _, reply) => {
      const response = cluster.fetch(1, request, (data) => (isBroken ? { ...data, records: null } : data));
      void simulation.sleep(request.maxWaitMs).then(() => reply(response));
      return undefined;
    });
    const consumer = consume(client);
    consumer.start();
    await simulation.sleep(35_000);
    assert.match(stallReason(consumer), /^t-0: .*no records .* ends at offset 1/);
    isBroken = false;
    await simulation.sleep(2_000);
    assert.equal(stallReason(consumer), 'running');
  });

  scenario('reports a broker that rejects every fetch session', async ({ simulation, cluster, client }) => {
    cluster.broker(1).on(FETCH, () => newFetchResponse({ errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND }));
    const consumer = consume(client);
    consumer.start();
    await simulation.sleep(5_000);
    assert.match(stallReason(consumer), /FETCH_SESSION_ID_NOT_FOUND/);
  });

  scenario(
    'reports a partition that is blocked by a long-running transaction',
    async ({ simulation, cluster, partition, client }) => {
      partition.write('a');
      partition.write('b');
      let open = true;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        const response = cluster.fetch(1, request, (data) =>
          open ? { ...data, lastStableOffset: 1, records: null } : data,
        );
        void simulation.sleep(request.maxWaitMs).then(() => reply(response));
        return undefined;
      });
      const consumer = consume(client);
      consumer.start();
      await simulation.sleep(1_000);
      consumer.seek({ topic: 't', partition: 0 }, 1);
      await simulation.sleep(50_000);
      assert.deepEqual(consumer.status, { state: 'running' });
      await simulation.sleep(20_000);
      assert.match(stallReason(consumer), /^t-0: a transaction/);
      open = false;
      await simulation.sleep(1_000);
      assert.deepEqual(consumer.status, { state: 'running' });
      await consumer.close();
    },
  );

  scenario(
    'reports an unresponsive leader after the first timeout',
    async ({ simulation, cluster, client }) => {
      let unresponsive = true;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        if (!unresponsive)
          void simulation.sleep(request.maxWaitMs).then(() => reply(cluster.fetch(1, request)));
        return undefined;
      });
      const consumer = consume(client);
      consumer.start();
      await simulation.sleep(7_000);
      assert.match(stallReason(consumer), /^t-0: TIMED_OUT: .*broker 1/);
      unresponsive = false;
      await simulation.sleep(10_000);
      assert.deepEqual(consumer.status, { state: 'running' });
      await consumer.close();
    },
  );

  scenario('reports why the group cannot be joined', async ({ simulation, cluster, client }) => {
    cluster.features = { 'group.version': 1 };
    for (const broker of cluster.brokers)
      broker.on(FIND_COORDINATOR, ({ coordinatorKeys }) => {
        const errorCode = ErrorCode.COORDINATOR_NOT_AVAILABLE;
        return newFindCoordinatorResponse({
          coordinators: coordinatorKeys.map((key) => newCoordinator({ key, errorCode })),
        });
      });
    const protocols = { auto: 6_000, consumer: 35_000, classic: 20_000 } as const;
    for (const [protocol, within] of Object.entries(protocols)) {
      const consumer = createConsumer(client, { topics: ['t'], group: 'g', protocol: protocol as 'auto' });
      consumer.start();
      await simulation.sleep(within);
      assert.match(stallReason(consumer), /COORDINATOR_NOT_AVAILABLE/, protocol);
      await consumer.close();
    }
  });

  scenario('reports a deleted topic', async ({ simulation, cluster, client }) => {
    const consumer = createConsumer(client, { assign: [{ topic: 't', partition: 0 }] });
    consumer.start();
    await simulation.sleep(1_000);
    assert.deepEqual(consumer.status, { state: 'running' });
    cluster.topics.delete('t');
    await client.refreshMetadata();
    await simulation.sleep(40_000);
    assert.match(stallReason(consumer), /the topic does not exist/);
    await consumer.close();
  });
});
