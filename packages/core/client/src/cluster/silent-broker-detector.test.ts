import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { newHeartbeatRequest, newHeartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import {
  type ClusterFixture,
  group,
  HEARTBEAT,
  scenario,
  sendHeartbeat,
} from '../../test-support/scripted/cluster-fixture.ts';

const TIMEOUT_MS = 30_000;

/** Cuts off broker 2, which the cluster removes after six seconds. Returns the time since then, in ms. */
function silenceBroker(context: ClusterFixture): () => number {
  const { network, scheduler } = context.simulation;
  const removedAt = scheduler.clock.monotonic() + 6000;
  network.partition('client', 'b2');
  scheduler.clock.setTimer(6000, () => {
    context.advertised = context.advertised.filter(({ nodeId }) => nodeId !== 2);
    context.coordinator = 3;
  });
  return () => scheduler.clock.monotonic() - removedAt;
}

describe('a client with a silent broker', () => {
  scenario('fails its requests as soon as the cluster has removed it', async (context) => {
    const cluster = context.open({ brokers: ['b2:9092'], requestTimeout: TIMEOUT_MS });
    assert.equal(await sendHeartbeat(cluster, 2), 2);
    const sinceRemoval = silenceBroker(context);
    // This request can only use the silent connection.
    const refreshed = cluster.refreshMetadata();
    assert.equal(await sendHeartbeat(cluster, 2, TIMEOUT_MS), 'CONNECTION_FAILED');
    assert.deepEqual([...(await refreshed).brokers.keys()], [1, 3]);
    assert.ok(sinceRemoval() > 0 && sinceRemoval() < 2000, `${sinceRemoval()} ms`);
    await cluster.close();
  });

  scenario('reroutes the requests that wait for a connection to it', async (context) => {
    const cluster = context.open({ requestTimeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS });
    await cluster.refreshMetadata();
    const sinceRemoval = silenceBroker(context);
    assert.equal(await sendHeartbeat(cluster, group('g'), TIMEOUT_MS), 3);
    assert.ok(sinceRemoval() < 2000, `${sinceRemoval()} ms`);
    await cluster.close();
  });

  scenario('keeps waiting while it is listed, and sends no probe during a long poll', async (context) => {
    const cluster = context.open({ requestTimeout: TIMEOUT_MS });
    await cluster.refreshMetadata();
    context.broker(2).on(HEARTBEAT, (_request, _version, reply) => {
      context.simulation.scheduler.clock.setTimer(9000, () => reply(newHeartbeatResponse()));
      return undefined;
    });
    await cluster.request(2, HEARTBEAT, newHeartbeatRequest(), { brokerWaitMs: 9000 });
    assert.equal(context.requestCount('Metadata'), 1);
    await cluster.request(2, HEARTBEAT, newHeartbeatRequest());
    assert.ok(context.requestCount('Metadata') > 1);
    await cluster.close();
  });
});
