// Tests request routing while brokers start, stop, move or advertise wrong addresses. Network timing varies
// with the seed.

import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { newHeartbeatRequest, newHeartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import {
  newMetadataRequest,
  newMetadataResponse,
  newMetadataResponseBroker,
} from '@moldau/protocol/messages/metadata';
import { newApiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import {
  newSaslAuthenticateResponse,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import {
  newSaslHandshakeResponse,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import type { OauthToken } from '../connection/sasl/sasl-options.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { ScriptedBroker } from '../../test-support/scripted/scripted-broker.ts';
import {
  METADATA,
  HEARTBEAT,
  VERSIONS,
  scenario,
  sendHeartbeat,
  group,
} from '../../test-support/scripted/cluster-fixture.ts';

const HANDSHAKE = { request: saslHandshakeRequest, response: saslHandshakeResponse };
const AUTHENTICATE = { request: saslAuthenticateRequest, response: saslAuthenticateResponse };

describe('a cluster', () => {
  scenario('routes each request to its target', async (context) => {
    const cluster = context.open();
    assert.deepEqual(await Promise.all([2, 3, 1].map((id) => sendHeartbeat(cluster, id))), [2, 3, 1]);
    assert.equal(await sendHeartbeat(cluster, 'controller'), 1);
    assert.equal(await sendHeartbeat(cluster, group('g')), 2);
    assert.equal(context.broker(1).accepted, 1, 'the bootstrap connection is reused for broker 1');
    await cluster.close();
  });

  scenario('uses whichever bootstrap address responds', async (context) => {
    const cluster = context.open({ brokers: ['nowhere:1', 'b3:9092', 'b2:9092'] });
    assert.equal(await sendHeartbeat(cluster, 1, 2_000), 1);
    await cluster.close();
  });

  scenario(
    'retries with backoff until the brokers start',
    async (context) => {
      const cluster = context.open();
      const response = sendHeartbeat(cluster, 2, 60_000);
      await context.simulation.sleep(30_000);
      assert.equal(cluster.status().state, 'unreachable');
      for (const broker of context.brokers) await broker.listen();
      assert.equal(await response, 2);
      assert.equal(cluster.status().state, 'connected');
      await cluster.close();
    },
    [],
  );

  scenario('keeps retrying while a load balancer responds in place of a broker', async (context) => {
    const cluster = context.open();
    assert.equal(await sendHeartbeat(cluster, group('g')), 2);
    await context.broker(2).stop();
    const balancer = await context.simulation.network
      .host('b2')
      .listen({ host: 'b2', port: 9092 }, (connection) => ({
        data: () => void connection.write([Buffer.from('HTTP/1.1 503 Service Unavailable')]),
        drain: () => {},
        closed: () => {},
      }));
    await context.simulation.sleep(50);
    const response = sendHeartbeat(cluster, group('g'), 60_000);
    await context.simulation.sleep(10_000);
    await balancer.close();
    await context.broker(2).listen();
    assert.equal(await response, 2);
    await cluster.close();
  });

  scenario('fails a request for a stopped broker after refreshing metadata', async (context) => {
    context.topic('t', [[2, 5]]);
    const cluster = context.open();
    await cluster.topics(['t']);
    assert.equal(await sendHeartbeat(cluster, 2), 2);
    await context.broker(2).stop();
    await context.simulation.sleep(50);
    context.topic('t', [[3, 6]]);
    assert.equal(await sendHeartbeat(cluster, 2), 'CONNECTION_FAILED');
    assert.equal(cluster.image.topics.get('t')?.partitions[0]?.leader, 3);
    await context.broker(2).listen();
    await context.simulation.sleep(2_000);
    assert.equal(await sendHeartbeat(cluster, 2), 2);
    await cluster.close();
  });

  scenario('reports an unreachable advertised address', async (context) => {
    context.advertised[1] = newMetadataResponseBroker({ nodeId: 2, host: 'internal', port: 9 });
    const cluster = context.open();
    await assert.rejects(cluster.request(2, HEARTBEAT, newHeartbeatRequest()), {
      code: 'CONNECTION_FAILED',
      retriable: true,
      message: /advertised\.listeners/,
    });
    assert.equal(await sendHeartbeat(cluster, 9), 'CONNECTION_FAILED');
    assert.match(String(cluster.status().brokers.find(({ id }) => id === 2)?.lastError), /internal:9/);
    await cluster.close();
  });

  for (const [failure, expected] of [
    ['the broker rejects the token', { code: 'SASL_AUTHENTICATION_FAILED', retriable: false }],
    ['the token callback fails', { code: 'CONNECTION_FAILED', hint: /sasl\.token/ }],
  ] as const)
    scenario(`does not blame the advertised address if ${failure}`, async (context) => {
      let isValid = true;
      for (const broker of context.brokers)
        broker
          .on(HANDSHAKE, () => newSaslHandshakeResponse())
          .on(AUTHENTICATE, () =>
            newSaslAuthenticateResponse({ errorCode: isValid ? 0 : ErrorCode.SASL_AUTHENTICATION_FAILED }),
          );
      const token = (): OauthToken => {
        if (!isValid && failure === 'the token callback fails') throw new Error('the issuer is down');
        return { value: 'a', expiresAt: context.simulation.scheduler.clock.now() + 1_000 };
      };
      const cluster = context.open({ sasl: { mechanism: 'OAUTHBEARER', token } });
      assert.equal(await sendHeartbeat(cluster, 1), 1);
      isValid = false;
      await context.simulation.sleep(2_000);
      await assert.rejects(cluster.request(2, HEARTBEAT, newHeartbeatRequest()), {
        ...expected,
        message: /^(?!.*advertised)/,
      });
      await cluster.close();
    });

  scenario('fails permanently after advertisedTimeout if the address has never worked', async (context) => {
    context.advertised = [newMetadataResponseBroker({ nodeId: 2, host: 'internal', port: 9 })];
    const cluster = context.open({ advertisedTimeout: 3_000 });
    const startedAt = cluster.clock.monotonic();
    const joining = cluster.request(group('g'), HEARTBEAT, newHeartbeatRequest(), { timeout: 60_000 });
    const failed = assert.rejects(joining, {
      code: 'CONNECTION_FAILED',
      retriable: false,
      message: /cannot connect to internal:9: .*advertised\.listeners/,
    });
    await context.simulation.sleep(1_000);
    assert.match(String(cluster.unreachable), /internal:9/, 'even though the bootstrap address works');
    await failed;
    const elapsed = cluster.clock.monotonic() - startedAt;
    assert.ok(elapsed >= 3_000 && elapsed < 6_000, `${elapsed} ms`);
    assert.equal((await cluster.health()).healthy, true);
    // The address becomes reachable.
    const lateBroker = new ScriptedBroker(context.simulation, { host: 'internal', port: 9 });
    await lateBroker.on(HEARTBEAT, () => newHeartbeatResponse({ errorCode: 2 })).listen();
    await context.simulation.sleep(1_500);
    assert.equal(await sendHeartbeat(cluster, group('g')), 2);
    assert.equal(cluster.unreachable, undefined);
    await cluster.close();
  });

  scenario('does not apply advertisedTimeout to a broker that was reachable before', async (context) => {
    const cluster = context.open({ advertisedTimeout: 3_000 });
    assert.equal(await sendHeartbeat(cluster, group('g')), 2);
    await context.broker(2).stop();
    await context.simulation.sleep(50);
    const response = sendHeartbeat(cluster, group('g'), 60_000);
    await context.simulation.sleep(10_000);
    await context.broker(2).listen();
    assert.equal(await response, 2);
    await cluster.close();
  });

  scenario(
    'reports the connection error when a request times out during reconnect backoff',
    async (context) => {
      const cluster = context.open();
      assert.equal(await sendHeartbeat(cluster, 2), 2);
      await context.broker(2).stop();
      await context.simulation.sleep(50);
      assert.equal(await sendHeartbeat(cluster, 2), 'CONNECTION_FAILED');
      await assert.rejects(cluster.request(2, HEARTBEAT, newHeartbeatRequest(), { timeout: 1 }), {
        message: /TIMED_OUT.*connection refused/,
      });
      await cluster.close();
    },
  );

  scenario('follows a broker to its new address', async (context) => {
    const cluster = context.open();
    assert.equal(await sendHeartbeat(cluster, 2), 2);
    context.advertised[1] = newMetadataResponseBroker({ nodeId: 2, host: 'b3', port: 9092 });
    await cluster.refreshMetadata();
    assert.equal(await sendHeartbeat(cluster, 2), 3);
    await cluster.close();
  });

  scenario('rebootstraps on REBOOTSTRAP_REQUIRED (KIP-1102)', async (context) => {
    const cluster = context.open();
    await sendHeartbeat(cluster, 3);
    context.errorCode = ErrorCode.REBOOTSTRAP_REQUIRED;
    const refreshed = cluster.refreshMetadata();
    await context.simulation.sleep(300);
    assert.equal(context.broker(3).connections.size, 0);
    context.errorCode = 0;
    await refreshed;
    assert.equal(await sendHeartbeat(cluster, 3), 3);
    await cluster.close();
  });

  scenario(
    'rebootstraps after rebootstrapAfter if a connected broker returns no metadata',
    async (context) => {
      context.advertised = context.advertised.filter(({ nodeId }) => nodeId === 2);
      const cluster = context.open({ rebootstrapAfter: 3_000 });
      assert.equal(await sendHeartbeat(cluster, 2), 2);
      context.broker(2).on(METADATA, () => newMetadataResponse());
      let isRefreshed = false;
      void cluster.refreshMetadata().then(() => (isRefreshed = true));
      await context.simulation.sleep(2_500);
      assert.equal(isRefreshed, false);
      await context.simulation.sleep(5_000);
      assert.equal(isRefreshed, true);
      await cluster.close();
    },
  );

  scenario('tries another bootstrap address while the first one is silent', async (context) => {
    context.simulation.network.partition('client', 'b1');
    const cluster = context.open({ brokers: ['b1:9092', 'b2:9092'], connectTimeout: 60_000 });
    assert.equal(await sendHeartbeat(cluster, 'any'), 2);
    await cluster.close();
  });

  scenario('uses its bootstrap addresses if no known broker can be reached', async (context) => {
    const cluster = context.open({ rebootstrapAfter: 3_000, brokers: ['b1:9092'] });
    await cluster.refreshMetadata();
    context.advertised = [newMetadataResponseBroker({ nodeId: 7, host: 'gone', port: 1 })];
    await cluster.refreshMetadata();
    await context.broker(1).stop();
    await context.simulation.sleep(10_000);
    context.advertised = [newMetadataResponseBroker({ nodeId: 1, host: 'b1', port: 9092 })];
    await context.broker(1).listen();
    assert.equal(await sendHeartbeat(cluster, 'any'), 1);
    await cluster.close();
  });

  for (const clusterCheck of [true, false])
    scenario(
      `with clusterCheck=${clusterCheck}, ${clusterCheck ? 'avoids' : 'uses'} an address that now ` +
        'belongs to another broker',
      async (context) => {
        for (const id of [1, 2, 3])
          context
            .broker(id)
            .on(VERSIONS, ({ clusterId, nodeId }) =>
              clusterId === null || (clusterId === 'c' && nodeId === id)
                ? context.broker(id).apiVersions()
                : newApiVersionsResponse({ errorCode: ErrorCode.REBOOTSTRAP_REQUIRED }),
            );
        const correct = context.advertised;
        context.advertised = correct.map((entry) => (entry.nodeId === 2 ? { ...entry, host: 'b3' } : entry));
        const cluster = context.open({ clusterCheck });
        await cluster.refreshMetadata();
        context.advertised = correct;
        assert.equal(await sendHeartbeat(cluster, 2), clusterCheck ? 'REBOOTSTRAP_REQUIRED' : 3);
        if (clusterCheck) assert.equal(await sendHeartbeat(cluster, 2), 2);
        await cluster.close();
      },
    );

  scenario('rejects all pending requests on close', async (context) => {
    context.broker(2).on(HEARTBEAT, () => undefined);
    const cluster = context.open();
    const responses = [
      sendHeartbeat(cluster, 2),
      sendHeartbeat(cluster, group('g')),
      cluster.topics(['missing']).catch((error: KafkaError) => error.code),
    ];
    await context.simulation.sleep(100);
    await cluster.close();
    assert.deepEqual(await Promise.all([...responses, sendHeartbeat(cluster, 1)]), [
      'CLOSED',
      'CLOSED',
      'CLOSED',
      'CLOSED',
    ]);
    assert.equal(cluster.closed.aborted, true);
    await context.simulation.sleep(100);
    assert.equal(context.broker(1).connections.size, 0);
  });

  scenario('reports its health', async (context) => {
    const cluster = context.open();
    const { healthy, latency, brokers } = await cluster.health();
    assert.deepEqual([healthy, brokers], [true, 3]);
    assert.ok(latency! > 0);
    for (const broker of context.brokers) await broker.stop();
    await context.simulation.sleep(50);
    const unhealthy = await cluster.health({ timeout: 1_000 });
    assert.equal(unhealthy.healthy, false);
    assert.match(String(unhealthy.error), /TIMED_OUT.*connection refused/);
    // The second request times out before the next connection attempt. It still reports the last connection
    // error.
    for (const to of ['any', 2] as const) {
      await sendHeartbeat(cluster, to, 100);
      await assert.rejects(cluster.request(to, HEARTBEAT, newHeartbeatRequest(), { timeout: 1 }), {
        message: /TIMED_OUT.*connection refused/,
      });
    }
    await assert.rejects(cluster.health({ signal: AbortSignal.abort() }), { code: 'ABORTED' });
    await cluster.close();
    assert.equal((await cluster.health()).error?.code, 'CLOSED');
  });

  scenario('leaks no timer or connection when closed while connecting', async (context) => {
    context.simulation.network.partition('client', 'b1');
    const cluster = context.open({ connectTimeout: 60_000 });
    const response = sendHeartbeat(cluster, 'any', 60_000);
    await context.simulation.sleep(100);
    await cluster.close();
    assert.equal(await response, 'CLOSED');
    await context.simulation.sleep(20_000);
    assert.equal(context.simulation.scheduler.clock.pending, 0);
  });

  scenario('warns once if the brokers belong to another cluster', async (context) => {
    const events: unknown[] = [];
    const log = ({ event }: { event?: unknown }): void => void events.push(event);
    const cluster = context.open({ logger: { info: () => {}, warn: log, error: log } });
    await cluster.refreshMetadata();
    for (const broker of context.brokers)
      broker.on(METADATA, () => newMetadataResponse({ brokers: context.advertised, clusterId: 'other' }));
    await cluster.refreshMetadata();
    await cluster.refreshMetadata();
    assert.deepEqual(events, ['client.cluster_changed']);
  });

  scenario('applies connectionIdle and maxResponseBytes to its connections', async (context) => {
    const cluster = context.open({ connectionIdle: 10_000, maxResponseBytes: 500 });
    await sendHeartbeat(cluster, 2);
    await context.simulation.sleep(10_100);
    assert.equal(context.broker(2).connections.size, 0);
    context.topic('t'.repeat(500), [[1, 0]]);
    await assert.rejects(
      cluster.request(2, METADATA, newMetadataRequest({ topics: null })),
      /maxResponseBytes/,
    );
  });

  scenario('closes when its signal is aborted', async (context) => {
    const signal = new AbortController();
    const cluster = context.open({ signal: signal.signal });
    assert.equal(await sendHeartbeat(cluster, 1), 1);
    signal.abort();
    assert.equal(await sendHeartbeat(cluster, 1), 'CLOSED');
  });
});
